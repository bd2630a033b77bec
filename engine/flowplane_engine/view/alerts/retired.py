"""Resolves the incidents of a channel that was deleted, or has got another routing key. Only the old key can."""

from __future__ import annotations

import logging
import secrets
from contextlib import suppress
from typing import TYPE_CHECKING, ClassVar, Final

from flowplane_engine.protocol.messages import Section
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import DAY, SECOND
from flowplane_engine.view.destinations.base.channel import Channel, Reporter
from flowplane_engine.view.outbound.rules import Outcome
from flowplane_shared import notices
from flowplane_shared.webhooks import WEBHOOK_BACKOFF

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.view.alerts.deliveries import Deliveries
    from flowplane_engine.view.settings.store import SettingsStore

logger = logging.getLogger(__name__)

_MAX_RETIRED: Final = 20


class RetiredChannel(Channel, frozen=True, kw_only=True):
    """No route shows it. Its times are the machine's."""

    kind: ClassVar[str] = "retired"

    incidents: tuple[str, ...]
    failures: int = 0
    due_at: int = 0

    def render(self, message: bytes, reporter: Reporter) -> bytes:
        """The message is an incident's key."""
        return notices.encode_notice("pagerduty", notices.describe_end(message.decode()), self.routing_key)


class RetiredChannels:
    """Keeps each until its incidents are resolved, for at most a day."""

    def __init__(self, store: SettingsStore, deliveries: Deliveries) -> None:
        self.entries = store.open(Section.RETIRED_CHANNELS, RetiredChannel)
        self._deliveries = deliveries

    def add(self, channel: Channel, open_alerts: Iterable[int]) -> None:
        """Note what a channel may have left open. A paused one connects to nothing."""
        if not channel.keeps_incidents or channel.is_paused:
            return
        incidents = tuple(
            notices.name_test(channel.id) if it is None else channel.name_incident(it, self._deliveries.reporter)
            for it in {*open_alerts, *self._deliveries.list_unconfirmed_ends(channel.id)}
        )
        if not incidents:
            return
        access = {name: getattr(channel, name) for name in ("url", "headers", "routing_key")}
        entry = RetiredChannel(
            id=secrets.token_hex(8), name="", created_at=read_wall_ms(), incidents=incidents, **access
        )
        try:
            self.entries.exchange(set(list(self.entries)[: 1 - _MAX_RETIRED]), entry)
        except OSError:
            logger.warning("incidents_left_open webhook=%s", channel.id)

    async def resolve_due(self) -> None:
        """Make an attempt for each channel that is due."""
        for entry in list(self.entries.values()):
            is_over = entry.is_paused or abs(read_wall_ms() - entry.created_at) > DAY
            if is_over or entry.due_at <= read_wall_ms():
                rest = None if is_over else await self._resolve(entry)
                # Resolving twice does no harm.
                with suppress(OSError):
                    if rest and entry.id in self.entries:
                        self.entries.put(rest)
                    else:
                        self.entries.delete(entry.id)

    async def _resolve(self, entry: RetiredChannel) -> RetiredChannel | None:
        """Return what is left for later. A key that PagerDuty rejects will never work again."""
        for index, key in enumerate(entry.incidents):
            attempt = await self._deliveries.post(entry, "", key.encode())
            if attempt.status is None or entry.rules.classify(attempt.status) is Outcome.DEFERRED:
                seconds = max(WEBHOOK_BACKOFF.after(entry.failures + 1), attempt.retry_after_seconds)
                due_at = read_wall_ms() + round(seconds * SECOND)
                return entry.revise(incidents=entry.incidents[index:], failures=entry.failures + 1, due_at=due_at)
        return None
