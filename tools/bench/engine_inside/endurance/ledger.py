"""What the cluster has acknowledged to the clients, and what has become of it."""

from __future__ import annotations

from collections import OrderedDict

# Several minutes of completions, which is longer than a fault and a job's timeout together.
_REMEMBERED_COMPLETIONS = 500_000
# A node's time is the median of the nodes' clocks, which it knows only roughly.
_CLOCK_TOLERANCE_SECONDS = 2


class Ledger:
    """Follows each order by its number.

    Attributes:
        acknowledged: how many starts the cluster has acknowledged.
        finished: how many orders have reached their last job.
        unfinished: the orders that must still reach it, because their start was acknowledged or is in progress.
        forgotten_completions: how many jobs were activated again after their completion had been acknowledged.
    """

    def __init__(self) -> None:
        self.acknowledged = 0
        self.finished = 0
        self.unfinished: set[int] = set()
        self.forgotten_completions = 0
        self._last_number = 0
        self._completed_at: OrderedDict[int, float] = OrderedDict()

    def open_order(self) -> int:
        """Return the number of a new order."""
        self._last_number += 1
        self.unfinished.add(self._last_number)
        return self._last_number

    def record_start(self, number: int, *, is_acknowledged: bool) -> None:
        """Note the answer to a start. An order whose start has failed may exist, but does not have to."""
        if is_acknowledged:
            self.acknowledged += 1
        else:
            self.unfinished.discard(number)

    def record_last_job(self, number: int) -> None:
        """Note that an order has got its message, has passed its timer, and has reached its last job."""
        if number in self.unfinished:
            self.unfinished.remove(number)
            self.finished += 1

    def record_completion(self, job_key: int, acknowledged_at: float) -> None:
        """Note that the cluster has acknowledged a job's completion."""
        self._completed_at[job_key] = acknowledged_at
        if len(self._completed_at) > _REMEMBERED_COMPLETIONS:
            self._completed_at.popitem(last=False)

    def record_activation(self, job_key: int, activated_at: float) -> None:
        """Note that a worker has got a job. An activation may arrive late, so the cluster's own time for it counts."""
        completed_at = self._completed_at.get(job_key)
        if completed_at is not None and activated_at > completed_at + _CLOCK_TOLERANCE_SECONDS:
            self.forgotten_completions += 1

    def count_losses(self) -> int:
        """Return how many acknowledged commands had no effect. Ask only after the orders have had time to finish."""
        return len(self.unfinished) + self.forgotten_completions
