"""What tests of several backends have in common."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from typing import ParamSpec, TypeVar
from uuid import UUID

from common.errors import Temporary
from provisioning.backends.base import ClusterBackend
from provisioning.errors import Fenced
from provisioning.executor import execute
from provisioning.planner import plan
from provisioning.spec import DesiredCluster, ObservedCluster

# What a region with nothing else to do shows within seconds.
PATIENCE_SECONDS = 180.0

P = ParamSpec("P")
T = TypeVar("T")


def persist(call: Callable[P, T], *arguments: P.args, **named: P.kwargs) -> T:
    """Make a call of a backend, again while it is `Temporary`, as the loop does."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return call(*arguments, **named)
        except Temporary as error:
            if isinstance(error, Fenced) or time.monotonic() > deadline:
                raise
        time.sleep(0.1)


def await_sight(
    backend: ClusterBackend, desired: DesiredCluster, is_so: Callable[[ObservedCluster], bool]
) -> ObservedCluster:
    """Observe until it is so, and return that sight."""

    def look() -> ObservedCluster:
        sight = backend.observe(desired)
        if not is_so(sight):
            raise Temporary(f"still {sight}")
        return sight

    return persist(look)


def converge(
    backend: ClusterBackend,
    desired: DesiredCluster,
    next_epoch: Callable[[], int],
    is_so: Callable[[ObservedCluster], bool] | None = None,
) -> ObservedCluster:
    """Do what the planner says until it is so; by default, until nothing is left to do."""

    def step(observed: ObservedCluster) -> bool:
        action = plan(desired, observed)
        if is_so(observed) if is_so else action is None:
            return True
        if action is not None:
            execute(action, backend, desired, epoch=next_epoch())
        return False

    return await_sight(backend, desired, step)


def is_well(desired: DesiredCluster) -> Callable[[ObservedCluster], bool]:
    """Whether every wished broker is healthy, and every partition led."""
    return lambda sight: sight.available and all(sight.broker(node).healthy for node in desired.nodes)


@contextmanager
def follow(
    backend: ClusterBackend, cluster_id: UUID | None = None, when_quiet: Callable[[], object] = lambda: None
) -> Iterator[Iterator[UUID]]:
    """A backend's changes, ended with the block, and by failure when our patience ends.

    `when_quiet` is called once, as soon as all of the region is heard and nothing is left to tell of this cluster:
    what is told of it after that is the call's doing.
    """
    deadline = time.monotonic() + PATIENCE_SECONDS
    told: list[UUID] = []
    was_heard = is_quiet = False

    def hears(age_seconds: float) -> None:
        """Called every few seconds, however silent the region is."""
        nonlocal was_heard, is_quiet
        is_heard = age_seconds < math.inf
        assert time.monotonic() < deadline, "what was waited for is not told"
        if was_heard and is_heard and not is_quiet and cluster_id not in told:
            is_quiet = True
            when_quiet()
        was_heard = is_heard
        told.clear()

    def noted() -> Iterator[UUID]:
        for changed in changes:
            told.append(changed)
            yield changed

    changes = backend.changes(hears)
    yield noted()
    if isinstance(changes, Generator):
        changes.close()


def await_change(changes: Iterator[UUID], cluster_id: UUID, is_so: Callable[[], bool]) -> float:
    """Follow the changes until one of this cluster comes with which it is so; when it came, by the monotonic clock."""
    for changed in changes:
        told_at = time.monotonic()
        if changed == cluster_id and is_so():
            return told_at
    raise AssertionError("the changes have ended")
