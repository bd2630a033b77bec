"""Kill a worker around each call to a real region. The final state must be the same, with no duplicate objects.

Simulated pods cannot take backups, so those scenarios are omitted. tests/provisioning/test_kills.py runs all scenarios
against an in-memory region.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from provisioning import planner, services
from provisioning.domain.enums import OperationState
from provisioning.models import Operation
from provisioning.services.cluster.clusters import restart_cluster
from tests.provisioning.backends.faults.customers import SLUG, Customer, Customers, reconciliations
from tests.provisioning.backends.faults.scenarios import (
    is_timing_dependent,
    kill_points_of,
    run_with_crashes,
    run_without_crashes,
)
from tests.provisioning.kills import KillPoint, Step, deletion_after_window, from_healthy, request_resume

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1200)]


def undo_deletion(customer: Customer) -> Operation:
    cluster = customer.healthy()
    customer.request_change(services.request_deletion, cluster)
    for result in reconciliations(cluster):
        if isinstance(result.action, planner.StopEngine):
            break
    return customer.request_change(services.undo_deletion, cluster)


SCENARIOS: dict[str, Callable[[Customer], Operation]] = {
    "create": lambda customer: customer.create(),
    "suspend": from_healthy(services.suspend_cluster),
    "resume": request_resume,
    "restart": from_healthy(restart_cluster),
    "more memory": from_healthy(services.resize_cluster, size="small-plus"),
    "delete": deletion_after_window,
    "delete at once": from_healthy(services.request_deletion, purge=True),
    "undelete": undo_deletion,
}


@pytest.mark.parametrize("name", SCENARIOS)
def test_worker_crash_does_not_change_the_final_state(
    customers: Customers, name: str, request: pytest.FixtureRequest
) -> None:
    """Objects, database rows and audit events match those of a run without crashes."""
    customers.add_region(SLUG, customers.region.direct)
    steps, expected = run_without_crashes(customers, SCENARIOS[name])
    assert expected.operations[-1][1] == OperationState.SUCCEEDED
    everywhere = request.config.getoption("every_kill")
    for step, point in kill_points(steps, list(SCENARIOS).index(name), everywhere=everywhere):
        reached, final_state = run_with_crashes(customers, SCENARIOS[name], {step: point})
        assert step in reached or is_timing_dependent(step)
        assert final_state == expected, f"killed {point} of {step}"


def kill_points(steps: list[Step], number: int, *, everywhere: bool) -> Iterator[tuple[Step, KillPoint]]:
    """Yield one kill point per step, varied by scenario, or all points if `everywhere` is set."""
    for index, step in enumerate(steps):
        points = kill_points_of(step)
        for point in points if everywhere else [points[(index + number) % len(points)]]:
            yield step, point
