"""Estimates for how many idempotency keys a node's disk has room."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node

# A key's record is in the page file and in up to three snapshots. The log grows to the size of two snapshots.
DISK_BYTES_OF_A_KEY: Final = 270


class KeyRoom(NamedTuple):
    """How many keys a cell holds, and how many more fit before this node rejects new work."""

    used: int
    left: int

    @property
    def is_short(self) -> bool:
        """Whether two thirds are used. The warning comes so early because snapshots take their space in steps."""
        return self.used > 2 * self.left


def measure_key_room(node: Node) -> KeyRoom:
    """Measure this node."""
    now = node.clock.read_ms()
    used = sum(state.start_keys.count(now) for state in node.list_states())
    return KeyRoom(used, max(node.capacity.disk.spare_bytes, 0) // DISK_BYTES_OF_A_KEY)
