"""Has restore points written just before and after cells are added. The time between them cannot be restored."""

from __future__ import annotations

import math
from time import monotonic
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node

# A growth that is delayed for longer after its restore point needs another one.
_FRESH_SECONDS: Final = 2.0
# A restore point is as old as its upload took. After a slower one, the growth waits for one more.
_SLOW_SECONDS: Final = 10.0
_RETRY_SECONDS: Final = 10.0


class GrowthPoints:
    """Says when a growth needs a restore point. It has an effect only while this node leads the first partition."""

    def __init__(self, node: Node) -> None:
        self._growth = node.growth
        self._layout = node.layout
        self._archived_partitions: int | None = None
        self._asked_at = -math.inf
        self._fresh_until = -math.inf
        self._was_slow = False
        # When to try again, by the number of partitions.
        self._retry_at: dict[int, float] = {}
        node.growth.ask_archive = self._ask_for_point

    @property
    def is_under_way(self) -> bool:
        """Whether cells are still to be added, or to be archived for the first time."""
        return self._growth.recorded < self._layout.partitions or self.is_needed

    @property
    def is_needed(self) -> bool:
        """Whether the next restore point must be written even if nothing has happened."""
        return self._growth.awaits_restore_point or self._has_grown

    @property
    def is_due(self) -> bool:
        """Whether the next restore point must not wait for the interval."""
        recorded = self._growth.recorded
        is_finished = self._has_grown and recorded == self._layout.partitions
        return (self._growth.awaits_restore_point or is_finished) and monotonic() >= self._retry_at.get(recorded, 0)

    @property
    def _has_grown(self) -> bool:
        """Only the chain of a single cell continues while partitions are added."""
        recorded = self._growth.recorded
        return self._archived_partitions not in (None, recorded) and recorded > self._layout.cell_size

    def note_attempt(self, partitions: int, seconds: float, *, is_written: bool) -> None:
        """Note the end of a restore point that has begun with so many partitions, and let a waiting growth go on."""
        # A restore point that began before the growth asked for one lacks the latest commands.
        was_early = is_written and monotonic() - seconds < self._asked_at
        was_asked_for = is_written and self._growth.awaits_restore_point and not was_early
        self._was_slow = was_asked_for and seconds > _SLOW_SECONDS and not self._was_slow
        needs_another = self._was_slow or was_early
        if self.is_needed and not needs_another:
            self._retry_at[partitions] = monotonic() + _RETRY_SECONDS
        if is_written:
            self._archived_partitions = partitions
        if was_asked_for and not self._was_slow:
            self._fresh_until = monotonic() + _FRESH_SECONDS
            self._growth.awaits_restore_point = False
            self._growth.add_next()

    def _ask_for_point(self) -> bool:
        """Once the chain has ended, all further partitions follow at once, which keeps the gap short."""
        is_within_cell = self._growth.recorded % self._layout.cell_size != 0
        may_grow = is_within_cell or self._has_grown or monotonic() < self._fresh_until
        if not may_grow and not self._growth.awaits_restore_point:
            self._asked_at = monotonic()
        self._growth.awaits_restore_point = not may_grow
        return may_grow
