"""Limit how often a cluster's drift is repaired. Without a limit, two writers could overwrite each other forever."""

from __future__ import annotations

import threading
import time
from collections import OrderedDict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from uuid import UUID

from provisioning.errors import RepairLimitReached

# A person does not edit an object eight times in ten minutes. That many repairs point to automation and are reported.
MAX_REPAIRS = 8
WINDOW_SECONDS = 600.0
# Shorter than the window, so that the cluster's other problems are still noticed.
RETRY_SECONDS = 60.0


@dataclass(slots=True)
class RepairLimit:
    """Tracks this process's recent repairs per cluster. Thread-safe."""

    clock: Callable[[], float] = time.monotonic
    # Ordered by each cluster's latest repair.
    _times: OrderedDict[UUID, deque[float]] = field(default_factory=OrderedDict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def run(self, cluster_id: UUID, repair: Callable[[], None]) -> None:
        """Call `repair`, and count it unless it raises. A refused repair has overwritten nobody's change.

        Raises:
            RepairLimitReached: the limit is reached, so `repair` was not called.
        """
        with self._lock:
            now = self.clock()
            self._forget_idle_clusters(now)
            times = self._times.get(cluster_id, deque())
            if len(times) >= MAX_REPAIRS and now - times[0] <= WINDOW_SECONDS:
                raise RepairLimitReached(
                    "Something in the region keeps changing this cluster's objects, so repairs are skipped for a "
                    "while. Find out what is changing them.",
                    retry_after_seconds=min(RETRY_SECONDS, WINDOW_SECONDS - (now - times[0])),
                )
        repair()
        with self._lock:
            self._times.setdefault(cluster_id, deque(maxlen=MAX_REPAIRS)).append(self.clock())
            self._times.move_to_end(cluster_id)

    def _forget_idle_clusters(self, now: float) -> None:
        """Drop the clusters without a repair in the window. This covers those that another process has deleted."""
        while self._times and now - next(iter(self._times.values()))[-1] > WINDOW_SECONDS:
            self._times.popitem(last=False)
