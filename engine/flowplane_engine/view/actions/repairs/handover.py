"""Gives other cells their shares of repairs, and the notes of what people have done to their instances.

Both wait in replicated tables. Each message states what should be, so it is simply repeated until its cell answers.
A message whose sender has given up may still arrive after the next one, so each share has a revision.
"""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.view.actions.repairs.shares import COUNTED_ITEMS, RepairOrigin, RepairShare, count_items
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.queries.interventions import ForeignIntervention, adopt_foreign, delete_foreign, list_foreign

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Awaitable, Callable, Iterable

    from flowplane_engine.protocol.messages import ClientRequest
    from flowplane_engine.view.actions.repairs.runner import RepairRunner
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.cells import CellViews

HANDOVER_PATH: Final = "/handovers"
MISSING_SHARES_PATH: Final = "/missing-shares"
_ITEM_PATH: Final = re.compile("repairs/[^/]+/instances")
_ITEM_ROUTE: Final = "POST /batch-operation-items/search"
_ITEM_FILTER: Final = re.compile(rb'"batchOperation(Key|Id)"')
_BUSY_SECONDS: Final = 0.3
_RETRY_SECONDS: Final = 2.0
_IDLE_SECONDS: Final = 10.0
# A client's request must still be answered after this.
_WAIT_SECONDS: Final = 4.0
# One large share can fill a message, so it travels without others.
_WORK_BYTES: Final = 1024 * 1024
_MAX_INTERVENTIONS: Final = 1000
_OPEN_SHARES: Final = """
SELECT id, revision, work, requested_by,
    (SELECT actor FROM interventions n WHERE instance IS NULL AND n.repair = r.id ORDER BY n.id DESC), created_at
FROM repair_shares s JOIN repairs r ON r.id = s.repair WHERE cell = ? AND unfinished ORDER BY id DESC"""
_UNCONFIRMED_SHARES: Final = "SELECT repair FROM repair_shares WHERE cell = ? AND work NOT NULL"
_HAS_LATER_REVISION: Final = "SELECT 1 FROM repair_shares WHERE repair = ? AND revision > ?"
_NOTE_REVISION: Final = """
INSERT INTO repair_shares (repair, cell, unfinished, revision) VALUES (?1, ?2, 0, ?3)
ON CONFLICT (repair, cell) DO UPDATE SET revision = ?3 WHERE revision < ?3"""
# Nothing happens to a share whose remaining instances are all suspended, until it is resumed or stopped.
_BUSY_CELLS: Final = """
SELECT DISTINCT cell FROM repair_shares WHERE unfinished AND (wanted != 'suspended' OR suspended < unfinished)"""
_REPORT: Final = f"""
SELECT {", ".join(map(count_items, COUNTED_ITEMS))}, (SELECT max(changed_at) FROM repair_items WHERE repair = id),
    stopped_at
FROM repairs WHERE id = ? AND created_at = ?"""
_STORE_REPORT: Final = f"""
UPDATE repair_shares SET work = NULL, changed_at = :changed_at, {", ".join(f"{it} = :{it}" for it in COUNTED_ITEMS)}
WHERE repair = :repair AND cell = :cell"""
_STORE_STOP: Final = """
UPDATE repairs SET stopped_at = :stopped_at WHERE id = :repair AND stopped_at IS NULL AND :stopped_at"""
# The cell has confirmed the share and no longer has it, so the outcome of the remaining instances is unknown.
_STORE_LOSS: Final = """
UPDATE repair_shares SET failed = failed + unfinished, unfinished = 0, suspended = 0
WHERE repair = ? AND cell = ? AND work IS NULL"""

# The counts and times of the shares that a cell has, by their repairs.
ShareReports = dict[int, dict[str, int | None]]


class _OpenShare(msgspec.Struct):
    repair: int
    revision: int
    origin: RepairOrigin
    work: RepairShare | None = None


