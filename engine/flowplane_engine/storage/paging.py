"""Keeps a partition's state within a memory budget, and restarts it from a checkpoint.

A checkpoint is a commit of the page file, and a head: a snapshot of what is in memory. A leader's memory is ahead of
its log, so the head gets its name only once the log has the checkpoint's position. Both files are derived data. If they
are damaged, do not match or are older than a snapshot, they are made again from that snapshot and the log.
"""

from __future__ import annotations

import errno
import logging
import secrets
import shutil
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.limits.eviction import Eviction
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.paging.page_rows import Totals
from flowplane_engine.core.state.snapshot import list_memory
from flowplane_engine.storage.page_file import CHECKPOINT_KEY, PageFile
from flowplane_engine.storage.replay import Replay
from flowplane_engine.storage.snapshots import PAGES, Snapshot, SnapshotDamaged, read_snapshot, write_snapshot
from flowplane_engine.support.file_errors import is_file_lost
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.storage.layout import Layout
    from flowplane_engine.storage.snapshots import SnapshotFolder

logger = logging.getLogger(__name__)

HEAD: Final = "head"
# With more, checkpoints would make callers wait noticeably.
_MAX_BUDGET_BYTES: Final = 32 * MEGABYTE
_MEMORY_SHARE: Final = 8
# A restart replays at most this much log, and the open transaction takes at most this much disk.
LOG_BYTES_BETWEEN: Final = 2 * MEGABYTE
_JOURNAL_BYTES: Final = 16 * MEGABYTE


class Checkpoint(msgspec.Struct, tag=3):
    """Raise the tag when pages or entries change their layout. Other releases then rebuild the file.

    Attributes:
        token: what its head has in place of a position.
        log_bytes: the log between the last snapshot and the position.
    """

    position: int
    token: int
    log_bytes: int
    entry_sum: int
    totals: Totals


def read_checkpoint(file: PageFile, snapshots: SnapshotFolder) -> tuple[Checkpoint, Snapshot]:
    """Return the last checkpoint and its head. Raises `OSError`, `SnapshotDamaged` or `msgspec.DecodeError`."""
    checkpoint = msgspec.msgpack.decode(file.read(CHECKPOINT_KEY), type=Checkpoint)
    head = read_snapshot(snapshots.path / PAGES / HEAD, checkpoint.token)
    return checkpoint, Snapshot(checkpoint.position, head.state)


