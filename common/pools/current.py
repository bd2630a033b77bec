"""What the code that a request runs can ask of the pools."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from uuid import UUID

from common.pools.request import PooledRequest
from common.pools.sizes import AUTHENTICATED, Pool

_request: ContextVar[PooledRequest | None] = ContextVar("pooled_request", default=None)


@contextmanager
def running(request: PooledRequest) -> Iterator[None]:
    """Make this the thread's request, and release its slots afterwards."""
    token = _request.set(request)
    try:
        yield
    finally:
        _request.reset(token)
        request.release()


@contextmanager
def repeatable() -> Iterator[None]:
    """Allow the block to be deferred. The caller's transaction must roll back when the block raises."""
    if (request := _request.get()) is None:
        yield
        return
    request.can_repeat = True
    try:
        yield
    finally:
        request.can_repeat = False


def charge_to(organization_id: UUID | str) -> None:
    """Name the organization whose shares the request's further calls use."""
    if request := _request.get():
        request.organization = str(organization_id)


def admit(organization_id: UUID | str) -> None:
    """Take a slot for an authenticated caller. A user without an organization passes their own id. Raises `NoSlot`."""
    charge_to(organization_id)
    if request := _request.get():
        request.admit()


def enter(pool: Pool, *, target: str = "", region: str = "", is_read: bool = False, may_wait: bool = True) -> None:
    """Take a slot before a call to another system. Raises `NoSlot`.

    Args:
        target: the cluster or store, which has a share and a circuit breaker of its own.
        is_read: the call changes nothing. After any other call, the request is never run again.
        may_wait: False if the caller would rather do without the call.
    """
    if request := _request.get():
        request.enter(pool, target, region, may_wait=may_wait)
        if not is_read:
            request.can_repeat = False


def record_outcome(target: str, *, has_timed_out: bool) -> None:
    """Tell the target's circuit breaker how a call has ended. A quick failure holds no thread, and counts as none."""
    if request := _request.get():
        request.breaker.record(target, has_responded=not has_timed_out)


def is_repeated() -> bool:
    """Return whether an earlier run of this request got past its authentication."""
    request = _request.get()
    return request is not None and bool(request.deferred_by - {AUTHENTICATED})
