"""Counts durations as Prometheus does, and reads how long this thread has waited for a CPU."""

from __future__ import annotations

import time
from bisect import bisect_left
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

BOUNDS: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, float("inf"))
CPU_PRECISION_SECONDS: Final = 0.001


class Durations:
    """A histogram. `counts` has the number of durations up to each of `BOUNDS`, and above the bound before."""

    def __init__(self) -> None:
        self.counts = [0] * len(BOUNDS)
        self.seconds = 0.0

    def add(self, seconds: float) -> None:
        """Count one duration."""
        self.counts[bisect_left(BOUNDS, seconds)] += 1
        self.seconds += seconds


@dataclass(slots=True)
class IdleReading:
    """The last value of `read_idle_clock`, which the stopwatches of one thread share."""

    seconds: float = 0.0
    read_at: float = float("-inf")


class Stopwatch:
    """Measures this thread's CPU time to within a millisecond.

    Reading the CPU clock is a system call, which is too slow for every command. So shorter work counts by the clock.
    """

    def __init__(self, reading: IdleReading) -> None:
        self.started_at = 0.0
        self._idle_seconds = 0.0
        self._reading = reading

    def start(self) -> None:
        """Begin a measurement."""
        self.started_at = time.monotonic()
        reading = self._reading
        if self.started_at - reading.read_at > CPU_PRECISION_SECONDS:
            reading.read_at = self.started_at
            reading.seconds = read_idle_clock()
        self._idle_seconds = reading.seconds

    def read_cpu_seconds(self) -> float:
        """Return the CPU time since `start`."""
        passed = time.monotonic() - self.started_at
        if passed < CPU_PRECISION_SECONDS:
            return passed
        return max(passed - (read_idle_clock() - self._idle_seconds), 0.0)


def read_idle_clock() -> float:
    """Return the seconds of a clock that stands still while this thread runs."""
    return time.monotonic() - time.thread_time()


def read_cpu_wait_seconds() -> float:
    """Return how long this thread has been ready to run without a CPU, or 0 if the kernel does not tell."""
    with suppress(OSError, ValueError, IndexError):
        return int(Path("/proc/thread-self/schedstat").read_bytes().split()[1]) / 1e9
    return 0.0
