"""Keeps the cluster's erasures, and takes each through its states: the view's files first, and then the logs."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from msgspec.structs import asdict, replace

from flowplane_engine.protocol.erasures import EVENT_LOG, Erasure, Purge, make_digest
from flowplane_engine.protocol.messages import Section
from flowplane_engine.protocol.routes.changes import make_etag
from flowplane_engine.storage.versions import RESTORED_ERASURES
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.view.actions.erasure.cleanings import Cleaning, CleaningProgress, Cleanings
from flowplane_engine.view.actions.erasure.deletions import DeletionCollector, has_capacity, make_id
from flowplane_engine.view.actions.erasure.eraser import Eraser, send_purge
from flowplane_engine.view.actions.erasure.originals import forget_erasures_to_finish, list_erasures_to_finish
from flowplane_engine.view.actions.erasure.removal import remove_deleted, rewrite_file
from flowplane_engine.view.actions.erasure.schemas import ErasedCounts
from flowplane_engine.view.actions.erasure.search import Search, find_deletable, list_quoted_places, name_deletion
from flowplane_engine.view.history.tables.database import count_rebuilds

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterable, Sequence

    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.monitors.other_instances import Lineage
    from flowplane_engine.view.node_client.cells import CellViews
    from flowplane_engine.view.node_client.client import NodeClient
    from flowplane_engine.view.queries.scans import Scans
    from flowplane_engine.view.settings.store import SettingsStore

logger = logging.getLogger(__name__)

_INTERVAL_SECONDS: Final = 1.0
_REPLICATION_SECONDS: Final = 1.5
_MAX_PAUSE_SECONDS: Final = 60.0
# The view answers nothing while it rewrites its files, so it then rests this many times as long.
_REST_FACTOR: Final = 5
# Clients may delete instances all day, so after a long rewrite their deletions wait much longer for the next one.
_LONG_REWRITE_SECONDS: Final = 30.0
_DELETIONS_REST_FACTOR: Final = 100
# Precedes a mark whose rows are deleted, although the files may not be rewritten yet.
_ROWS_ONLY: Final = "rows:"
_NOT_REWRITTEN: Final = (
    "The rows are deleted, but the history cannot rewrite its files yet. It needs twice their size in free disk space."
)
_NOT_UPLOADED: Final = (
    "The backup store does not have this erasure yet, so a restore could undo it. If this lasts, check the store."
)
_NOT_AT_STANDBY: Final = "The history of node {} has not rewritten its files yet. If this lasts, check its disk space."
_NODE_DOWN: Final = "Node {} is down, and its disk may still have the data."
_OLD_DATA: Final = (
    "Node {} keeps data for a rollback, or a damaged file that was set aside. "
    "If this lasts, ask an operator to delete it."
)
_NOT_PURGED: Final = "The logs wait until the engine accepts new work. All its nodes also need engine 1.7.0 or later."
_CELLS_NOT_PURGED: Final = "The logs wait until all cells run, and accept new work."


class Erasures:
    """Every view applies the erasures by itself. Only the active one sends commands and stores their progress."""

    def __init__(
        self,
        database: sqlite3.Connection,
        follower: Follower,
        events: EventStore,
        store: SettingsStore,
        node: NodeClient,
        forget_copies: Callable[[], None],
        *,
        cells: CellViews,
        scans: Scans,
        key_sources: frozenset[str],
    ) -> None:
        """`forget_copies` drops what other parts keep of deleted rows."""
        database.execute("CREATE TABLE IF NOT EXISTS applied_erasures (id INTEGER PRIMARY KEY, mark TEXT)")
        # These have matched restored rows before this view could store their progress.
        database.execute("CREATE TABLE IF NOT EXISTS reopened_erasures (id TEXT PRIMARY KEY)")
        # The count of rebuilds at which all erasures were last applied. A restore counts as a rebuild.
        database.execute("CREATE TABLE IF NOT EXISTS erased_rebuilds (id INTEGER PRIMARY KEY, count INT)")
        self._rewritten: set[str] = set()
        self._obstacle = ""
        self.is_active = False
        self.on_add: Callable[[], None] = lambda: None
        self._cells = cells
        self._cleanings = Cleanings(cells, node)
        self._database = database
        self._scans = scans
        self._follower = follower
        self._events = events
        self._store = store
        self._node = node
        self._key_sources = key_sources
        self._forget_copies = forget_copies
        self._has_news = asyncio.Event()
        self._erased_mark = ""
        self._searches_elsewhere: dict[tuple[str, ...], Search] = {}
        self._checked_event = 0
        self._rests_until = 0.0
        self._deletions_wait_until = 0.0
        self._collector = DeletionCollector(database)
        self._has_erased = asyncio.Event()
        self._restored = store.open_unreplicated(RESTORED_ERASURES, Erasure)
        self.reload()

    def reload(self) -> None:
        """Read the erasures again."""
        self.entries = self._store.open(Section.ERASURES, Erasure)
        self._has_news.set()

    def list_with_restored(self) -> list[Erasure]:
        """Return all that apply to the view's files, also those of a restore that are not stored yet."""
        return [it for it in (*self.entries.values(), *self._restored.entries) if not it.is_logs_only]

    def list_erased_elsewhere(self, instances: Sequence[Lineage]) -> list[int]:
        """Return the keys of those instances of other cells that an erasure names, even an unfinished one."""
        erasures = [it for it in self.list_with_restored() if it.deleted_elsewhere or (it.roots and not it.is_deletion)]
        if not erasures or not instances:
            return []
        ids = tuple(it.id for it in erasures)
        if ids not in self._searches_elsewhere:
            self._searches_elsewhere = {ids: Search(erasures, self._key_sources)}
        return [it.key for it in instances if self._searches_elsewhere[ids].names_lineage(it)]

    @property
    def may_be_undone(self) -> bool:
        """Whether older data has replaced the tables since all erasures were last applied to them."""
        query = "SELECT 1 FROM erased_rebuilds WHERE count = ?"
        return not self._database.execute(query, (count_rebuilds(self._database),)).fetchone()

    def _note_if_applied(self) -> None:
        if self.may_be_undone and not self._has_rows_to_erase():
            self._database.execute("REPLACE INTO erased_rebuilds VALUES (0, ?)", (count_rebuilds(self._database),))

    def _has_rows_to_erase(self) -> bool:
        erasures = self.list_with_restored()
        mark = self._make_mark(erasures)
        return bool(erasures) and not (self._is_applied(mark) or self._is_applied(_ROWS_ONLY + mark))

    def add(self, *erasures: Erasure) -> None:
        """Store erasures, and begin with them. Raises `OSError`."""
        self._note_if_applied()
        self.entries.put_all(erasures)
        self._has_news.set()
        self.on_add()

    def clean_for_cell(self, cleaning: Cleaning) -> CleaningProgress:
        """Begin the cleaning that another cell asks for, unless it has begun. Raises `OSError`."""
        if cleaning.id not in self.entries:
            erasure = replace(self.draft(self._follower.progress.now, tuple(self._key_sources)), **asdict(cleaning))
            if erasure.is_logs_only:
                erasure = replace(erasure, erased_at=read_wall_ms())
            # The last finished one stays, because its time ends the archive's chain.
            earlier = [it for it in self.entries.values() if it.for_cell == cleaning.for_cell]
            kept_at = max((it.clean_at for it in earlier), default=0)
            self.entries.exchange({it.id for it in earlier if not it.clean_at or it.clean_at < kept_at}, erasure)
            self._has_news.set()
        erasure = self.entries[cleaning.id]
        if erasure.clean_at and erasure.deleted_elsewhere:
            self.entries.put(replace(erasure, deleted_elsewhere=(), deleted_starts=()))
        return CleaningProgress(bool(erasure.clean_at), self.list_obstacles(erasure))

    def draft(self, now: int, own_sources: tuple[str, ...]) -> Erasure:
        """Return an erasure that names nothing yet."""
        secret = next((it.secret for it in self.entries.values()), secrets.token_bytes(32))
        return Erasure(id=make_id(), created_at=now, secret=secret, key_sources=own_sources)

    def delete(self, keys: list[int], own_sources: tuple[str, ...]) -> bool:
        """Delete ended instances and evaluations, unless too many deletions are unfinished. Raises `OSError`."""
        if not has_capacity(self.entries, len(keys), len(self._cells.all)):
            return False
        if not (starts := find_deletable(self._database, keys)):
            return True
        erasure = self.draft(max(self._follower.as_of, *starts.values()), own_sources)
        counts = dict.fromkeys(ErasedCounts.__annotations__, 0) | {"instance_count": len(starts)}
        roots = {make_digest(erasure.secret, name_deletion(key)): start for key, start in starts.items()}
        if not self._cells.is_first:
            erasure = replace(erasure, quoted_places=list_quoted_places(self._database, list(starts)))
        self._note_if_applied()
        self._collector.add(self.entries, replace(erasure, roots=roots, counts=counts, is_deletion=True))
        self._has_news.set()
        # If the removal fails, the next pass must not wait.
        open_id = self._collector.open_id
        self._collector.open_id = ""
        remove_deleted(self._database, self._events.database if self._events.exists else None, list(starts))
        self._collector.open_id = open_id
        return True

    def list_rewritten(self) -> tuple[str, ...]:
        """Return the ids of the unfinished erasures of which this view's files have no byte."""
        return tuple(it.id for it in self.entries.values() if not it.clean_at and self._is_rewritten(it))

    def _is_rewritten(self, erasure: Erasure) -> bool:
        return erasure.is_logs_only or erasure.id in self._rewritten

    def list_obstacles(self, erasure: Erasure) -> list[str]:
        """Return what keeps an unfinished erasure from becoming clean."""
        progress = self._follower.progress
        obstacles = [self._obstacle] if self._obstacle else []
        if progress.uploaded_erasures is not None and erasure.id not in progress.uploaded_erasures:
            obstacles.append(_NOT_UPLOADED)
        late_standbys = [node for node, ids in progress.rewritten_erasures.items() if erasure.id not in ids]
        for text, nodes in (
            (_NODE_DOWN, list(progress.missing_nodes)),
            (_OLD_DATA, progress.nodes_with_old_data),
            (_NOT_AT_STANDBY, late_standbys),
        ):
            obstacles += [text.format(progress.cells.first_node + node) for node in sorted(nodes)]
        return obstacles + self._cleanings.list_obstacles(erasure)

    async def prepare(self) -> None:
        """Delete what a restore has brought back, before a client or an export can read it."""
        if self._restored.entries:
            self._database.execute("DELETE FROM erased_rebuilds")
        self._note_if_applied()
        erasures = self.list_with_restored()
        self._collector.note_restores(erasures)
        if erasures and not self._is_applied(self._make_mark(erasures)):
            eraser = Eraser(self._database, self._events, search := Search(erasures, self._key_sources))
            await eraser.erase_instances(None)
            await eraser.hide_attachments()
            await eraser.erase_events()
            await eraser.erase_mentions()
            if search.matched:
                self._database.execute("DELETE FROM applied_erasures")
                self._database.executemany("REPLACE INTO reopened_erasures VALUES (?)", zip(search.matched))

    async def wait_until_erased(self) -> None:
        """Return when the engine has also given up the running instances and messages that `prepare` has left."""
        self._collector.open_id = ""
        while self._has_rows_to_erase():
            self._has_erased.clear()
            with suppress(TimeoutError):
                await asyncio.wait_for(self._has_erased.wait(), _INTERVAL_SECONDS)

    async def wait_for_copies(self) -> None:
        """Return when the rows are gone that the first cell's present erasures name."""
        known = {it.id for it in self.entries.values() if it.cell_times}
        while any(it.id in known and not it.erased_at for it in self.entries.values()):
            await asyncio.sleep(_INTERVAL_SECONDS)

    def _reopen(self) -> None:
        """Begin those erasures again. Their new end also ends a chain that has copied the files meanwhile."""
        ids = [it for (it,) in self._database.execute("SELECT id FROM reopened_erasures") if it in self.entries]
        self._note(ids, erased_at=0, clean_at=0)
        noted = [it for it in ids if not self.entries[it].erased_at]
        self._database.executemany("DELETE FROM reopened_erasures WHERE id = ?", zip(noted))

    def _take_over_replaced_events(self) -> None:
        """Apply those erasures again of which a later event has replaced one, because no search finds that any more."""
        if not self._events.exists:
            return
        ids = list_erasures_to_finish(self._events.database) & {it.id for it in self._list_due()}
        if ids:
            self._erased_mark = ""
            self._rewritten -= ids
            self._database.execute("DELETE FROM applied_erasures")
            self._database.executemany("REPLACE INTO reopened_erasures VALUES (?)", zip(ids))
            forget_erasures_to_finish(self._events.database, ids)

    async def apply(self) -> None:
        """Take the next step in this view's files."""
        self._take_over_replaced_events()
        self._reopen()
        with suppress(OSError):
            self._collector.close_if_due(self.entries)
        if not (erasures := self._list_due()) or not self._follower.is_complete:
            return
        mark = self._make_mark(erasures)
        last_event = self._events.last_number
        is_erased = mark == self._erased_mark or self._is_applied(mark)
        if is_erased and last_event > self._checked_event:
            # The view may have read old records of the event log again.
            eraser = Eraser(self._database, self._events, Search(erasures, self._key_sources))
            is_erased = not await eraser.erase_events(self._checked_event)
        if not is_erased:
            self._erased_mark = ""
            self._database.execute("DELETE FROM applied_erasures")
            if not await self._erase(erasures):
                return
            self._database.execute("REPLACE INTO applied_erasures VALUES (1, ?)", (_ROWS_ONLY + mark,))
            self._note_if_applied()
            # A long rewrite may cost this view its role. Its successor must have learned of the deletion by then.
            self._rests_until = max(self._rests_until, time.monotonic() + _REPLICATION_SECONDS)
        self._erased_mark = mark
        self._checked_event = last_event
        self._has_erased.set()
        erased = {it.id for it in erasures}
        self._note(
            [it.id for it in self.entries.values() if it.id in erased and not it.erased_at], erased_at=read_wall_ms()
        )
        if not self._is_applied(mark) and self._has_rested() and await self._rewrite_files():
            self._database.execute("REPLACE INTO applied_erasures VALUES (0, ?)", (mark,))
            if not self.is_active:
                # A standby that only was late must not reopen them when it takes over.
                self._database.execute("DELETE FROM reopened_erasures")
        if self._is_applied(mark):
            self._rewritten = erased

    def _take_restored(self) -> None:
        """Add the store's erasures. A standby keeps them until the active view has done so."""
        missing = [it for it in self._restored.entries if it.id not in self.entries]
        if self.is_active or not missing:
            self.entries.put_all(missing)
            self._restored.write([])
            self._restored.entries = []

    def _list_due(self) -> list[Erasure]:
        """A standby follows the active view, because after a takeover it needs the rows to send the commands."""
        closed = (it for it in self.entries.values() if it.id != self._collector.open_id and not it.is_logs_only)
        return [it for it in closed if it.erased_at or self.is_active]

    def _make_mark(self, erasures: list[Erasure]) -> str:
        """Return a text that changes whenever the tables may have got something to erase."""
        as_of = self._follower.as_of
        return make_etag((count_rebuilds(self._database), [(it.id, 0 < as_of < it.created_at) for it in erasures]))

    def _is_applied(self, mark: str) -> bool:
        return bool(self._database.execute("SELECT 1 FROM applied_erasures WHERE mark = ?", (mark,)).fetchone())

    async def _erase(self, erasures: list[Erasure]) -> bool:
        search = Search(erasures, self._key_sources)
        node = self._node if self.is_active else None
        eraser = Eraser(self._database, self._events, search)
        # Messages go first, because the end of an instance lets a kept one start the next.
        is_done = await eraser.erase_messages(node) and await eraser.erase_instances(node)
        is_done &= await eraser.erase_attachments(node)
        if any(it.business_key or it.changes for it in erasures):
            is_done &= await eraser.erase_changes(node if self._follower.progress.has_changes else None)
        await eraser.erase_events()
        await eraser.erase_mentions()
        self._forget_copies()
        self._rewritten -= search.matched
        # After a restore, the logs have the data again.
        self._note(search.matched, erased_at=0, clean_at=0)
        self._note(search.conflicts, has_key_conflict=True)
        return is_done

    def _has_rested(self) -> bool:
        unclean = [it for it in self.entries.values() if not it.clean_at and not self._is_rewritten(it)]
        is_routine = bool(unclean) and all(it.is_deletion or it.deleted_elsewhere for it in unclean)
        return time.monotonic() >= max(self._rests_until, self._deletions_wait_until if is_routine else 0)

    async def _rewrite_files(self) -> bool:
        async with self._scans.pausing():
            started_at = time.monotonic()
            spare_bytes = self._follower.progress.spare_bytes
            files = [self._database, *([self._events.database] if self._events.exists else [])]
            is_done = all(rewrite_file(it, spare_bytes) for it in files)
        seconds = time.monotonic() - started_at
        if seconds > _LONG_REWRITE_SECONDS:
            self._deletions_wait_until = time.monotonic() + _DELETIONS_REST_FACTOR * seconds
        rest = _REST_FACTOR * seconds
        self._rests_until = time.monotonic() + (rest if is_done else max(rest, _MAX_PAUSE_SECONDS))
        self._obstacle = "" if is_done else _NOT_REWRITTEN
        return is_done

    def _note(self, ids: Iterable[str], **changes: int) -> None:
        """A write that fails leaves an earlier state, so that the step is repeated."""
        try:
            if self.is_active:
                self.entries.put_all(replace(self.entries[it], **changes) for it in ids if it in self.entries)
        except OSError as error:
            logger.warning("erasure_progress_not_stored errno=%s", error.errno)

    async def run(self) -> None:
        """Apply the erasures until this is cancelled."""
        while True:
            self._has_news.clear()
            if self._restored.entries:
                with suppress(OSError):
                    self._take_restored()
            await self.apply()
            with suppress(TimeoutError):
                async with asyncio.timeout(_INTERVAL_SECONDS if self.entries or self._restored.entries else None):
                    await self._has_news.wait()

    async def lead(self) -> None:
        """As the active view, clean the logs until this is cancelled."""
        self._reopen()
        work = [self._finish_erasures()]
        if self._follower.progress.cells.size:
            work.append(self._cleanings.run(self._list_unclean))
        await asyncio.gather(*work)

    def _list_unclean(self) -> list[Erasure]:
        return [it for it in self.entries.values() if it.erased_at and not it.clean_at]

    async def _finish_erasures(self) -> None:
        purged: list[Erasure] = []
        missing: set[int] = set()
        while True:
            await asyncio.sleep(_INTERVAL_SECONDS)
            were_missing = missing
            missing = set(self._follower.progress.missing_nodes)
            if were_missing - missing:
                # A node that returns still has its old snapshots.
                purged = []
            due = [it for it in self._list_unclean() if self._cleanings.is_done(it)]
            done = [it.id for it in due if it in purged and self._is_rewritten(it) and not self.list_obstacles(it)]
            self._note(done, clean_at=read_wall_ms())
            if all(it in purged for it in due):
                continue
            if all(it.is_logs_only for it in due) or self._is_applied(self._erased_mark):
                await self._clean_logs()
                purged = due

    async def _clean_logs(self) -> None:
        """Return when the logs have lost all that they have now. That takes two later snapshots on each node."""
        pause = _INTERVAL_SECONDS
        while (ends := await send_purge(self._node, Purge(pads=True))) is None:
            self._obstacle = _CELLS_NOT_PURGED if self._cells.are_several else _NOT_PURGED
            pause = min(4 * pause, _MAX_PAUSE_SECONDS)
            await asyncio.sleep(pause)
        self._obstacle = ""
        pause = _INTERVAL_SECONDS
        while True:
            await asyncio.sleep(pause)
            progress = self._follower.progress
            if any(log.first <= ends[partition] for partition, log in progress.logs.items()):
                await send_purge(self._node, Purge())
                pause = min(1.5 * pause, _MAX_PAUSE_SECONDS)
            elif not ends[EVENT_LOG] or (progress.events and progress.events.first > ends[EVENT_LOG]):
                return
