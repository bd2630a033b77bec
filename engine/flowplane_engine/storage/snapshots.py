"""Snapshots: the whole state as of one log record, which allows truncating the log before it."""

from __future__ import annotations

import errno
import hashlib
import logging
import mmap
import os
import resource
import shutil
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from io import BytesIO
from pathlib import Path
from typing import Any, BinaryIO, Final

from flowplane_engine.core.tables.snapshot_rows import Tables, write_tables
from flowplane_engine.storage.disk import FULL_BYTES
from flowplane_engine.storage.layout import FORMAT
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.file_errors import is_file_lost, list_folder
from flowplane_engine.support.files import rename_durably

logger = logging.getLogger(__name__)

# The second snapshot is a fallback in case the first is damaged.
KEPT: Final = 2
# The folder of `storage.paging`.
PAGES: Final = "pages"

# What the file is, its format and its position. The state follows, and then the SHA-256 of both. Later formats keep
# this frame, so that a damaged file can be told from a newer one.
_HEADER = struct.Struct("<8sIQ")
_CHECKSUM_BYTES: Final = 32
_READ_BYTES: Final = 256 * 1024
_MAGIC: Final = b"fpsnap\r\n"


class SnapshotDamaged(Exception):
    """A file is not the snapshot that it should be."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state after the record at `position`, mapped from its file."""

    position: int
    state: memoryview


class _Measure(BytesIO):
    """A file that only knows its position."""

    def write(self, content: Any) -> int:
        self.seek(len(content), os.SEEK_CUR)
        return len(content)


class SnapshotFolder:
    """The snapshots of one partition, a file each, named by their positions."""

    def __init__(self, path: Path, find_format: Callable[[], int] = lambda: 1) -> None:
        """Use this folder; it is created with the first snapshot. `find_format` gives the format of the node's data."""
        self.find_format = find_format
        self.path = path
        self._damaged: list[int] = []
        self._listed: list[int] = []
        for left in path.glob("*.new"):
            left.unlink()

    @property
    def positions(self) -> list[int]:
        """The positions of all snapshots, the newest first. While the folder cannot be read, the last known ones."""
        with suppress(OSError):
            self.read_positions()
        return self._listed

    def read_positions(self) -> list[int]:
        """Like `positions`, but raise `OSError` while the folder cannot be read."""
        self._listed = sorted(list_snapshots(self.path), reverse=True)
        return self._listed

    @property
    def covered_position(self) -> int:
        """The position up to which the log is not needed, even if the newest snapshot gets damaged."""
        positions = self.positions
        return positions[KEPT - 1] if len(positions) >= KEPT else 0

    def load_newest(self) -> Snapshot | None:
        """Return the newest intact snapshot, or None.

        Raises:
            CannotRun: a later release wrote it.
            OSError, MemoryError: it cannot be read now, and may be intact.
        """
        self._damaged = []
        for position in self.read_positions():
            try:
                return read_snapshot(self._file(position), position)
            except (OSError, SnapshotDamaged) as error:
                if getattr(error, "errno", None) == errno.ENOMEM:
                    raise MemoryError from None
                if isinstance(error, OSError) and not is_file_lost(error):
                    raise
                logger.error("snapshot_damaged position=%d reason=%s", position, error)
                self._damaged.append(position)
        return None

    def set_damaged_aside(self) -> None:
        """Stop counting the snapshots that `load_newest` could not read. Their files stay for an operator."""
        for position in self._damaged:
            file = self._file(position)
            file.rename(file.with_suffix(".damaged"))
        self._damaged = []

    def write(self, position: int, list_tables: Callable[[], Tables]) -> None:
        """Write a snapshot file. It is not used until `publish` renames it."""
        with self._creating(position) as file:
            # A snapshot is smaller than the memory and pages that it comes from, so it rarely has to be measured.
            paged = sum(it.stat().st_size for it in self.path.glob(f"{PAGES}/pages.db*"))
            if not self._has_space(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 + paged):
                write_tables(list_tables(), measure := _Measure())
                self._require_space(measure.tell())
            write_snapshot(file, self.find_format(), position, list_tables())

    def publish(self, position: int) -> None:
        """Publish a written snapshot, and delete all but the newest two."""
        rename_durably(self._new_file(position), self._file(position))
        for superfluous in self.read_positions()[KEPT:]:
            self._file(superfluous).unlink()

    def save(self, position: int, list_tables: Callable[[], Tables]) -> None:
        """Write and publish a snapshot."""
        self.write(position, list_tables)
        self.publish(position)

    @contextmanager
    def receive(self, position: int) -> Iterator[Callable[[bytes], None]]:
        """Lend a function that takes another node's file in pieces, and then publish it. Raises as `read_snapshot`."""

        def add(piece: bytes) -> None:
            self._require_space(len(piece))
            file.write(piece)

        try:
            with self._creating(position) as file:
                yield add
            read_snapshot(self._new_file(position), position)
            self.publish(position)
        finally:
            self.discard(position)

    def is_begun(self, position: int) -> bool:
        """Return whether `write` has created its file."""
        return self._new_file(position).exists()

    def discard(self, position: int) -> None:
        """Delete an unpublished snapshot."""
        self._new_file(position).unlink(missing_ok=True)

    def link(self, position: int, target: Path) -> None:
        """Hard-link a snapshot, so that it survives when newer ones replace it."""
        target.hardlink_to(self._file(position))

    def read_piece(self, position: int, offset: int, size: int) -> bytes:
        """Return a piece of a snapshot's file, for `receive` on another node."""
        with self._file(position).open("rb") as file:
            return os.pread(file.fileno(), size, offset)

    def size(self, position: int) -> int:
        """Return the bytes that a snapshot takes."""
        return self._file(position).stat().st_size

    @contextmanager
    def _creating(self, position: int) -> Iterator[BinaryIO]:
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        try:
            with self._new_file(position).open("w+b") as file:
                yield file
                file.flush()
                os.fsync(file.fileno())
        except OSError:
            self.discard(position)
            raise

    def _has_space(self, size: int) -> bool:
        return shutil.disk_usage(self.path).free >= size + FULL_BYTES

    def _require_space(self, size: int) -> None:
        if not self._has_space(size):
            # An attempt would use up the space that the log needs.
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def _file(self, position: int) -> Path:
        return self.path / f"{position:020}.snapshot"

    def _new_file(self, position: int) -> Path:
        return self.path / f"{position:020}.new"


