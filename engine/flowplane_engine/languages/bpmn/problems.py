"""Validation errors of a BPMN file, worded for the model's author."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

# The messages are sent in the gRPC status, whose size clients limit.
MAX_CHARACTERS = 3_500
MAX_PROBLEM_LENGTH = 300
MAX_REPORT_CHARACTERS = 100_000
_MAX_REPORTED_LENGTH = 700


class ModelError(ValueError):
    """A file that cannot be deployed. Each message in `problems` names the element.

    `element_ids` has the element of each message, also of those that were too many for `problems`.
    """

    def __init__(self, problems: list[str], element_ids: dict[str, str] | None = None) -> None:
        super().__init__("\n".join(problems))
        self.problems = problems
        self.element_ids = element_ids or dict.fromkeys(problems, "")


class Problems:
    """Collects all problems of a file, so that they can be fixed together."""

    def __init__(self, likely_cause: str = "", *, is_report: bool = False) -> None:
        """Accept a message to show first if there are any problems.

        A migration report has room for more, and for longer ones: each ends with a way out.
        """
        self._max_length = _MAX_REPORTED_LENGTH if is_report else MAX_PROBLEM_LENGTH
        self._max_characters = MAX_REPORT_CHARACTERS if is_report else MAX_CHARACTERS
        self._likely_cause = likely_cause
        self._messages: dict[str, str] = {}

    def add(self, xml: XmlElement, text: str) -> None:
        """Record a problem. `text` follows the element's name: "has no job type"."""
        self.add_message(f"The {name_element(xml)} {text}.", document.attribute(xml, "id"))

    def add_message(self, message: str, element_id: str = "") -> None:
        """Record a problem that is a whole sentence."""
        message = shorten(message, self._max_length)
        # Elements can share a name, and each needs its own message.
        if self._messages.get(message, element_id) != element_id:
            message = f"{message} Its id is {shorten(element_id)!r}."
        self._messages[message] = element_id

    def check(self) -> None:
        """Raise `ModelError` if any problem was recorded."""
        if not self._messages:
            return
        messages = [self._likely_cause] if self._likely_cause else []
        element_ids = dict.fromkeys(messages, "") | self._messages
        room = self._max_characters
        for number, message in enumerate(self._messages):
            room -= len(message)
            if room < 0:
                messages.append(f"Further problems: {len(self._messages) - number:,}.")
                break
            messages.append(message)
        raise ModelError(messages, element_ids)


def name_element(xml: XmlElement) -> str:
    """Return a readable name for an element: "service task 'Charge card'"."""
    element_id = document.attribute(xml, "id")
    kind = name_kind(document.kind(xml))
    if not element_id:
        return f"{kind} in line {xml.sourceline}, which has no id,"
    return f"{kind} {quote_name(document.attribute(xml, 'name'), element_id)}"


def quote_name(name: str, element_id: str) -> str:
    """Return an element's name in one line and in quotes. Editors make ids up, so an id serves only without a name."""
    return repr(shorten(" ".join(name.split())) or element_id)


def name_kind(kind: str) -> str:
    """Turn a name of the BPMN schema into words."""
    return re.sub("(?=[A-Z])", " ", kind).lower().replace("sub process", "subprocess")


def with_article(words: str) -> str:
    """Put "a" or "an" before words."""
    return f"{'an' if words[0] in 'aeiou' else 'a'} {words}"


def shorten(text: str, length: int = 60) -> str:
    """Truncate a text that may be very long."""
    return text if len(text) <= length else f"{text[: length - 1]}…"
