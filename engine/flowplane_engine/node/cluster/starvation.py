"""Measures how much slower this node runs because it waits for a CPU, so that the other nodes can allow for that.

On an overloaded machine, even the thread of `keepalive` can be silent for seconds, because it needs the interpreter's
lock from a thread that is not running. So the node asks for more time in advance.
"""

from __future__ import annotations

import time
from typing import Final

from flowplane_engine.support.durations import read_cpu_wait_seconds

# Up to this many seconds of waiting for each second of work, the usual patience is enough.
_HARMLESS_RATIO: Final = 8
# A dead node is still replaced before the calls that wait for a leader give up.
_MAX_EXTRA_TICKS: Final = 20
# The weight that the past keeps at each measurement.
_DECAY: Final = 0.9


class Starvation:
    """Use it in the main thread only."""

    def __init__(self) -> None:
        self.extra_ticks = 0
        self._totals = time.thread_time(), read_cpu_wait_seconds()
        self._used_seconds = 0.0
        self._waited_seconds = 0.0

    def measure(self) -> None:
        """Update `extra_ticks`. Call this once a tick."""
        used_before, waited_before = self._totals
        used, waited = self._totals = time.thread_time(), read_cpu_wait_seconds()
        self._used_seconds = _DECAY * self._used_seconds + used - used_before
        self._waited_seconds = _DECAY * self._waited_seconds + waited - waited_before
        ratio = self._waited_seconds / self._used_seconds if self._used_seconds else 0
        self.extra_ticks = min(max(int(ratio) - _HARMLESS_RATIO, 0), _MAX_EXTRA_TICKS)
