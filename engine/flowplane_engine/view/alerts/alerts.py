"""Looks for stalls at intervals, and tells the webhooks about the alerts that open and close."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.messages import Section
from flowplane_engine.support.times import to_ms
from flowplane_engine.view.alerts.deliveries import Deliveries
from flowplane_engine.view.alerts.evaluator import Evaluator
from flowplane_engine.view.alerts.retired import RetiredChannels
from flowplane_engine.view.alerts.unreplicated import UnreplicatedAlerts
from flowplane_engine.view.destinations.base.channel import Channel, Reporter
from flowplane_engine.view.destinations.registry import CHANNELS
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.stalls.all_cells import WATCHING_CELL, ClusterStalls

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterable

    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.settings.store import SettingsStore
    from flowplane_engine.view.stalls import schemas
    from flowplane_engine.view.stalls.stall import Stall

# This is the view's only regular search. Lists mark their stuck tokens by its result.
_MAX_INTERVAL_SECONDS: Final = 10.0
_LOOKS_PER_DELAY: Final = 4
_DELETION_SECONDS: Final = 3600.0
_REPORT_SECONDS: Final = 9.0
_CLOSING_SECONDS: Final = 30.0
# Messages are replicated before their alerts, and sent after both. If a view has died in between, this one opens or
# closes the alert itself, with other ids. An old alert may be forgotten, but then its end has been announced.
_DELETE_UNCONFIRMED: Final = """
DELETE FROM deliveries AS d WHERE state = 'pending' AND CASE type
    WHEN 'alert.opened' THEN alert NOT IN (
        SELECT id FROM alerts UNION SELECT alert FROM deliveries WHERE webhook = d.webhook AND type = 'alert.closed')
    WHEN 'alert.closed' THEN alert IN (SELECT id FROM alerts WHERE closed_at IS NULL) END"""


class Alerts:
    """The alerts, the webhooks by their ids, and their deliveries."""

    def __init__(
        self,
        database: sqlite3.Connection,
        follower: Follower,
        settings: ViewSettings,
        store: SettingsStore,
        stalls: ClusterStalls,
        list_unevaluated: Callable[[], list[str]],
    ) -> None:
        """`list_unevaluated` returns the monitors that cannot tell now which cases are stuck."""
        self._interval_seconds = min(settings.alert_delay_seconds / _LOOKS_PER_DELAY, _MAX_INTERVAL_SECONDS)
        self.evaluator = Evaluator(database, settings.alert_delay_seconds, list_unevaluated, stalls.shared)
        self.deliveries = Deliveries(database, settings.networks, Reporter(settings.cluster, settings.console_url))
        self._unreplicated = UnreplicatedAlerts(database, store, self.evaluator, self.deliveries)
        self.deliveries.admit_unreplicated = self._unreplicated.admit
        self._store = store
        self._is_running = False
        self._database = database
        self._follower = follower
        self._stalls = stalls
        self._delivery_tasks: dict[str, asyncio.Task[None]] = {}
        self._have_changed = asyncio.Event()
        self.reload()

    def reload(self) -> None:
        """Read the stored webhooks, before `run`."""
        self.webhooks = self._store.open(Section.WEBHOOKS, CHANNELS)
        self.retired = RetiredChannels(self._store, self.deliveries)

    def add_webhook(self, webhook: Channel) -> None:
        """Store a webhook, and tell it about the alerts that are open. Raises `OSError`."""
        self.webhooks.put(webhook)
        self._follow_addition(webhook)

    def change_webhook(self, webhook: Channel) -> None:
        """Replace a webhook, and tell it about the open alerts that only now pass its filters. Raises `OSError`."""
        earlier = self.webhooks[webhook.id]
        if webhook.keeps_incidents and (webhook.url, webhook.routing_key) != (earlier.url, earlier.routing_key):
            webhook = msgspec.structs.replace(webhook, series=webhook.revision)
        self.webhooks.put(webhook)
        self._follow_change(earlier, webhook)

    def delete_webhook(self, webhook_id: str) -> None:
        """Delete a webhook with its queue and log. Raises `OSError`."""
        webhook = self.webhooks[webhook_id]
        self.webhooks.delete(webhook_id)
        self._follow_deletion(webhook)

    def adopt_stored(self) -> None:
        """Use the webhooks that were copied from the first cell, as if each had been changed here."""
        earlier = self.webhooks
        self.webhooks = self._store.open(Section.WEBHOOKS, CHANNELS)
        for key in earlier.keys() - self.webhooks.keys():
            self._follow_deletion(earlier[key])
        for key, webhook in self.webhooks.items():
            if key not in earlier:
                self._follow_addition(webhook)
            elif webhook != earlier[key]:
                self._follow_change(earlier[key], webhook)

    def _follow_addition(self, webhook: Channel) -> None:
        self._have_changed.set()
        with transaction(self._database):
            self._announce(self.evaluator.list_open().values(), [webhook])

    def _follow_change(self, earlier: Channel, webhook: Channel) -> None:
        if delivery_task := self._delivery_tasks.pop(webhook.id, None):
            delivery_task.cancel()
        self._have_changed.set()
        stalls = self._describe_open()
        untold = [alert for alert, stall in stalls.items() if not earlier.wants(stall)]
        # Another service of PagerDuty knows none of them.
        if webhook.series != earlier.series:
            self.retired.add(earlier, stalls)
            untold = list(stalls)
        with transaction(self._database):
            self.deliveries.end_backoff(webhook.id)
            self._announce(untold, [webhook])

    def _follow_deletion(self, webhook: Channel) -> None:
        self.retired.add(webhook, self.evaluator.list_open().values())
        if delivery_task := self._delivery_tasks.pop(webhook.id, None):
            delivery_task.cancel()
        self.deliveries.delete_old(self._list_owners() - {webhook.id})

    async def run(self) -> None:
        """Open, close and deliver alerts until this is cancelled."""
        self._database.execute(_DELETE_UNCONFIRMED)
        self._is_running = True
        try:
            await asyncio.gather(self._deliver(), self._delete_old(), self._resolve_retired())
        finally:
            self._is_running = False
            self._delivery_tasks.clear()

    def _list_owners(self) -> set[str]:
        """Return the webhooks whose deliveries stay. One that cannot be read now may come back."""
        return {*self.webhooks, *(() if self.webhooks.is_complete() else self.deliveries.list_webhooks())}

    async def watch(self) -> None:
        """Look for stalls until this is cancelled. A standby does so too, so that no delay begins again with `run`."""
        await asyncio.gather(self._evaluate(), self._close_lost())

    async def _close_lost(self) -> None:
        while True:
            await self._unreplicated.close_lost(self.webhooks, self._follower.progress.now)
            await asyncio.sleep(_CLOSING_SECONDS)

    async def _evaluate(self) -> None:
        while True:
            await asyncio.sleep(self._interval_seconds)
            await self.look(time.monotonic(), is_active=self._is_running)

    async def look(self, seconds: float, *, is_active: bool) -> None:
        """Search for stalls once. The first cell's active view has all alerts but the one about that cell."""
        cells = self._stalls.cells
        if not cells.are_several and (as_of := self._stalls.complete_at) is not None:
            await self._stalls.refresh_own(as_of)
        as_of = self._stalls.complete_at
        is_complete = as_of is not None
        if not cells.are_several:
            stalls = self._stalls.find_own(as_of)
        elif cells.is_first:
            erasures = self._stalls.shared.forget_count
            own = await self._stalls.report(as_of, renews=True)
            others = await self._stalls.ask_others(_REPORT_SECONDS)
            if erasures != self._stalls.shared.forget_count:
                # A report may quote what an erasure has removed from the alerts meanwhile.
                return
            stalls = self._stalls.merge([own, *others])
            is_complete = own.is_complete
            self.evaluator.lacks_cells = sum(it.is_complete for it in others) < len(cells.others)
            self.evaluator.other_rebuilds = self._stalls.other_rebuilds
        else:
            if is_active:
                await asyncio.gather(self._stalls.report(as_of, renews=True), self._watch_first_cell(seconds))
            return
        now = self._follower.progress.now
        if is_active:
            self.update(stalls, now, seconds, is_complete=is_complete)
        else:
            self.evaluator.observe(stalls, now, seconds, is_complete=is_complete)

    async def _watch_first_cell(self, seconds: float) -> None:
        cells = self._stalls.cells
        if cells.own == WATCHING_CELL and cells.own in cells.all and (self.webhooks or self.evaluator.list_open()):
            stalls = await self._stalls.check_first_cell(_REPORT_SECONDS)
            self.update(stalls, self._follower.progress.now, seconds, is_complete=True)

    def update(self, stalls: list[Stall], now: int, seconds: float, *, is_complete: bool) -> None:
        """Open and close alerts, and queue their messages. The arguments are those of `Evaluator.evaluate`."""
        # One transaction, so that no alert changes without its messages.
        with transaction(self._database):
            before = self._describe_open()
            changed = self.evaluator.evaluate(stalls, now, seconds, is_complete=is_complete)
            self._announce(changed, list(self.webhooks.values()))
            # An open alert may have reached another caller, whose webhooks have not heard of it.
            for alert, stall in self._describe_open().items():
                earlier = before.get(alert, stall)
                if stall.get("caller_process_ids") != earlier.get("caller_process_ids"):
                    self._announce([alert], [it for it in self.webhooks.values() if not it.wants(earlier)])

    def _describe_open(self) -> dict[int, schemas.Stall]:
        return {it: self.evaluator.describe(it)["stall"] for it in self.evaluator.list_open().values()}

    def _announce(self, alerts: Iterable[int], webhooks: list[Channel]) -> None:
        for alert in map(self.evaluator.describe, alerts):
            if alert["closed_at"]:
                kind = "alert.closed"
            else:
                kind = "alert.opened"
            for webhook in webhooks:
                # A filter that has changed since must leave no incident open.
                may_be_open = webhook.keeps_incidents and alert["closed_at"]
                must_close = may_be_open and self.deliveries.has_told(webhook.id, alert["id"])
                if must_close or webhook.wants(alert["stall"]):
                    self.deliveries.add(webhook, kind, to_ms(alert["closed_at"] or alert["opened_at"]), alert)

    async def _deliver(self) -> None:
        """Give each webhook a task, so that a slow receiver holds up no other."""
        try:
            async with asyncio.TaskGroup() as tasks:
                while True:
                    self._have_changed.clear()
                    for key in self.webhooks.keys() - self._delivery_tasks.keys():
                        if not self.webhooks[key].is_paused:
                            self._delivery_tasks[key] = tasks.create_task(self.deliveries.run(self.webhooks[key]))
                    await self._have_changed.wait()
        except ExceptionGroup as group:
            # The process tells a damaged file by the error itself.
            raise group.exceptions[0] from None

    async def _resolve_retired(self) -> None:
        while True:
            await self.retired.resolve_due()
            await asyncio.sleep(_MAX_INTERVAL_SECONDS)

    async def _delete_old(self) -> None:
        while True:
            self.deliveries.delete_old(self._list_owners())
            self.evaluator.delete_old(self._follower.progress.now)
            await asyncio.sleep(_DELETION_SECONDS)
