"""Limit how often a cluster's drift is repaired. Without a limit, two writers could overwrite each other forever."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from uuid import UUID

from common.errors import Temporary

# A person does not edit an object eight times in ten minutes. That many repairs point to automation and are reported.
MAX_REPAIRS = 8
WINDOW_SECONDS = 600.0
# Shorter than the window, so that the cluster's other problems are still noticed.
RETRY_SECONDS = 60.0


@dataclass(slots=True)
class RepairLimit:
    """Tracks this process's recent repairs per cluster."""

    clock: Callable[[], float] = time.monotonic
    _times: dict[UUID, deque[float]] = field(default_factory=dict)

    def record_repair(self, cluster_id: UUID) -> None:
        """Count a repair that is about to start.

        Raises:
            Temporary: the limit is reached. The caller must not repair.
        """
        now = self.clock()
        times = self._times.setdefault(cluster_id, deque())
        while times and now - times[0] > WINDOW_SECONDS:
            times.popleft()
        if len(times) >= MAX_REPAIRS:
            raise Temporary(
                "Something in the region keeps changing this cluster's objects, so repairs are skipped for a while. "
                "Find out what is changing them.",
                retry_after_seconds=min(RETRY_SECONDS, WINDOW_SECONDS - (now - times[0])),
            )
        times.append(now)
