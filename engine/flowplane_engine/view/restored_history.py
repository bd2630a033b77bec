"""Opens the view's file. After a restore it first takes the backup's history, and after a rollback the earlier one.

Each step can be repeated. The file in use is only read and then replaced, because a rollback needs it as it is.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import sqlite3
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.tables.snapshot_rows import read_tables
from flowplane_engine.protocol.entries import EXPORTED
from flowplane_engine.protocol.erasures import decode_erasures
from flowplane_engine.protocol.history import (
    HISTORY_COPY,
    ORIGINALS,
    REPLAY_PLAN,
    RESTORED_NOTES,
    PartitionPlan,
    ReplayPlan,
)
from flowplane_engine.protocol.losses import LossCause, LossKind
from flowplane_engine.storage.log import frames
from flowplane_engine.storage.log.errors import LogDamaged
from flowplane_engine.storage.records import RecordReader, StoredBatch
from flowplane_engine.storage.snapshots import SnapshotDamaged, read_snapshot
from flowplane_engine.storage.versions import RESTORED_ERASURES, RESTORED_HISTORY
from flowplane_engine.support.file_errors import read_unless_lost
from flowplane_engine.support.files import rename_durably
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.view.actions.erasure.originals import ErasedOriginals
from flowplane_engine.view.events.restoring import restore_events
from flowplane_engine.view.events.store import EventStore
from flowplane_engine.view.exports.exports import Exports
from flowplane_engine.view.history.follower import Follower
from flowplane_engine.view.history.losses import LossCounter, list_losses
from flowplane_engine.view.history.projection import OtherLog, Projection
from flowplane_engine.view.history.tables import database as tables
from flowplane_engine.view.history.tables.database import HISTORY_TABLES, open_database, read_origin, transaction
from flowplane_engine.view.history.tables.gaps import add_gap
from flowplane_engine.view.history.tables.list_indexes import add_list_indexes
from flowplane_engine.view.settings.replication.files import Files
from flowplane_engine.view.settings.replication.part import Origin, write_entries
from flowplane_engine.view.settings.replication.positions import Positions
from flowplane_engine.view.settings.store import SettingsStore
from flowplane_engine.view.startup import REPLICATED_TABLES, read_restored
from flowplane_engine.view.tasks.restored_notes import restore_notes

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.protocol.messages import Progress, ViewSettings

logger = logging.getLogger(__name__)

_TRANSACTION_BYTES: Final = 256 * 1024
_MISFITS: Final = (OtherLog, LogDamaged, SnapshotDamaged, LookupError, TypeError, AssertionError)
_NOTE_UNDONE: Final = "INSERT INTO undone_periods SELECT coalesce(?, max(time)), ? FROM partitions"
_OWN_TABLES: Final = f"tbl_name NOT IN {HISTORY_TABLES} AND name NOT LIKE 'sqlite%'"


async def open_history(settings: ViewSettings, progress: Progress) -> sqlite3.Connection:
    """Return the connection to the file."""
    data = Path(settings.data)
    file = data / ORIGINALS[HISTORY_COPY]
    restored = data / RESTORED_HISTORY
    if restored.exists():
        with closing(open_database(file, None)) as current:
            is_taken = read_origin(current) == settings.origin
        if not is_taken:
            for _ in _prepare(restored, file, settings, progress):
                await asyncio.sleep(0)
            _delete(file)
            rename_durably(restored / HISTORY_COPY, file)
        shutil.rmtree(restored)
    database = open_database(file, settings.origin)
    # The node would end a view that does not answer meanwhile.
    await asyncio.to_thread(add_list_indexes, file, progress.spare_bytes)
    return database


def _prepare(restored: Path, current: Path, settings: ViewSettings, progress: Progress) -> Iterator[None]:
    was_damaged = _delete_if_damaged(restored / HISTORY_COPY)
    with closing(open_database(restored / HISTORY_COPY, None)) as database:
        if not (restored / REPLAY_PLAN).exists() or read_origin(database) == settings.origin:
            return
        plan = msgspec.json.decode((restored / REPLAY_PLAN).read_bytes(), type=ReplayPlan)
        cause = LossCause.DISK_SHORTAGE if plan.lacks_checkpoint and not was_damaged else LossCause.DAMAGE
        # A restore test knows these losses by their time, so it follows the backup's even if this clock is behind.
        lost_at = max(progress.now, plan.taken_at + 1)
        losses = LossCounter(database, cause, lost_at)
        # An interrupted attempt may have counted the loss already.
        if was_damaged or (plan.lacks_checkpoint and not list_losses(database, progress.now)):
            # The history now begins at the backup's snapshots.
            lost_records = sum(steps.snapshot_position for steps in plan.partitions.values())
            losses.add_records(0, lost_records)
        counts_gaps = plan.expects_history and not (was_damaged or plan.lacks_checkpoint)
        # The log of a partition that was not added yet begins again.
        database.execute("DELETE FROM partitions WHERE id > ?", (max(plan.partitions, default=0),))
        try:
            if plan.is_move:
                yield from _replay_exported(database, restored, plan, settings, progress)
            for partition, steps in plan.partitions.items():
                projection = Projection(database, partition, min(plan.partitions))
                yield from _replay(projection, restored, steps, steps.end, losses if counts_gaps else None)
                # The checksum is that of a record which the new log does not have.
                projection.store_batches([], steps.continues_at)
        except _MISFITS as error:
            # The view then begins at the restored state, and stores the gap.
            logger.error("history_not_restored reason=%s", describe_failure(error))
            (ended,) = database.execute("SELECT count(*) FROM instances WHERE state != 'active'").fetchone()
            damage = LossCounter(database, LossCause.DAMAGE, lost_at)
            # Running instances lose their past too.
            damage.add(LossKind.INSTANCES if ended else LossKind.LOG_ENDS, ended or 1)
            tables.clear_tables(database)
        follower = Follower(database, progress)
        erasures = decode_erasures(read_unless_lost(restored.parent / RESTORED_ERASURES))
        yield from restore_events(
            restored,
            plan.until,
            partial(EventStore, follower, settings),
            database,
            losses,
            ErasedOriginals(erasures).remove,
        )
        if plan.is_move:
            _drop_outdated_tables(database, settings.origin)
        else:
            database.execute(_NOTE_UNDONE, (plan.until, progress.now))
            _take_own_tables(database, current, settings.origin, restored / RESTORED_NOTES, plan)


def _replay_exported(
    database: sqlite3.Connection, restored: Path, plan: ReplayPlan, settings: ViewSettings, progress: Progress
) -> Iterator[None]:
    """Have the journals follow the replay, as on a standby, and skip what each export has sent before the move."""
    entries = read_restored(restored.parent).entries
    write_entries(Files(restored), entries, Origin.NEWER_REPLICA)
    exporters = Exports(database, Follower(database, progress), settings, SettingsStore(restored)).exporters
    write_entries(Positions(EXPORTED, lambda: exporters), entries, Origin.NEWER_REPLICA)
    for exporter in sorted(exporters.values(), key=lambda it: it.sent):
        for (partition, steps), sent in zip(plan.partitions.items(), exporter.sent, strict=False):
            projection = Projection(database, partition, min(plan.partitions))
            yield from _replay(projection, restored, steps, min(sent, steps.end))
        exporter.journal.milestones.add(plan.partitions)
        exporter.follow_active()


def _drop_outdated_tables(database: sqlite3.Connection, origin: str) -> None:
    """The backup's entries are newer than its checkpoint, and the replay may have brought erased rows back."""
    with transaction(database):
        for name in ("applied_erasures", *(table.name for table in REPLICATED_TABLES)):
            database.execute(f"DROP TABLE IF EXISTS {name}")
        tables.write_origin(database, origin)


