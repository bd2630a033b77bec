"""Moves one request from pool to pool.

A request that finds its share full must not wait in its thread, or a burst would take every thread and database
connection. So it is deferred: its transaction rolls back, it waits without a thread, and it runs again with the slot.
"""

from __future__ import annotations

from concurrent.futures import wait
from dataclasses import dataclass, field

from common.circuit_breaker import CircuitBreaker
from common.pools.errors import NoSlot, NotResponding, ShareUsedUp
from common.pools.scheduler import SlotHolder, SlotScheduler
from common.pools.sizes import AUTHENTICATED, DOWNLOADS, WAITING_POOLS, Pool, SlotLimit

# A request that cannot run again waits in its thread, but only briefly.
THREAD_WAIT_SECONDS = 3.0


class RequestDeferred(BaseException):
    """Ends a run of a request that has to wait. It is no `Exception`, so that no error handler catches it."""

    def __init__(self, pool: Pool, wanted: frozenset[SlotLimit]) -> None:
        super().__init__(pool.name)
        self.pool = pool
        self.wanted = wanted


@dataclass(eq=False, kw_only=True)
class PooledRequest(SlotHolder):
    """A request of the web process, across all its runs.

    Attributes:
        can_repeat: a rollback would undo everything that this run has done.
        is_admitted: the caller has been authenticated.
        deferred_by: a pool defers a request at most once, so that every request ends.
        refused_by: the pools for which the request has waited in vain.
    """

    scheduler: SlotScheduler
    breaker: CircuitBreaker
    can_repeat: bool = False
    is_admitted: bool = False
    deferred_by: set[Pool] = field(default_factory=set)
    refused_by: set[Pool] = field(default_factory=set)

    @property
    def is_download(self) -> bool:
        """Whether the request has a download's slot."""
        return DOWNLOADS.total in self.held

    def admit(self) -> None:
        """Count the request against its organization's share of the general pool."""
        self.is_admitted = True
        if not any(limit.pool in WAITING_POOLS for limit in self.held):
            kept = frozenset(limit for limit in self.held if limit.pool is not AUTHENTICATED)
            self._take(AUTHENTICATED, kept | AUTHENTICATED.limits_for(self.organization))

    def enter(self, pool: Pool, target: str, region: str, *, may_wait: bool) -> None:
        """Leave the general pool, and keep a slot of this one until the request ends."""
        if self.is_download:
            # Its slot covers its calls, and a refusal would cut the file off.
            return
        wanted = pool.limits_for(self.organization, target, region)
        if pool is not DOWNLOADS:
            wanted |= {limit for limit in self.held if limit.pool in WAITING_POOLS and limit.pool is not pool}
        if not self.breaker.is_failing(target):
            self._take(pool, wanted, may_wait=may_wait)
        elif self.breaker.seconds_open(target) or not self.scheduler.exchange(
            self, wanted | pool.limits_for_retry(target)
        ):
            raise NotResponding("A server that this request needs is not responding. Try again in a few seconds.")

    def release(self) -> None:
        """Give all slots back."""
        self.scheduler.exchange(self, frozenset())

    def _take(self, pool: Pool, wanted: frozenset[SlotLimit], *, may_wait: bool = True) -> None:
        if wanted == self.held or self.scheduler.exchange(self, wanted):
            return
        if not may_wait or pool in self.refused_by:
            raise self._explain_refusal(pool)
        if pool.total in self.held:
            # The request goes on to another target, and others may be waiting for the previous one.
            self.scheduler.exchange(self, self.held & wanted)
        elif self.can_repeat and pool not in self.deferred_by:
            self.deferred_by.add(pool)
            raise RequestDeferred(pool, wanted)
        wait([self.scheduler.enqueue(self, wanted)], THREAD_WAIT_SECONDS)
        self.scheduler.dequeue(self)
        if self.held != wanted:
            raise self._explain_refusal(pool)

    def _explain_refusal(self, pool: Pool) -> NoSlot:
        if self.scheduler.count_others(self, pool.share_of(self.organization)):
            return ShareUsedUp(f"Your organization has too many {pool.name} in progress. Try again when one has ended.")
        return NoSlot(f"Flowplane has too many {pool.name} in progress. Try again, and tell an operator if this lasts.")
