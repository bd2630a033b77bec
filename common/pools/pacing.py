"""Slows a busy organization's requests down while an organization that is not busy is being served.

The threads of a Python process share one core, so four threads of one organization would take four fifths of it.
"""

from __future__ import annotations

import math
import threading
from collections import OrderedDict
from dataclasses import dataclass

# An organization's load is the number of threads that have worked for it, on average over about this time.
AVERAGING_SECONDS = 1.0
# A client that sends one request after another stays below this, and so does a page with a few parallel requests.
BUSY_LOAD = 1.25
# An organization counts as being served for this long after its last database statement.
SERVED_SECONDS = 0.25
# This leaves a busy organization about a sixth of the core.
PAUSE_PER_CPU_SECOND = 6
MAX_PAUSE_SECONDS = 1.0
# A thread that takes longer than this for each second of CPU time waits for another system, and not for the core.
_MAX_SLOWDOWN = 20
_FORGOTTEN_AFTER_SECONDS = 10 * AVERAGING_SECONDS


@dataclass(frozen=True, slots=True)
class _Usage:
    load: float
    at: float


class CpuPacer:
    """Knows how much each organization has recently asked of this process's core."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # The organization that was served last comes last.
        self._usages: OrderedDict[str, _Usage] = OrderedDict()

    def charge(self, organization: str, *, cpu_seconds: float, since: float, now: float, weight: int = 1) -> float:
        """Record that a thread has worked for an organization, and return how many seconds it should pause.

        Args:
            weight: how many threads this one counts as.
        """
        worked_seconds = min(now - since, cpu_seconds * _MAX_SLOWDOWN)
        with self._lock:
            previous = self._usages.pop(organization, _Usage(0, now))
            load = previous.load * math.exp((previous.at - now) / AVERAGING_SECONDS)
            pause = 0.0
            if load > BUSY_LOAD and self._serves_modest_organization(now):
                # All threads of the organization share its part of the core.
                pause = min(cpu_seconds * PAUSE_PER_CPU_SECOND * load / weight, MAX_PAUSE_SECONDS)
            # Without its pauses, an organization would seem less busy as soon as it is slowed down.
            load += weight * (worked_seconds + pause) / AVERAGING_SECONDS
            self._usages[organization] = _Usage(load, now)
            while next(iter(self._usages.values())).at < now - _FORGOTTEN_AFTER_SECONDS:
                self._usages.popitem(last=False)
        return pause

    def _serves_modest_organization(self, now: float) -> bool:
        for usage in reversed(self._usages.values()):
            if usage.at < now - SERVED_SECONDS:
                break
            if usage.load <= BUSY_LOAD:
                return True
        return False
