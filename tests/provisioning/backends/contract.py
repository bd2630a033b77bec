"""Test helpers shared by all backends."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from uuid import UUID

from common.errors import Temporary
from provisioning.backends.base import ClusterBackend
from provisioning.domain.spec import DesiredCluster, ObservedCluster
from provisioning.errors import Fenced
from provisioning.executor import execute
from provisioning.planner import next_action
from tests.polling import back_off

# For conditions that take a few seconds in an idle region.
TIMEOUT_SECONDS = 180.0


def with_retries[**P, T](call: Callable[P, T], *arguments: P.args, **named: P.kwargs) -> T:
    """Call a backend and retry on `Temporary`, as the reconciler does."""
    started = time.monotonic()
    while True:
        try:
            return call(*arguments, **named)
        except Temporary as error:
            if isinstance(error, Fenced) or time.monotonic() > started + TIMEOUT_SECONDS:
                raise
        back_off(started, 0.1)


def await_observed(
    backend: ClusterBackend, desired: DesiredCluster, predicate: Callable[[ObservedCluster], bool]
) -> ObservedCluster:
    """Observe until the predicate holds, and return that observed state."""

    def check() -> ObservedCluster:
        observed = backend.observe(desired)
        if not predicate(observed):
            raise Temporary(f"still {observed}")
        return observed

    return with_retries(check)


def converge(
    backend: ClusterBackend,
    desired: DesiredCluster,
    next_token: Callable[[], int],
    predicate: Callable[[ObservedCluster], bool] | None = None,
) -> ObservedCluster:
    """Execute the planner's actions until the predicate holds or, by default, until no action is left."""

    def step(observed: ObservedCluster) -> bool:
        action = next_action(desired, observed)
        if predicate(observed) if predicate else action is None:
            return True
        if action is not None:
            execute(action, backend, desired, fencing_token=next_token())
        return False

    return await_observed(backend, desired, step)


def is_healthy(desired: DesiredCluster) -> Callable[[ObservedCluster], bool]:
    """Return a predicate: every desired node is healthy and every partition has a leader."""
    return lambda observed: observed.available and all(observed.node(node).healthy for node in desired.node_ids)


@contextmanager
def follow(
    backend: ClusterBackend, cluster_id: UUID | None = None, when_quiet: Callable[[], object] = lambda: None
) -> Iterator[Iterator[UUID]]:
    """Yield a backend's change stream. It closes after the block and fails on timeout.

    `when_quiet` is called once, when the whole region is being watched and this cluster has no pending changes. Any
    later change of the cluster is therefore caused by that call.
    """
    deadline = time.monotonic() + TIMEOUT_SECONDS
    reported: list[UUID] = []
    was_synced = is_quiet = False

    def report_age(age_seconds: float) -> None:
        """Handle the report that arrives every few seconds, even from an idle region."""
        nonlocal was_synced, is_quiet
        is_synced = age_seconds < math.inf
        assert time.monotonic() < deadline, "timed out waiting for a change"
        if was_synced and is_synced and not is_quiet and cluster_id not in reported:
            is_quiet = True
            when_quiet()
        was_synced = is_synced
        reported.clear()

    def recorded() -> Iterator[UUID]:
        for changed in changes:
            reported.append(changed)
            yield changed

    changes = backend.changes(report_age)
    yield recorded()
    if isinstance(changes, Generator):
        changes.close()


def await_change(changes: Iterator[UUID], cluster_id: UUID, predicate: Callable[[], bool]) -> float:
    """Wait for a change of this cluster after which the predicate holds. Return its monotonic arrival time."""
    for changed in changes:
        reported_at = time.monotonic()
        if changed == cluster_id and predicate():
            return reported_at
    raise AssertionError("the change stream ended")