def _delete_if_damaged(file: Path) -> bool:
    """Return whether it was damaged. A checkpoint is copied page by page, so it has any damage of its original."""
    try:
        with closing(sqlite3.connect(file)) as database:
            is_whole = database.execute("PRAGMA quick_check(1)").fetchone() == ("ok",)
    except sqlite3.DatabaseError as error:
        if not tables.is_damage(error):
            raise
        is_whole = False
    if not is_whole:
        logger.error("history_not_restored reason=file_damaged")
        _delete(file)
    return not is_whole


def _replay(
    projection: Projection, folder: Path, plan: PartitionPlan, end: int, losses: LossCounter | None = None
) -> Iterator[None]:
    if projection.position > plan.continues_at:
        raise OtherLog
    for name in plan.logs:
        if name == plan.logs[-1] and projection.position < plan.snapshot_position <= end:
            snapshot = read_snapshot(folder / plan.snapshot, plan.snapshot_position)
            # Below 0, the records were counted already. A cluster without processes may never have started its view.
            if losses and projection.position >= 0 and read_tables(snapshot.state).processes:
                losses.add_records(projection.position, snapshot.position)
            yield from projection.restore(snapshot.state, snapshot.position)
        if (folder / name).exists():
            yield from _replay_file(projection, folder / name, end)


