"""Counts the slots that requests hold, and gives free ones to the waiting organizations in rotation."""

from __future__ import annotations

import threading
from collections import Counter
from concurrent.futures import Future
from dataclasses import dataclass, field

from common.pools.sizes import MAX_QUEUED_PER_ORGANIZATION, SlotLimit


@dataclass(eq=False)
class SlotHolder:
    """A request, and the limits that it counts against. `organization` is "" while that is not known."""

    organization: str = ""
    held: frozenset[SlotLimit] = frozenset()


@dataclass(eq=False)
class _Waiter:
    holder: SlotHolder
    wanted: frozenset[SlotLimit]
    is_granted: Future[bool] = field(default_factory=Future)


class SlotScheduler:
    """A request gets all the slots that it wants or none, so no two requests can wait for each other for long."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._used: Counter[SlotLimit] = Counter()
        # The organization that was served longest ago comes first.
        self._queues: dict[str, list[_Waiter]] = {}

    def exchange(self, holder: SlotHolder, wanted: frozenset[SlotLimit]) -> bool:
        """Replace the holder's slots if the wanted ones are free, and return whether they were."""
        with self._lock:
            if not self._fits(holder, wanted):
                return False
            self._assign(holder, wanted)
            self._serve_queues()
            return True

    def enqueue(self, holder: SlotHolder, wanted: frozenset[SlotLimit], *, is_bounded: bool = True) -> Future[bool]:
        """Replace the holder's slots once the wanted ones are free. The result is False if the queue is full."""
        waiter = _Waiter(holder, wanted)
        with self._lock:
            queue = self._queues.setdefault(holder.organization, [])
            if is_bounded and len(queue) >= MAX_QUEUED_PER_ORGANIZATION and not self._fits(holder, wanted):
                waiter.is_granted.set_result(False)
            else:
                # A request that waits with a slot occupies a thread, so it goes first.
                queue.insert(0 if holder.held else len(queue), waiter)
                self._serve_queues()
        return waiter.is_granted

    def dequeue(self, holder: SlotHolder) -> None:
        """End the holder's wait, if it still waits."""
        with self._lock:
            queue = self._queues.get(holder.organization, [])
            queue[:] = [waiter for waiter in queue if waiter.holder is not holder]
            if not queue:
                self._queues.pop(holder.organization, None)

    def count_others(self, holder: SlotHolder, limit: SlotLimit) -> int:
        """Return how many other requests count against a limit."""
        return self._used[limit] - (limit in holder.held)

    def _fits(self, holder: SlotHolder, wanted: frozenset[SlotLimit]) -> bool:
        for limit in wanted - holder.held:
            free = limit.size - self._used[limit]
            if free <= 0:
                return False
            if free <= limit.reserved and self.count_others(holder, limit.pool.share_of(holder.organization)):
                return False
        return True

    def _assign(self, holder: SlotHolder, wanted: frozenset[SlotLimit]) -> None:
        self._used.update(wanted)
        # This form of subtraction also forgets the limits that nobody uses any more.
        self._used -= Counter(holder.held)
        holder.held = wanted

    def _serve_queues(self) -> None:
        while waiter := self._find_next():
            queue = self._queues.pop(waiter.holder.organization)
            queue.remove(waiter)
            if queue:
                self._queues[waiter.holder.organization] = queue
            self._assign(waiter.holder, waiter.wanted)
            waiter.is_granted.set_result(True)

    def _find_next(self) -> _Waiter | None:
        for queue in self._queues.values():
            # Most of a long queue wants the same slots.
            unavailable = set()
            for waiter in queue:
                if waiter.wanted not in unavailable and self._fits(waiter.holder, waiter.wanted):
                    return waiter
                if not waiter.holder.held:
                    unavailable.add(waiter.wanted)
        return None
