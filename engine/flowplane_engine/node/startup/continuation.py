"""Prepares a surviving node's data for new logs, before that node starts.

Design: docs/design/log.md#lost-disks
"""

from __future__ import annotations

import logging
from contextlib import ExitStack, closing
from functools import partial
from typing import TYPE_CHECKING, Final

import uvloop
from msgspec.structs import replace

from flowplane_engine.core.commands.recovery import mark_salvaged_outboxes, repeat_additions
from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.node.audit.change_journal import ChangeJournal, Entry
from flowplane_engine.node.backup.erasures import mark_erased_trees
from flowplane_engine.node.backup.restoring import restore_erasures
from flowplane_engine.node.backup.starts import read_own_starts
from flowplane_engine.protocol.roles import Generation
from flowplane_engine.storage.continuation import SKIPPED_POSITIONS, Continuation
from flowplane_engine.storage.known_states import KnownStates
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.storage.log_writers import LogWriters
from flowplane_engine.storage.new_log import SavedState, create_logs
from flowplane_engine.storage.paging import Paging
from flowplane_engine.storage.records import UnknownRecord
from flowplane_engine.storage.replay import RecordNotApplied
from flowplane_engine.storage.salvage import apply_stored_records, count_keys_since, count_lost_keys
from flowplane_engine.storage.versions import DataVersions
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.file_errors import find_lack
from flowplane_engine.support.files import sync

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.continuation import Decision
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)

# `State.now` before the first command. Counting keys from 1970 would use up most of a partition's range.
_EMPTY_STATE_TIME: Final = 1


def prepare_continuation(folder: DataFolder, versions: DataVersions, settings: Settings, decision: Decision) -> None:
    """Move all that is left of the logs into snapshots, and set the log server's files aside. Safe to repeat.

    Raises:
        CannotRun, OSError: the next start tries again.
    """
    erasures = uvloop.run(restore_erasures(versions, settings))
    mark_erased = partial(
        mark_erased_trees,
        restored=erasures,
        settings=settings,
        origin=versions.current,
        read_starts=partial(read_own_starts, folder),
    )
    try:
        known_states = KnownStates(folder)
        for partition in folder.layout.partition_ids:
            _save_what_is_left(folder, partition, settings, decision, known_states, mark_erased)
            if folder.layout.cells > 1:
                LogWriters(folder, partition).erase()
    except (RecordNotApplied, UnknownRecord, PagesFailed) as error:
        if find_lack(error):
            raise
        message = f"The cluster cannot continue from the data in {folder.path}: {error}. Restore a backup."
        raise CannotRun(Problem.DATA_DAMAGED, message) from error
    sync(folder.path / "position")
    generation = Generation.read(folder.path)
    if generation.number:
        # The new logs cannot rebuild the history and the settings, so a survivor must begin a generation with its
        # files. The node with the highest term does that, and an empty node's term is 0.
        replace(generation, number=0, term=max(generation.term, 1)).write(folder.path)
    kept_states = [folder.kept_states_of(partition).path for partition in folder.layout.partition_ids]
    for path in (folder.log, *kept_states):
        versions.set_aside(path, f"{path.name}-{decision.id}")
    if decision.is_last:
        entry = Entry(decision.id, decision.at, "", "continue_after_loss", is_confirmed=True)
        ChangeJournal(folder.path).write(entry)
    Continuation(folder.path).mark_prepared()


def create_single_logs(folder: DataFolder, settings: Settings) -> None:
    """Finish a single node's continuation. The nodes of a cluster create their logs together. Safe to repeat.

    Raises:
        CannotRun, OSError: the next start tries again.
    """
    # An interrupted start may have created some of the logs, which have no events yet.
    DataVersions(folder.path).delete(folder.log)
    states = {}
    with ExitStack() as stack:
        for partition in folder.layout.partition_ids:
            paging = Paging(folder.snapshots_of(partition), partition, folder.layout, settings.memory_limit_bytes)
            replay = stack.enter_context(closing(paging)).start_replay()
            states[partition] = SavedState(replay.position, replay.engine)
        try:
            uvloop.run(create_logs(folder, states))
        except LogUnavailable as error:
            raise CannotRun(Problem.LOG_SERVER_FAILED, f"The new logs cannot be created: {error}.") from error
    Continuation(folder.path).finish()
    logger.warning("continued_after_loss")


def _save_what_is_left(
    folder: DataFolder,
    partition: int,
    settings: Settings,
    decision: Decision,
    known_states: KnownStates,
    mark_erased: Callable[[State], None],
) -> None:
    snapshots = folder.snapshots_of(partition)
    paging = Paging(snapshots, partition, folder.layout, settings.memory_limit_bytes)
    replay = paging.start_replay()
    # An interrupted start may have saved this partition already.
    if replay.position < decision.positions.get(partition, 0) + SKIPPED_POSITIONS // 2:
        known = apply_stored_records(replay, folder, partition)
        kept = folder.kept_states_of(partition).load_newest()
        if kept is not None and kept.position > replay.position:
            replay = paging.start_from(kept)
        state = replay.engine.state
        logger.warning("continuing_after_loss partition=%d position=%d known=%d", partition, replay.position, known)
        reported = known_states.find(partition)
        repeat_additions(state, max((it.partitions for it in known_states.by_partition.values()), default=0))
        # Without any record, the keys may have been given out at any time since this folder was created.
        created_at = int((folder.path / "node.lock").stat().st_mtime * 1000)
        known_until = next((time for time in (reported.time, state.now) if time > _EMPTY_STATE_TIME), created_at)
        state.last_key = max(state.last_key, reported.last_key) + count_keys_since(known_until) + count_lost_keys(0)
        mark_salvaged_outboxes(state.outboxes, folder.layout.partition_ids)
        mark_erased(state)
        # The gap in the history ends at the snapshot's time, and must cover all that may be lost.
        state.now = max(state.now, decision.at)
        # An older copy may be from before earlier continuations, whose positions it must skip too.
        missed_skips = max(round((reported.position - replay.position) / SKIPPED_POSITIONS), 0)
        replay.skip_to(replay.position + (1 + missed_skips) * SKIPPED_POSITIONS)
        folder.raise_format(state.format)
        snapshots.set_damaged_aside()
        snapshots.save(replay.position, replay.engine.list_tables)
    folder.last_records[partition].advance(replay.position)
    paging.close()
