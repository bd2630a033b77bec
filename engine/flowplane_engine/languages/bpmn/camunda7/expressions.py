"""JUEL at the places where Camunda 7 converts its value, so that the core can treat both dialects alike."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from flowplane_engine.languages.bpmn.assignments import read_names, read_time, write_time
from flowplane_engine.languages.bpmn.dialects import parse_version
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.times import respell
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, as_text
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.juel import JuelExpression
from flowplane_engine.languages.juel.evaluation import MissingVariable
from flowplane_engine.languages.local_times import add_as_joda, find_due


class _OwnAddress(JuelExpression):
    """Reads the instance's id only to name the instance, so that no path depends on that id."""

    def evaluate(self, context: Context, *expected: str) -> Any:
        read_keys = CHANCE.read_keys
        address = super().evaluate(context, *expected)
        CHANCE.read_keys = read_keys
        return address


# Camunda 7 has no correlation keys. With this one, the other interfaces can send a message to an instance too.
CORRELATION_KEY = _OwnAddress(
    "${empty execution.processBusinessKey ? execution.processInstanceId : execution.processBusinessKey}"
)


class ComputedText(JuelExpression):
    """A field of a delegate, or the name or description of a user task."""

    def evaluate(self, context: Context, *expected: str) -> str | None:
        """Return the value as Java writes it."""
        return self.evaluate_text(context)


class Candidates(Expression):
    """The candidate users or groups of a user task. Each part gives a list, or names with commas between them."""

    def __init__(self, parts: list[JuelExpression]) -> None:
        super().__init__("")
        self.text = ",".join(part.text for part in parts)
        self.is_constant = False
        self._parts = parts

    def evaluate(self, context: Context, *expected: str) -> list[str]:
        """Return the names of all parts. Any value counts as its text, because deployed models rely on that."""
        names = []
        for part in self._parts:
            value = part.evaluate(context)
            if isinstance(value, list):
                names += [as_text(item) for item in value if item is not None]
                continue
            text = value if isinstance(value, str) else part.evaluate_text(context) or ""
            try:
                names += read_names(text)
            except ValueError:
                names += text.split(",")
        return names


class TaskDate(JuelExpression):
    """The due date or follow-up date of a user task."""

    def evaluate(self, context: Context, *expected: str) -> Any:
        """Return the value. A duration counts from now, and a time without an offset is in the cluster's zone."""
        value = super().evaluate(context, *expected)
        if isinstance(value, str):
            # An invalid text is reported with the task's other attributes.
            with suppress(ValueError, OverflowError):
                if value.startswith("P"):
                    return write_time(find_due(respell(value), context.now_ms, context.zone, add_as_joda))
                if context.zone:
                    return read_time(value, context.zone)
        return value


class TaskPriority(JuelExpression):
    """The priority of an external task."""

    def evaluate(self, context: Context, *expected: str) -> Any:
        """Return the value, which is 0 if a variable is missing."""
        try:
            return super().evaluate(context, *expected)
        except MissingVariable:
            return 0


class VersionNumber(JuelExpression):
    """The number of the version to which a call, a decision or a form is bound."""

    def evaluate(self, context: Context, *expected: str) -> int:
        """Return the number, which may also be given as a text."""
        text = self.evaluate_text(context)
        number = parse_version(text or "")
        if number is None:
            value = "null" if text is None else repr(shorten(text))
            raise EvaluationError(f"{shorten(self.text)!r} gave {value}, not the number of a version")
        return number


class EventCondition(JuelExpression):
    """The condition of a conditional event."""

    def evaluate(self, context: Context, *expected: str) -> Any:
        """Return the value, which is false as long as a variable is missing."""
        try:
            return super().evaluate(context, "boolean")
        except MissingVariable:
            return False
