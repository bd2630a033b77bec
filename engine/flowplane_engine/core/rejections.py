"""Command rejections. A rejected command changes nothing."""

from __future__ import annotations

from enum import Enum
from typing import Final

# Only the code and the text of a rejection pass between nodes. Sources recognize this one by its end.
FULL_SUSPENSION: Final = "Resume or cancel that instance, and send the message again."


class RejectionCode(Enum):
    """The machine-readable kinds of rejection."""

    NOT_FOUND = "not found"
    INVALID_ARGUMENT = "invalid argument"
    INVALID_STATE = "invalid state"
    ALREADY_EXISTS = "already exists"
    NO_ROOM = "no room"


class CommandRejected(Exception):
    """A command that cannot be done. The message is for the client, and may name what the client has sent."""

    def __init__(self, code: RejectionCode, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


class CommandTooEarly(CommandRejected):
    """A command must follow something that usually takes only a moment, so the node repeats it for a while."""

    def __init__(self, reason: str) -> None:
        super().__init__(RejectionCode.NO_ROOM, f"{reason} Nothing was changed. Try again later.")


class ElementRejected(CommandRejected):
    """An element keeps a valid file from being deployed."""

    def __init__(self, resource_name: str, element_id: str, problem: str) -> None:
        super().__init__(RejectionCode.INVALID_ARGUMENT, f"{resource_name} cannot be deployed:\n{problem}")
        self.resource_name = resource_name
        self.element_id = element_id
        self.problem = problem
