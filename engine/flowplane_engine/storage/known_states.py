"""The latest state of each partition that a node has heard of from other cells."""

from __future__ import annotations

import mmap
import struct
import zlib
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.partitioning import FIRST_PARTITION, MAX_PARTITIONS
from flowplane_engine.support.files import map_file

if TYPE_CHECKING:
    from flowplane_engine.storage.folder import DataFolder

_FIELDS: Final = struct.Struct("<5q")
_CHECKSUM_BYTES: Final = 4
_ENTRY_BYTES: Final = _FIELDS.size + _CHECKSUM_BYTES


class KnownState(NamedTuple):
    """A partition as its leader has reported it.

    Attributes:
        position: a record that was on disk.
        last_key, time: no higher key had been given out at that time.
        partitions: how many the cluster had.
        writer: that record's `RecordWriter`. If the leader does not know it, a negative number of its own process.
    """

    position: int = 0
    last_key: int = 0
    time: int = 0
    partitions: int = 0
    writer: int = 0


class KnownStates:
    """The states outlive the node. After a power failure they may be older ones, and a damaged one is forgotten."""

    def __init__(self, folder: DataFolder) -> None:
        self._entries = map_beside_snapshots(folder, "known-states", MAX_PARTITIONS * _ENTRY_BYTES)
        self.by_partition: dict[int, KnownState] = {}
        for partition in range(FIRST_PARTITION, MAX_PARTITIONS + 1):
            entry = self._entries[_locate(partition)]
            state = KnownState(*_FIELDS.unpack_from(entry))
            if entry == _pack(state):
                self.by_partition[partition] = state

    def find(self, partition: int) -> KnownState:
        """Return a partition's state, or an empty one."""
        return self.by_partition.get(partition, KnownState())

    def advance(self, partition: int, state: KnownState) -> None:
        """Remember a state, unless a later one is known."""
        if partition not in self.by_partition or state.position > self.find(partition).position:
            self.by_partition[partition] = state
            self._entries[_locate(partition)] = _pack(state)


def map_beside_snapshots(folder: DataFolder, name: str, size: int) -> mmap.mmap:
    """Map a file that every release moves along with its data, so that a restore begins without it."""
    snapshots = folder.snapshots_of(FIRST_PARTITION).path
    try:
        snapshots.mkdir(mode=0o700, exist_ok=True)
        return map_file(snapshots / name, size)
    except OSError:
        # A node on a full disk must still start, and wait for space.
        return mmap.mmap(-1, size)


def _locate(partition: int) -> slice:
    return slice((partition - 1) * _ENTRY_BYTES, partition * _ENTRY_BYTES)


def _pack(state: KnownState) -> bytes:
    fields = _FIELDS.pack(*state)
    return fields + zlib.crc32(fields).to_bytes(_CHECKSUM_BYTES)
