"""A node's data folder: its log, snapshots and locks."""

from __future__ import annotations

import errno
import fcntl
import mmap
import os
import struct
import time
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.files import sync, write_durably
from flowplane_engine.node.problems import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

# Incremented when an earlier release can no longer read the data.
FORMAT: Final = 1
UNPROVEN: Final = "unproven"

# The log server of a node that was killed ends a moment later.
_LOG_LOCK_SECONDS: Final = 10.0
_LOCK_PAUSE_SECONDS: Final = 0.01
_POSITION = struct.Struct("<q")


@contextmanager
def explaining_errors(path: Path) -> Iterator[None]:
    """Convert file errors in a data folder to `CannotRun`."""
    try:
        yield
    except OSError as error:
        problem = Problem.DISK_FULL if error.errno == errno.ENOSPC else Problem.FOLDER_NOT_WRITABLE
        raise CannotRun(problem, f"The folder {path} cannot be used: {error.strerror}.") from error


class DataFolder:
    """Belongs to one node at a time.

    A lock is held by every process that has its file open. The log server inherits `log.lock`, so that no second one
    can open the same log, even if the first has outlived its node.
    """

    def __init__(self, path: Path) -> None:
        """Store the paths. `lock` creates the folder."""
        self.path = path
        self.log = path / "log"
        self.snapshots = path / "snapshots"

    def lock(self) -> None:
        """Create the folder if it is missing, and lock it.

        Raises:
            CannotRun: it is in use.
        """
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._lock("node.lock", wait_seconds=0)
        os.set_inheritable(self._lock("log.lock", wait_seconds=_LOG_LOCK_SECONDS), True)

    def open(self) -> None:
        """Open the data in a locked folder. Raises the same errors as `check_format`."""
        self.check_format()
        self._last_position = self._open_last_position()

    def _lock(self, name: str, wait_seconds: float) -> int:
        file = os.open(self.path / name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        deadline = time.monotonic() + wait_seconds
        while True:
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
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

    @property
    def has_later_format(self) -> bool:
        """Return whether a later release has written what this one cannot read."""
        return self._read_format() > FORMAT

    def _read_format(self) -> int:
        path = self.path / "format"
        if not path.exists():
            write_durably(path, b"%d\n" % FORMAT)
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

    # The last position ------------------------------------------------------------------------------------------------

    def _open_last_position(self) -> mmap.mmap:
        file = os.open(self.path / "position", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            if os.fstat(file).st_size < _POSITION.size:
                # Write real bytes: filling a sparse file through mmap would crash the process on a full disk.
                os.write(file, _POSITION.pack(0))
            return mmap.mmap(file, _POSITION.size)
        finally:
            os.close(file)

    @property
    def last_position(self) -> int:
        """The log's last record that this node has written, as far as it is known.

        It outlives the node, and after a power failure it may be an older one. A log that ends before it has lost
        records.
        """
        return int(_POSITION.unpack_from(self._last_position)[0])

    @last_position.setter
    def last_position(self, position: int) -> None:
        _POSITION.pack_into(self._last_position, 0, position)
