"""A node's data folder: its log, snapshots and locks."""

from __future__ import annotations

import fcntl
import os
import time
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.state.formats import CONTROLS_FORMAT
from flowplane_engine.storage.layout import CELLS_FORMAT, FORMAT, Layout
from flowplane_engine.storage.log.last_record import LastRecord, open_last_records
from flowplane_engine.storage.snapshots import SnapshotFolder
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.file_errors import find_lack
from flowplane_engine.support.files import sync, write_durably

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

UNPROVEN: Final = "unproven"

# The log server of a node that was killed ends a moment later.
_LOG_LOCK_SECONDS: Final = 10.0
_LOCK_PAUSE_SECONDS: Final = 0.01


@contextmanager
def explaining_errors(path: Path) -> Iterator[None]:
    """Convert file errors in a data folder to `CannotRun`."""
    try:
        yield
    except OSError as error:
        problem = find_lack(error) or Problem.FOLDER_NOT_WRITABLE
        raise CannotRun(problem, f"The folder {path} cannot be used: {error.strerror}.") from error


@contextmanager
def explaining_lacks(path: Path) -> Iterator[None]:
    """Convert only the errors that a lack of resources or permissions has caused to `CannotRun`."""
    try:
        yield
    except OSError as error:
        if (problem := find_lack(error)) is None:
            raise
        raise CannotRun(problem, f"The node cannot use {error.filename or path}: {error.strerror}.") from error


class DataFolder:
    """Belongs to one node at a time.

    A lock is held by every process that has its file open. The log server inherits `log.lock`, so that no second one
    can open the same log, even if the first has outlived its node.
    """

    def __init__(self, path: Path, layout: Layout = Layout()) -> None:  # noqa: B008 - immutable
        """Store the paths. `lock` creates the folder."""
        self.layout = layout
        self.format = layout.format
        self.last_records: dict[int, LastRecord] = {}
        self.path = path
        self.log = path / "log"
        self.locks: list[int] = []

    @property
    def last_positions(self) -> dict[int, int]:
        """The position of each partition's last record, as far as it is known."""
        return {partition: record.position for partition, record in self.last_records.items()}

    def snapshots_of(self, partition: int) -> SnapshotFolder:
        """Return a partition's snapshots."""
        path = self.path / "snapshots"
        return SnapshotFolder(path if partition == 1 else path / str(partition), lambda: self.format)

    def kept_states_of(self, partition: int) -> SnapshotFolder:
        """Return the states that this node has saved because a cluster's log had lost their records."""
        return SnapshotFolder(self.path / "snapshots" / f"kept-{partition}", lambda: self.format)

    def lock(self) -> None:
        """Create the folder if it is missing, and lock it.

        Raises:
            CannotRun: it is in use.
        """
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._lock("node.lock", wait_seconds=0)
        os.set_inheritable(self._lock("log.lock", wait_seconds=_LOG_LOCK_SECONDS), True)

    def open(self) -> None:
        """Open the data in a locked folder. Raises the same errors as `check_format` and `check_layout`."""
        self.check_format()
        self.check_layout()
        self.layout = self.layout.with_at_least(Layout.read(self.path).partitions)
        self.last_records = open_last_records(self.path / "position", self.layout.partition_ids)
        # The other nodes would believe such a position, and stop because the log seems to have lost records.
        if self.layout.is_cluster and any(record.is_damaged for record in self.last_records.values()):
            raise CannotRun(Problem.DATA_DAMAGED, f"{self.path / 'position'} is damaged.")

    def check_layout(self) -> None:
        """Raise `CannotRun` if the folder has data of another layout."""
        if not (self.path / "format").exists():
            return
        found = Layout.read(self.path)
        if advice := _explain_mismatch(found, self.layout):
            mismatch = f"The data in {self.path} belongs to {found}, but the settings are those of {self.layout}."
            raise CannotRun(Problem.INVALID_SETTING, f"{mismatch} {advice}")

    def record_partitions(self, partitions: int) -> None:
        """Have each later start run at least this many partitions, whatever its settings say."""
        if partitions > (found := Layout.read(self.path)).partitions:
            self.raise_format(CONTROLS_FORMAT)
            if 0 < self.layout.cell_size < partitions:
                self.raise_format(CELLS_FORMAT)
                found = replace(found, cell_size=self.layout.cell_size)
            found.with_at_least(partitions).write(self.path)

    def _lock(self, name: str, wait_seconds: float) -> int:
        file = os.open(self.path / name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        deadline = time.monotonic() + wait_seconds
        while True:
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                self.locks.append(file)
                return file
            if time.monotonic() >= deadline:
                raise CannotRun(Problem.FOLDER_IN_USE, f"Another node uses the folder {self.path}.")
            time.sleep(_LOCK_PAUSE_SECONDS)

    # Releases ---------------------------------------------------------------------------------------------------------

    def check_format(self) -> None:
        """Raise `CannotRun` unless this release reads the data."""
        if self.has_later_format:
            raise CannotRun(
                Problem.NEWER_FORMAT,
                f"A later release of the engine wrote the folder {self.path}: it has format {self._read_format()}, "
                f"and this release reads up to {FORMAT}.",
            )
        self.format = max(self.layout.format, self._read_format())

    def raise_format(self, needed: int) -> None:
        """Record that the data is about to need this format, so that earlier releases leave it alone."""
        if needed > self.format:
            write_durably(self.path / "format", b"%d\n" % needed)
            self.format = needed

    @property
    def has_later_format(self) -> bool:
        """Return whether a later release has written what this one cannot read."""
        return self._read_format() > FORMAT

    @property
    def has_damaged_format(self) -> bool:
        """Return whether the file with the format's number cannot be read."""
        try:
            self._read_format()
        except CannotRun:
            return True
        return False

    def _read_format(self) -> int:
        path = self.path / "format"
        if not path.exists():
            self.layout.original.write(self.path)
            write_durably(path, b"%d\n" % self.layout.format)
        try:
            return int(path.read_text())
        except ValueError:
            message = f"{path} is damaged. Write {FORMAT} into it, unless a later release has used the folder."
            raise CannotRun(Problem.DATA_DAMAGED, message) from None

    @property
    def is_unproven(self) -> bool:
        """Return whether no command was accepted since the last upgrade, so the pre-upgrade copy is complete."""
        return (self.path / UNPROVEN).exists()

    def mark_unproven(self) -> None:
        """Record that an upgrade is starting."""
        write_durably(self.path / UNPROVEN, b"")

    def mark_proven(self) -> None:
        """Record that commands are accepted from now on."""
        if self.is_unproven:
            (self.path / UNPROVEN).unlink()
            sync(self.path)


def _explain_mismatch(found: Layout, wanted: Layout) -> str:
    """Return what to do if the settings do not fit a folder's data, or "" if they do."""
    if found.cell != wanted.cell:
        return "Check --data and --node-id. Cells can only be added, and no data moves to another cell."
    if not wanted.keeps_cells_of(found):
        return "Cells can only be added, and each new one gets as many partitions as the first has."
    if found.original == wanted.original:
        return ""
    growth = f"To add partitions, which cannot be undone, also give --message-partitions {found.message_partitions}."
    if (found.replicas, found.node_id) == (wanted.replicas, wanted.node_id):
        return growth
    return (
        "A single node becomes node 0 with --from-single-node yes. Once a cluster has formed, only the restore of a "
        f"backup changes its number of log servers. {growth}"
    )