def _replay_file(projection: Projection, file: Path, end: int) -> Iterator[None]:
    reader = RecordReader()
    size = 0
    expected = projection.position + 1
    whole = projection.position
    batches: list[StoredBatch] = []
    for position, record in frames.read_all(file):
        if position == expected <= end:
            expected = expected + 1
            size = size + len(record)
            if (batch := reader.read(record)) is not None:
                batches.append(batch)
                whole = position
            if size >= _TRANSACTION_BYTES:
                projection.store_batches(batches, whole)
                batches = []
                size = 0
                yield
    projection.store_batches(batches, whole)


def _take_own_tables(database: sqlite3.Connection, current: Path, origin: str, notes: Path, plan: ReplayPlan) -> None:
    """Alerts, deliveries, repairs and the exports' positions are today's. To them, a restore is a rebuild."""
    execute = database.execute
    execute("ATTACH ? AS today", (str(current),))
    with transaction(database):
        for (name,) in execute(
            f"SELECT name FROM main.sqlite_master WHERE type = 'table' AND {_OWN_TABLES}"
        ).fetchall():
            execute(f"DROP TABLE main.{name}")
        query = f"SELECT type, name, sql FROM today.sqlite_master WHERE {_OWN_TABLES} ORDER BY type DESC"
        for kind, name, statement in execute(query).fetchall():
            execute(statement)
            if kind == "table":
                execute(f"INSERT INTO main.{name} SELECT * FROM today.{name}")
                execute("DELETE FROM main.sqlite_sequence WHERE name = ?", (name,))
                execute("INSERT INTO main.sqlite_sequence SELECT * FROM today.sqlite_sequence WHERE name = ?", (name,))
        for gap in execute("SELECT since, until FROM today.gaps WHERE kind = 'events'").fetchall():
            add_gap(database, "events", *gap)
        _skip_sent_history(database)
        restore_notes(database, notes, plan.until, plan.taken_at)
        execute(f"PRAGMA main.user_version = {execute('PRAGMA today.user_version').fetchone()[0] + 1}")
        tables.write_origin(database, origin)


def _skip_sent_history(database: sqlite3.Connection) -> None:
    """Keep exports from copying what they have sent. After a restore it would get other ids, and count twice."""
    query = "SELECT m.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE c.name = 'copies_from'"
    for (table,) in database.execute(query).fetchall():
        # The queue of spans is part of the history, so its numbers have gone back.
        database.execute(f"UPDATE {table} SET copies_from = sent_until, change = 0")


def _delete(file: Path) -> None:
    for part in sorted(file.parent.glob(f"{file.name}*"), reverse=True):
        part.unlink()