def find_budget(memory_limit_bytes: int) -> int:
    """Return the budget of `Eviction` for all partitions of a node together."""
    return min(memory_limit_bytes // _MEMORY_SHARE or _MAX_BUDGET_BYTES, _MAX_BUDGET_BYTES)


class Paging:
    """The page file and checkpoints of one partition. Its methods may raise `PagesFailed`."""

    def __init__(self, snapshots: SnapshotFolder, partition: int, layout: Layout, memory_limit_bytes: int) -> None:
        """The files are among the snapshots, which every release moves along with the data that they belong to."""
        self._snapshots = snapshots
        self._folder = snapshots.path / PAGES
        self._layout = partition, layout.message_partitions
        self._budget = find_budget(memory_limit_bytes) // len(layout.partition_ids)
        self.file = PageFile(self._folder, cache_bytes=self._budget)
        self._attached: tuple[State, Eviction] | None = None
        self._unconfirmed: int | None = None
        # The values that the log only names make a snapshot larger too. Whoever takes snapshots resets this.
        self.copied_bytes = 0
        # The second is 0 without a checkpoint.
        self._log_bytes = self._head_bytes = 0

    def start_replay(self) -> Replay:
        """Load the last checkpoint if it can be used, or else the newest snapshot."""
        self._reopen()
        newest = max(self._snapshots.read_positions(), default=0)
        if (found := self._find_checkpoint()) is None or found[0].position < newest:
            return self.start_from(self._snapshots.load_newest())
        checkpoint, head = found
        replay = Replay(head)
        replay.read_bytes = 0 if checkpoint.position == newest else checkpoint.log_bytes
        replay.engine.state.pages.adopt(checkpoint.totals)
        replay.free_memory = self._attach(replay.engine.state)
        self.file.entry_sum, self._head_bytes = checkpoint.entry_sum, len(head.state)
        logger.info("checkpoint_loaded partition=%d position=%d", self._layout[0], checkpoint.position)
        return replay

    def start_from(self, snapshot: Snapshot | None) -> Replay:
        """Load a snapshot of any size into a new page file."""
        self._delete()
        return Replay(snapshot, *self._layout, self._attach)

    def close(self) -> None:
        """Drop the state, and all changes since the last checkpoint."""
        self.file.close()
        self._attached = self._unconfirmed = None

    def close_at(self, position: int, log_bytes: int) -> bool:
        """Like `write_checkpoint`, for a state whose events are all on the log, and which is no longer used."""
        is_paged = self.write_checkpoint(position, log_bytes)
        self.confirm(position)
        self.close()
        return is_paged

    def free_memory(self, log_bytes: int) -> None:
        """Page out if the state has outgrown its budget by these events. No command may be running."""
        assert self._attached is not None
        file = self.file
        state, eviction = self._attached
        file.check()
        log_bytes += state.open_scopes.copied_bytes
        self.copied_bytes += state.open_scopes.copied_bytes
        state.open_scopes.copied_bytes = 0
        self._log_bytes += log_bytes
        if eviction.note(log_bytes) and (eviction.is_urgent or not file.is_syncing):
            has_failed_before = eviction.failure is not None
            eviction.trim()
            if eviction.failure is not None and not has_failed_before:
                logger.error("paging_failed reason=%s", describe_failure(eviction.failure))
            if not self._head_bytes and file.uncommitted_bytes > _JOURNAL_BYTES:
                file.commit(b"")
                file.start_sync()

    @property
    def is_checkpoint_due(self) -> bool:
        """Whether a checkpoint is worth its cost, which is mainly the head."""
        if not self.file.is_open or self.file.is_syncing:
            return False
        has_long_log = self._log_bytes >= max(LOG_BYTES_BETWEEN, self._head_bytes)
        return has_long_log or self.file.uncommitted_bytes >= max(_JOURNAL_BYTES, self._head_bytes)

    def request_checkpoint(self) -> None:
        """Make one due."""
        self._log_bytes += LOG_BYTES_BETWEEN + self._head_bytes

    def write_checkpoint(self, position: int, log_bytes: int) -> bool:
        """Save the state as of a record, for `confirm`. If nothing is paged out, delete the files and return false."""
        assert self._attached is not None
        state = self._attached[0]
        self.file.check()
        if not state.pages.totals.is_used:
            if self.file.is_open:
                self._delete()
                self._attach(state)
            return False
        checkpoint = Checkpoint(position, secrets.randbits(63), log_bytes, self.file.entry_sum, state.pages.totals)
        try:
            with (self._folder / f"{HEAD}.new").open("w+b") as head:
                write_snapshot(head, state.format, checkpoint.token, list_memory(state))
                self._log_bytes, self._head_bytes = 0, head.tell()
        except OSError as error:
            raise self.file.explain(error) from None
        self.file.commit(msgspec.msgpack.encode(checkpoint))
        self.file.start_sync(scrubs=state.wants_snapshot)
        self._unconfirmed = position
        return True

    def confirm(self, position: int) -> None:
        """Note that the log has the state's events up to this record."""
        if self._unconfirmed is not None and self._unconfirmed <= position:
            self._unconfirmed = None
            try:
                (self._folder / f"{HEAD}.new").replace(self._folder / HEAD)
            except OSError as error:
                raise self.file.explain(error) from None

    def _find_checkpoint(self) -> tuple[Checkpoint, Snapshot] | None:
        if self.file.damage_mark.exists() or not (self._folder / HEAD).exists():
            return None
        try:
            return read_checkpoint(self.file, self._snapshots)
        except (OSError, SnapshotDamaged, msgspec.DecodeError) as error:
            # On a full disk, only deleting these files may make room to go on.
            if isinstance(error, OSError) and not is_file_lost(error) and error.errno != errno.ENOSPC:
                raise
            logger.warning("checkpoint_unusable partition=%d reason=%s", self._layout[0], type(error).__name__)
            return None

    def _attach(self, state: State) -> Callable[[int], None]:
        state.pages.store, self._attached = self.file, (state, Eviction(state, self._budget))
        return self.free_memory

    def _reopen(self) -> None:
        self.close()
        self.file = PageFile(self._folder, cache_bytes=self._budget)
        self._log_bytes = self._head_bytes = 0

    def _delete(self) -> None:
        self._reopen()
        if self._folder.exists():
            (self._folder / HEAD).unlink(missing_ok=True)
            shutil.rmtree(self._folder)
