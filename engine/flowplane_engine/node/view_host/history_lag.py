"""Measures how many seconds a view is behind the logs. `node.partitions.view_lag` measures that in bytes."""

from __future__ import annotations

import time
from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.protocol.messages import Stored

# A view that has stored nothing for this long gains nothing from slower starts.
STUCK_SECONDS: Final = 5.0
_MIN_SPACING_SECONDS: Final = 0.05
# The marks get sparser as the lag grows, so that a view which never returns costs little memory.
_PRECISION: Final = 0.01
# The lag of a view that keeps up counts as this at most, which paces nothing.
_USUAL_SECONDS: Final = 0.5


class HistoryLag:
    """The age of the oldest record that this node's view has not stored."""

    def __init__(self, read_ends: Callable[[], int]) -> None:
        """`read_ends` returns the sum of the logs' last positions.

        The view reads one log after the other, so only the sum shows its progress evenly.
        """
        self._read_ends = read_ends
        self._marks: deque[tuple[float, int]] = deque()
        self._position = 0
        self._is_following = False
        self._advanced_at = 0.0
        self._told_ends = 0
        self._keeps_up = False

    def follow(self, stored: Stored, told_ends: int = 0) -> None:
        """Take a report of the view, or an empty one when its process has ended.

        `told_ends` is the sum of the positions that the node has sent with its question.
        """
        self._is_following = stored.state in ("current", "behind")
        if stored.positions and sum(stored.positions.values()) != self._position:
            self._position = sum(stored.positions.values())
            self._advanced_at = time.monotonic()
        self._keeps_up = 0 < self._told_ends <= self._position
        self._told_ends = told_ends

    def measure(self) -> float:
        """Return the lag in seconds. A record's age counts from the first call after it was written."""
        now = time.monotonic()
        marks = self._marks
        ends = self._read_ends()
        if self._position >= ends:
            marks.clear()
            return 0.0
        while marks and self._position >= marks[0][1]:
            marks.popleft()
        if not marks or now - marks[-1][0] > max(_MIN_SPACING_SECONDS, _PRECISION * (now - marks[0][0])):
            marks.append((now, ends))
        return max(now - marks[0][0], _MIN_SPACING_SECONDS)

    def measure_curable(self) -> float:
        """Return the lag, or 0 if slower starts would not help: the view is down, stuck, paused or rebuilding."""
        seconds = self.measure()
        is_stuck = min(seconds, time.monotonic() - self._advanced_at) > STUCK_SECONDS
        if is_stuck or not self._is_following:
            return 0.0
        if self._keeps_up:
            # It has all that it knew of. The node itself was too busy to tell it more, or to hear of its progress.
            return min(seconds, _USUAL_SECONDS)
        return seconds