class HandoverMessage(msgspec.Struct):
    """What one cell has for another.

    Attributes:
        wanted: the state of each repair of which the receiver has a share at the time `sent_at`. The receiver
            deletes its other repairs. Only the first cell sends this.
    """

    shares: list[_OpenShare]
    wanted: dict[int, str] | None
    sent_at: int
    interventions: list[ForeignIntervention]


class Handover:
    """Both ends of the exchange. With one cell, there is nothing to hand over."""

    def __init__(
        self,
        database: sqlite3.Connection,
        follower: Follower,
        cells: CellViews,
        repairs: RepairRunner,
        replicate: Callable[[], Awaitable[None]] | None,
    ) -> None:
        self._database = database
        self._follower = follower
        self._cells = cells
        self._repairs = repairs
        self._replicate = replicate
        self._locks: defaultdict[int, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._confirmed: dict[int, dict[int, str] | None] = {}
        self._has_news = asyncio.Event()

    async def run(self) -> None:
        """Keep each cell up to date until this is cancelled. A silent cell does not hold up the others."""
        serving: dict[int, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._has_news.clear()
                for cell in self._cells.others:
                    if cell not in serving or serving[cell].done():
                        serving[cell] = tasks.create_task(self._serve(cell))
                # A starting node may not know all cells yet, and old repairs expire without any news.
                with suppress(TimeoutError):
                    async with asyncio.timeout(_IDLE_SECONDS if self._follower.progress.cells.size else None):
                        await self._has_news.wait()

    async def deliver_repair(self, repair: int) -> list[int]:
        """Tell a repair's cells of its start or its new state. Return those that will get it only later."""
        rows = self._database.execute("SELECT cell FROM repair_shares WHERE repair = ? AND unfinished", (repair,))
        return await self._deliver([cell for (cell,) in rows])

    async def deliver_interventions(self, instances: Iterable[int]) -> None:
        """Pass on what was just noted about these instances, so that the client's next page shows it."""
        await self._deliver([cell for cell in self._cells.divide(instances) if cell != self._cells.own])

    async def fetch_shares_for(self, call: ClientRequest) -> None:
        """Get this cell's missing shares before a request that reads their items. Raises `Refused`."""
        if not self._cells.is_first and _reads_items(call):
            await self._cells.call(FIRST_CELL, f"POST {MISSING_SHARES_PATH}", self._cells.own, may_lag=True)

    async def send_missing_shares(self, cell: int) -> None:
        """Return when a cell has its shares of all present repairs. Raises `Refused`."""
        needed = self._list_unconfirmed(cell)
        while needed & (missing := self._list_unconfirmed(cell)):
            await self._try_sending(cell, _WAIT_SECONDS)
            if missing <= self._list_unconfirmed(cell):
                detail = f"Cell {cell} has not received its part of a batch operation yet. Try again soon."
                raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")

    def receive(self, message: HandoverMessage) -> ShareReports:
        """Follow another cell's message."""
        adopt_foreign(self._database, message.interventions)
        if message.wanted is None:
            return {}
        earlier = self._database.execute("SELECT id FROM repairs WHERE created_at < ?", (message.sent_at,))
        self._repairs.delete([repair for (repair,) in earlier if repair not in message.wanted])
        reports = {}
        for share in message.shares:
            if self._take(share, message.wanted[share.repair]):
                row = self._database.execute(_REPORT, (share.repair, share.origin.created_at)).fetchone()
                reports[share.repair] = dict(zip((*COUNTED_ITEMS, "changed_at", "stopped_at"), row, strict=True))
        return reports

    def _take(self, share: _OpenShare, wanted: str) -> bool:
        """Return whether this cell has the share now."""
        repairs = self._repairs
        query = "SELECT 1 FROM repairs WHERE id = ? AND created_at = ?"
        if not self._database.execute(query, (share.repair, share.origin.created_at)).fetchone():
            if share.work is None or not repairs.free_capacity(len(share.work.instances)):
                return False
            # After a restore, the first cell may use an id again.
            repairs.delete([share.repair])
            repairs.add(share.work, {}, share.origin, share.repair)
        if wanted == "stopped":
            repairs.stop(share.repair)
        elif not self._database.execute(_HAS_LATER_REVISION, (share.repair, share.revision)).fetchone():
            self._database.execute(_NOTE_REVISION, (share.repair, self._cells.own, share.revision))
            repairs.suspend(share.repair, is_suspended=wanted == "suspended")
        return True

    async def _deliver(self, cells: list[int]) -> list[int]:
        self._has_news.set()
        confirmed = await asyncio.gather(*(self._try_sending(cell, _WAIT_SECONDS) for cell in cells))
        return [cell for cell, is_confirmed in zip(cells, confirmed, strict=True) if not is_confirmed]

    async def _serve(self, cell: int) -> None:
        while self._has_work(cell):
            is_confirmed = await self._try_sending(cell, None)
            await asyncio.sleep(_BUSY_SECONDS if is_confirmed else _RETRY_SECONDS)

    def _has_work(self, cell: int) -> bool:
        if (cell,) in self._database.execute(_BUSY_CELLS).fetchall() or self._list_interventions(cell):
            return True
        return self._read_wanted(cell) != self._confirmed.get(cell)

    async def _try_sending(self, cell: int, seconds: float | None) -> bool:
        with suppress(Refused, TimeoutError):
            async with asyncio.timeout(seconds), self._locks[cell]:
                await self._send(cell)
            return True
        return False

    async def _send(self, cell: int) -> None:
        self._confirmed.pop(cell, None)
        self._repairs.stop_outdated()
        now = self._follower.progress.now
        message = HandoverMessage(self._list_open(cell), self._read_wanted(cell), now, self._list_interventions(cell))
        # No cell may run a repair that a view which takes over here would not know.
        if self._replicate is not None:
            await self._replicate()
        content = await self._cells.call(cell, f"POST {HANDOVER_PATH}", message, changes=True, may_lag=True)
        reports = msgspec.json.decode(content, type=ShareReports)
        database = self._database
        with transaction(database):
            delete_foreign(database, message.interventions)
            for share in message.shares:
                if share.repair in reports:
                    values = reports[share.repair] | {"repair": share.repair, "cell": cell}
                    database.execute(_STORE_REPORT, values)
                    database.execute(_STORE_STOP, values)
                else:
                    database.execute(_STORE_LOSS, (share.repair, cell))
        self._confirmed[cell] = message.wanted

    def _list_open(self, cell: int) -> list[_OpenShare]:
        shares = []
        size = 0
        for repair, revision, work, *origin in self._database.execute(_OPEN_SHARES, (cell,)):
            share = _OpenShare(repair, revision, RepairOrigin(*origin))
            if work and (not size or size + len(work) <= _WORK_BYTES):
                share.work = msgspec.json.decode(work, type=RepairShare)
                size += len(work)
            shares.append(share)
        return shares

    def _list_unconfirmed(self, cell: int) -> set[int]:
        return {repair for (repair,) in self._database.execute(_UNCONFIRMED_SHARES, (cell,))}

    def _read_wanted(self, cell: int) -> dict[int, str] | None:
        if not self._cells.is_first:
            return None
        return dict(self._database.execute("SELECT repair, wanted FROM repair_shares WHERE cell = ?", (cell,)))

    def _list_interventions(self, cell: int) -> list[ForeignIntervention]:
        rows = list_foreign(self._database, self._follower.progress.cells)
        return [row for row in rows if self._cells.find_cell(row.instance) == cell][:_MAX_INTERVENTIONS]


def _reads_items(call: ClientRequest) -> bool:
    """Instances can be filtered by a batch operation wherever they are searched, counted or selected."""
    if call.method != "GET":
        return False
    if call.rest_route:
        return call.rest_route == _ITEM_ROUTE or bool(_ITEM_FILTER.search(call.body))
    return bool(_ITEM_PATH.fullmatch(call.path))
