"""Keeps message subscriptions after their end, and the messages that they have received."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.records.causes import MessageReceipt
    from flowplane_engine.view.history.row_buffer import WaitRow

# The engine has no subscription for a start event. Its key is made of the definition's low bits and the element's
# index, and lies below the first partition's keys. This needs `steps s` and `definitions d`.
START_KEY: Final = f"(((d.key & {2**35 - 1}) << 16) + s.id - d.first_step)"
_ADD: Final = "INSERT OR IGNORE INTO subscriptions SELECT ?, ?, ?, event_step, ?, ?, ? FROM step_details WHERE id = ?"
_RECEIVE: Final = """
INSERT OR IGNORE INTO correlations SELECT coalesce(?, owner), key, ?, owner, instance, step, name, correlation_key, ?
FROM subscriptions WHERE key = ?"""
_START: Final = f"""
INSERT OR IGNORE INTO correlations SELECT ?, {START_KEY}, ?, NULL, ?, s.id, coalesce(start_message, ''), ?, ?
FROM steps s JOIN step_details USING (id) JOIN definitions d ON d.key = s.definition WHERE s.id = ?"""
# For the open ones that an earlier release has stored.
ADD_MISSING_SUBSCRIPTIONS: Final = """
INSERT OR IGNORE INTO subscriptions SELECT key, owner, instance, event_step, w.name, correlation_key, since
FROM waits w CROSS JOIN step_details ON id = step WHERE kind = 'message' AND key BETWEEN ? AND ?"""


class SubscriptionHistory:
    """Writes the tables `subscriptions` and `correlations`. A subscription is open as long as `waits` has it."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._execute = database.execute

    def add(self, row: WaitRow) -> None:
        """Note a new subscription."""
        self._execute(_ADD, (row.key, row.owner, row.instance, row.name, row.correlation_key, row.since, row.step))

    def receive(self, receipt: MessageReceipt, now: int, element: int | None = None) -> None:
        """Note a subscription's message. Without an `element`, it completes the subscription's owner."""
        self._execute(_RECEIVE, (element, receipt.message_key, now, receipt.subscription_key))

    def receive_at(self, receipt: MessageReceipt, element: int, instance: int, step: int, now: int) -> None:
        """Note a message that has begun an element."""
        if receipt.subscription_key:
            self.receive(receipt, now, element)
        else:
            self._execute(_START, (element, receipt.message_key, instance, receipt.correlation_key or None, now, step))
