"""What a node tells the core about the other cells, of whose partitions it has no replicas."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from collections.abc import Mapping

FULL_OUTBOXES: Final = "Too much work waits for a cell that is down or behind. Try again when it has caught up."


class RemotePartitions(NamedTuple):
    """What the partitions of other cells have reported.

    Attributes:
        has_signals: one of them is delivering a signal in portions.
        stopped_subscriptions: the keys of message subscriptions whose trees are stopped, and must not grow.
        signal_starts: how many processes a signal of each name starts.
    """

    has_signals: bool
    stopped_subscriptions: frozenset[int]
    signal_starts: Mapping[str, int]


_NO_REPORTS: Final = RemotePartitions(has_signals=False, stopped_subscriptions=frozenset(), signal_starts={})


@dataclass(slots=True)
class CellFacts:
    """One partition's knowledge of the other cells. Only a leader's decisions depend on it, so nodes need not agree.

    Attributes:
        lacks_subscriptions: another cell may have subscriptions that an outage has kept from this partition.
        full_outboxes: while too many requests wait for other cells, the partitions for which they wait.
        cell_size: how many partitions each cell has, or 0 without other cells.
        unavailable: the partitions of other cells that have no reachable leader, or one that cannot write.
    """

    has_other_cells: bool = False
    reported: RemotePartitions = _NO_REPORTS
    lacks_subscriptions: bool = False
    full_outboxes: frozenset[int] = frozenset()
    cell_size: int = 0
    unavailable: frozenset[int] = frozenset()

    def check_outboxes(self) -> None:
        """Raise `CommandRejected` while too many requests wait for other cells."""
        if self.full_outboxes:
            raise CommandRejected(RejectionCode.NO_ROOM, FULL_OUTBOXES)
