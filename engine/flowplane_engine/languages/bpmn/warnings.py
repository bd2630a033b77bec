"""Warnings about what a deployment accepts but will not do. They quote the model, so they are never logged."""

from __future__ import annotations

from collections import Counter
from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.problems import ModelError, name_element, shorten

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

MAX_WARNINGS: Final = 100
_MAX_LENGTH: Final = 400


class WarningCode(StrEnum):
    """The kinds of warnings. Programs may rely on these values."""

    NEEDS_WORKER = "NEEDS_WORKER"
    NEEDS_RUNTIME = "NEEDS_RUNTIME"
    MISSING_IN_WORKER = "MISSING_IN_WORKER"
    CONNECTORS_OFF = "CONNECTORS_OFF"
    CONNECTOR_SETTING = "CONNECTOR_SETTING"
    OTHER_PRODUCT = "OTHER_PRODUCT"
    UNKNOWN_SETTING = "UNKNOWN_SETTING"
    IGNORED_SETTING = "IGNORED_SETTING"
    NOT_PORTABLE = "NOT_PORTABLE"
    MISSING_VALUE = "MISSING_VALUE"
    POSSIBLE_BEAN = "POSSIBLE_BEAN"
    RUNS_DIFFERENTLY = "RUNS_DIFFERENTLY"
    NO_TIME_ZONE = "NO_TIME_ZONE"
    UNDECLARED_CLASSES = "UNDECLARED_CLASSES"
    NOT_EXECUTABLE = "NOT_EXECUTABLE"
    INVALID_FORM = "INVALID_FORM"
    MISSING_MODEL = "MISSING_MODEL"
    # Only previews have these two.
    MOVED_DECISION = "MOVED_DECISION"
    UNDOES_LATER_WORK = "UNDOES_LATER_WORK"
    MORE_WARNINGS = "MORE_WARNINGS"


class ModelWarning(NamedTuple):
    """One warning. Its message names the element."""

    element_id: str
    code: WarningCode
    message: str


# These show late or never, whereas a missing worker shows at once. So the others must not crowd them out.
_DECISIVE: Final = (
    WarningCode.RUNS_DIFFERENTLY,
    WarningCode.NO_TIME_ZONE,
    WarningCode.UNDECLARED_CLASSES,
    WarningCode.MISSING_IN_WORKER,
)
MORE_WARNINGS: Final = ModelWarning("", WarningCode.MORE_WARNINGS, "There are more warnings than can be listed.")


class ModelErrorWithWarnings(ModelError):
    """A refused file whose warnings are known too. A migration report shows all the work that the file needs."""

    def __init__(self, error: ModelError, warnings: list[ModelWarning]) -> None:
        super().__init__(error.problems, error.element_ids)
        self.warnings = warnings


class Warnings:
    """Collects the first warnings of a model."""

    def __init__(self) -> None:
        self._found: dict[ModelWarning, None] = {}
        self._counts: Counter[bool] = Counter()

    def add(self, xml: XmlElement, code: WarningCode, text: str) -> None:
        """Record a warning about a BPMN element. `text` follows its name: "needs a worker"."""
        self.add_message(document.attribute(xml, "id"), code, f"The {name_element(xml)} {text}.")

    def add_message(self, element_id: str, code: WarningCode, message: str) -> None:
        """Record a warning that is a whole sentence."""
        # One change to the cluster ends this warning at each element, so the first is enough.
        if code is WarningCode.UNDECLARED_CLASSES and any(it.code is code for it in self._found):
            return
        warning = ModelWarning(shorten(element_id, _MAX_LENGTH), code, shorten(message, _MAX_LENGTH))
        is_decisive = code in _DECISIVE
        if warning not in self._found and self._counts[is_decisive] <= MAX_WARNINGS:
            self._counts[is_decisive] += 1
            self._found[warning] = None

    def take(self) -> list[ModelWarning]:
        """Return the warnings, and begin a new list."""
        found = list(self._found)
        self._found.clear()
        self._counts.clear()
        if len(found) <= MAX_WARNINGS:
            return found
        found.sort(key=lambda it: it.code not in _DECISIVE)
        return [*found[:MAX_WARNINGS], MORE_WARNINGS]