def list_snapshots(folder: Path) -> dict[int, Path]:
    """Return the snapshot files in a folder, by their positions. Raises `OSError`."""
    return {
        int(file.stem): file for file in list_folder(folder) if file.suffix == ".snapshot" and file.stem.isdecimal()
    }


def write_snapshot(file: BinaryIO, data_format: int, position: int, tables: Tables) -> None:
    """Fill an empty file, which must be able to seek and read."""
    file.write(_HEADER.pack(_MAGIC, data_format, position))
    write_tables(tables, file)
    file.write(_checksum(file, file.tell()))


def read_snapshot(path: Path, position: int) -> Snapshot:
    """Check the snapshot of a position, and map it.

    Raises:
        SnapshotDamaged: it is something else.
        CannotRun: a later release wrote it.
    """
    with path.open("rb") as file:
        size = os.fstat(file.fileno()).st_size - _CHECKSUM_BYTES
        if size < _HEADER.size or _checksum(file, size) != file.read():
            raise SnapshotDamaged("checksum differs")
        content = memoryview(mmap.mmap(file.fileno(), size, access=mmap.ACCESS_READ))
    magic, written_format, found_position = _HEADER.unpack_from(content)
    if magic != _MAGIC or found_position != position:
        raise SnapshotDamaged("no snapshot of this position")
    if written_format > FORMAT:
        raise CannotRun(Problem.NEWER_FORMAT, f"A later release of the engine wrote {path}.")
    return Snapshot(position, content[_HEADER.size :])


def _checksum(file: BinaryIO, size: int) -> bytes:
    """Read the start of a file, and return its SHA-256."""
    file.seek(0)
    checksum = hashlib.sha256()
    for offset in range(0, size, _READ_BYTES):
        checksum.update(file.read(min(_READ_BYTES, size - offset)))
    return checksum.digest()
