"""Drive a self-test's cluster with the planner and the executor, as a worker would.

The cluster has no row, so no invoice, limit, alert or list of clusters can count it.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from django.conf import settings

from common.errors import Permanent, Temporary
from provisioning import executor, planner
from provisioning.backends.base import ClusterBackend
from provisioning.domain.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle, ObservedCluster, TaskState
from provisioning.models import SelfTest, Size

POLL_SECONDS = 1.0
# The cleanup has the higher token, so a test that wakes up after it can start nothing.
TEST_TOKEN = 1
CLEANUP_TOKEN = 2
_MAX_STARTS = 3


@dataclass(frozen=True, slots=True)
class Waiter:
    """Repeats a call while it raises `Temporary`. `on_wait` gets each reason, and may raise to end the wait."""

    seconds: float
    on_wait: Callable[[str], None]

    def retry[Result](self, attempt: Callable[[], Result]) -> Result:
        """Return the call's result, or raise its last error when the time is up."""
        deadline = time.monotonic() + self.seconds
        while True:
            try:
                return attempt()
            except Temporary as error:
                if time.monotonic() >= deadline:
                    raise
                self.on_wait(error.message)
            time.sleep(POLL_SECONDS)

    def at_most(self, seconds: float) -> Waiter:
        """Return a waiter for something that should work at once."""
        return replace(self, seconds=min(self.seconds, seconds))


def build_desired(test: SelfTest, size: Size, release: str) -> DesiredCluster:
    """Return the first desired state of a test's cluster."""
    return DesiredCluster(
        cluster_id=test.pk,
        spec_generation=1,
        lifecycle=Lifecycle.RUNNING,
        release=DesiredRelease(release),
        size=DesiredSize(
            nodes=size.nodes,
            cells=size.cells,
            partitions=size.partitions,
            replication_factor=size.replication_factor,
            memory_mib=size.memory_mib,
            heap_mib=size.heap_mib,
            disk_mib=size.disk_mib,
            cpu_millis=size.cpu_millis,
        ),
        audience=f"{test.pk}/1",
        host_name=f"{test.pk}.{test.region.domain}",
        manifest={"name": "self-test", "release": release},
        token_url=settings.TOKEN_URL,
    )


@dataclass(slots=True)
class DrivenCluster:
    """A cluster whose desired state exists only in this process."""

    backend: ClusterBackend
    desired: DesiredCluster
    waiter: Waiter
    _starts: int = 0

    def converge(self, **changes: Any) -> ObservedCluster:
        """Change the desired state, and act until the cluster matches it. Raises `Temporary` or `Permanent`."""
        self.desired = replace(self.desired, **changes)
        self._starts = 0
        return self.waiter.retry(self._reconcile)

    def _reconcile(self) -> ObservedCluster:
        observed = self.backend.observe(self.desired)
        if observed.backup is TaskState.FAILED:
            raise Permanent(observed.backup_detail)
        if observed.data is TaskState.FAILED:
            raise Permanent(observed.data_detail)
        # Drift has a check of its own, and must not hold up the others.
        action = planner.next_action(self.desired, replace(observed, drift=""))
        if action is None:
            return observed
        if observed.last_exit and max(self._starts, observed.failed_starts) >= _MAX_STARTS:
            raise Permanent(observed.last_exit)
        executor.execute(action, self.backend, self.desired, fencing_token=TEST_TOKEN)
        if isinstance(action, planner.StartEngine):
            self._starts += 1
        raise Temporary(observed.waits_for or observed.last_exit or "The engine has not finished this step.")
