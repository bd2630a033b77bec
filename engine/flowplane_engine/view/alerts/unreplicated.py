"""Closes the alerts that a view has announced while it was cut off. Its successor never learns of them."""

from __future__ import annotations

import secrets
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.support.times import DAY, to_datetime, to_ms
from flowplane_engine.view.alerts.evaluator import WITHOUT_INSTANCES

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

    from flowplane_engine.view.alerts.deliveries import Deliveries
    from flowplane_engine.view.alerts.evaluator import Evaluator
    from flowplane_engine.view.destinations.base.channel import Channel
    from flowplane_engine.view.settings.store import SettingsStore
    from flowplane_engine.view.stalls.schemas import Alert

# Not a table, because a view that returns may replace its file with another node's.
_FILE: Final = "unreplicated-alerts.json"
_IS_OVER: Final = """
SELECT closed_at NOT NULL AND NOT EXISTS (SELECT 1 FROM deliveries WHERE alert = ?1 AND state = 'pending')
FROM alerts WHERE id = ?1"""


class _Announcement(msgspec.Struct):
    """`id` is that of the message that closes the alert."""

    id: str
    webhook: str
    alert: int
    opened_at: int
    stall: Any
    closed_at: int = 0


class UnreplicatedAlerts:
    """A view without the log servers sends no alert about instances, so the file has nothing to erase."""

    def __init__(
        self, database: sqlite3.Connection, store: SettingsStore, evaluator: Evaluator, deliveries: Deliveries
    ) -> None:
        self._database = database
        self._evaluator = evaluator
        self._deliveries = deliveries
        self._file = store.open_unreplicated(_FILE, _Announcement)
        self._announcements = list(self._file.entries)

    def admit(self, webhook_id: str, alert_id: int) -> bool:
        """Return whether a webhook may hear of an alert that the log servers may lack, and remember it if so."""
        is_known = any((it.webhook, it.alert) == (webhook_id, alert_id) for it in self._announcements)
        if is_known or not self._database.execute(_IS_OVER, (alert_id,)).fetchone():
            return True
        # A successor finds the same problem, and announces it under another id.
        if (alert := self._evaluator.describe(alert_id))["stall"]["reason"] not in WITHOUT_INSTANCES:
            return False
        message_id = f"msg_{secrets.token_hex(16)}"
        opened_at = to_ms(alert["opened_at"])
        self._announcements.append(_Announcement(message_id, webhook_id, alert_id, opened_at, alert["stall"]))
        self._store()
        return True

    async def close_lost(self, webhooks: Mapping[str, Channel], now: int) -> None:
        """Close the alerts that the cluster's have replaced. A receiver that fails is tried again for a day."""
        for it in list(self._announcements):
            found = self._database.execute(_IS_OVER, (it.alert,)).fetchone()
            if found[0] if found else it.webhook not in webhooks or await self._close(it, webhooks[it.webhook], now):
                self._announcements.remove(it)
                self._store()

    async def _close(self, announcement: _Announcement, webhook: Channel, now: int) -> bool:
        if webhook.is_paused:
            return False
        closed_at = announcement.closed_at = announcement.closed_at or now
        alert: Alert = {
            "id": announcement.alert,
            "state": "closed",
            "opened_at": to_datetime(announcement.opened_at),
            "closed_at": to_datetime(closed_at),
            "stall": announcement.stall,
        }
        body = webhook.encode("alert.closed", closed_at, alert, self._deliveries.reporter)
        attempt = await self._deliveries.post(webhook, announcement.id, body)
        return attempt.error is None or now - closed_at > DAY

    def _store(self) -> None:
        # The alert may be about a full disk.
        with suppress(OSError):
            self._file.write(self._announcements)
