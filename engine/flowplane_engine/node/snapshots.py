"""Snapshots: the whole state as it was behind one record of the log, so that the log before it can go."""

from __future__ import annotations

import errno
import hashlib
import logging
import os
import shutil
import struct
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from flowplane_engine.node.disk import FULL_BYTES
from flowplane_engine.node.folder import FORMAT
from flowplane_engine.node.problems import CannotRun, Problem

logger = logging.getLogger(__name__)

# The second one is for the day when the first turns out to be damaged.
KEPT: Final = 2

# What the file is, its format, the position, and the length and checksum of the state that follows.
_HEADER = struct.Struct("<8sIQQ32s")
_MAGIC: Final = b"fpsnap\r\n"


class _Damaged(Exception):
    pass


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state behind the record at `position`."""

    position: int
    state: bytes


class SnapshotFolder:
    """The snapshots of one partition, a file each, named by their positions."""

    def __init__(self, path: Path) -> None:
        """Use this folder; it is made with the first snapshot."""
        self._path = path
        for left in path.glob("*.new"):
            left.unlink()

    @property
    def positions(self) -> list[int]:
        """The positions of all snapshots, the newest first."""
        return sorted((int(file.stem) for file in self._path.glob("*.snapshot")), reverse=True)

    def load_newest(self) -> Snapshot | None:
        """Return the newest snapshot that is whole, or None.

        Raises:
            CannotRun: a later release wrote it.
        """
        damaged: list[int] = []
        for position in self.positions:
            try:
                snapshot = Snapshot(position, self._read(position))
            except (OSError, _Damaged) as error:
                logger.error("snapshot_damaged position=%d reason=%s", position, error)
                damaged.append(position)
            else:
                for each in damaged:
                    # Kept for whoever looks into it, and no longer counted.
                    self._file(each).rename(self._path / f"{each:020}.damaged")
                return snapshot
        return None

    def write(self, position: int, state: bytes) -> None:
        """Write a snapshot beside the others; it counts once `publish` has given it its name."""
        self._path.mkdir(mode=0o700, exist_ok=True)
        if shutil.disk_usage(self._path).free < len(state) + FULL_BYTES:
            # To try would take the space that the log needs.
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        header = _HEADER.pack(_MAGIC, FORMAT, position, len(state), hashlib.sha256(state).digest())
        with self._new_file(position).open("wb") as file:
            file.write(header)
            file.write(state)
            file.flush()
            os.fsync(file.fileno())

    def publish(self, position: int) -> int:
        """Make a written snapshot count, and delete those beyond two. Return the position of the oldest one kept."""
        self._new_file(position).replace(self._file(position))
        folder = os.open(self._path, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
        positions = self.positions
        for superfluous in positions[KEPT:]:
            self._file(superfluous).unlink()
        return positions[:KEPT][-1]

    def discard(self, position: int) -> None:
        """Delete a written snapshot that must not count."""
        self._new_file(position).unlink(missing_ok=True)

    def size(self, position: int) -> int:
        """Return the bytes that a snapshot takes."""
        return self._file(position).stat().st_size

    def _file(self, position: int) -> Path:
        return self._path / f"{position:020}.snapshot"

    def _new_file(self, position: int) -> Path:
        return self._path / f"{position:020}.new"

    def _read(self, position: int) -> bytes:
        content = self._file(position).read_bytes()
        if len(content) < _HEADER.size:
            raise _Damaged("too short")
        magic, written_format, found_position, length, checksum = _HEADER.unpack_from(content)
        if magic != _MAGIC or found_position != position:
            raise _Damaged("no snapshot")
        if written_format > FORMAT:
            raise CannotRun(Problem.NEWER_FORMAT, f"A later release of the engine wrote {self._file(position)}.")
        state = content[_HEADER.size :]
        if len(state) != length or hashlib.sha256(state).digest() != checksum:
            raise _Damaged("checksum differs")
        return state
