"""What remains of a command that has failed partway."""

from __future__ import annotations

from typing import TypeAlias

from flowplane_engine.core.engine import DueItemFailed, ReceiptFailed

FailedItem: TypeAlias = DueItemFailed | ReceiptFailed


class MemoryInvalid(Exception):
    """A command failed partway, so the in-memory state differs from the log and must be rebuilt.

    Attributes:
        complete_events: how many events of the open batch were there before that command.
        failed_item: the due item or other partition's request that failed; None for a client's command.
    """

    def __init__(self, complete_events: int, failed_item: FailedItem | None) -> None:
        super().__init__("a command failed partway")
        self.complete_events = complete_events
        self.failed_item = failed_item


def detach_item(error: Exception) -> FailedItem | None:
    """Return a failed item without its traceback, which would keep the whole invalid state in memory."""
    match error:
        case DueItemFailed():
            return DueItemFailed(error.key)
        case ReceiptFailed():
            return ReceiptFailed(error.sender, error.number)
    return None
