"""Kill a worker at every step of the scenarios that need real engines: backups, restores and upgrades.

Each scenario runs once without crashes and once with a crash in the first reconciliation of every step. The kill point
varies by step. `--every-kill` does one run per kill point, so that every step is killed at all of them.
`faults/test_kills.py` covers the scenarios that work with simulated pods, with one run per crash.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import timedelta

import pytest
from django.db import connection
from pytest_django.plugin import DjangoDbBlocker

from provisioning import planner, services
from provisioning.domain.enums import OperationState
from provisioning.former.requests import delete_former_data, start_on_new_engine
from provisioning.models import Cluster, Operation
from provisioning.services import observed_state
from provisioning.services.cluster.clusters import restart_cluster
from tests.engine_releases import LATER_RELEASE
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.faults.customers import SLUG, Customer, Customers, desired_of, reconciliations
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.backends.faults.scenarios import (
    is_timing_dependent,
    kill_points_of,
    run_with_crashes,
    run_without_crashes,
)
from tests.provisioning.backends.kubernetes_former import create_former_objects
from tests.provisioning.backends.kubernetes_harness import real_region
from tests.provisioning.kills import (
    KillPoint,
    Step,
    act_as_system,
    from_healthy,
    request_clone,
    request_drill,
    restore_scenario,
)
from tests.provisioning.rows import make_healthy, put_on_former_engine
from tools.testbed.engine_image import FAILING_TAG

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(3600)]

TIMEOUT_SECONDS = 300.0
# A broken release never becomes healthy, so a longer deadline would only slow the test.
SHORT_ROLLOUT_TIMEOUT = timedelta(seconds=15)


def cancel_upgrade(customer: Customer) -> Operation:
    operation = customer.request_change(
        services.upgrade_cluster, customer.healthy(), release=LATER_RELEASE, without_backup=True
    )
    for result in reconciliations(operation.cluster, customer.timeout_seconds):
        if isinstance(result.action, planner.StartEngine):
            break
    return services.cancel_operation(actor=customer.person.actor, operation_id=operation.pk)


upgrading = from_healthy(services.upgrade_cluster, release=LATER_RELEASE)
ROLLED_BACK = "upgrade rolled back"
CANCELLED = "upgrade cancelled"
SCENARIOS: dict[str, Callable[[Customer], Operation]] = {
    "back up": from_healthy(services.back_up_cluster),
    "restore a backup": restore_scenario("small"),
    "clone": request_clone,
    "drill": request_drill,
    "upgrade": upgrading,
    ROLLED_BACK: upgrading,
    CANCELLED: cancel_upgrade,
    "create": lambda customer: customer.create(),
    "restart": from_healthy(restart_cluster),
    "upgrade three nodes": from_healthy(services.upgrade_cluster, "resilient", release=LATER_RELEASE),
    "restore three nodes": restore_scenario("resilient"),
    "remove two nodes": from_healthy(services.resize_cluster, "resilient-plus", size="resilient"),
}
# The expected state of a scenario's operation, if it does not succeed.
EXPECTED_STATES = {ROLLED_BACK: OperationState.FAILED}


@pytest.fixture(scope="module")
def region(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[DirectRegion]:
    """A region with real engines and a backup store."""
    with real_region(kubernetes, tmp_path_factory.mktemp("killing")) as settings:
        yield DirectRegion(kubernetes, settings)


@pytest.fixture
def customers(region: DirectRegion, django_db_setup: None, django_db_blocker: DjangoDbBlocker) -> Iterator[Customers]:
    """Customers of the region. Their clusters are dequeued and deleted from the region afterwards."""
    with django_db_blocker.unblock():
        act_as_system()
        Cluster.objects.update(due_at=None)
        pool = Customers(region, TIMEOUT_SECONDS)
        pool.add_region(SLUG, region.direct)
        yield pool
        pool.clean_up()
        connection.close()


@pytest.fixture
def broken_release(customers: Customers, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the next release fail to start. A missing image would be refused before any node stops."""
    monkeypatch.setattr(observed_state, "ROLLOUT_TIMEOUT", SHORT_ROLLOUT_TIMEOUT)
    customers.add_region(SLUG, replace(customers.region.direct, tags={LATER_RELEASE: FAILING_TAG}))


@pytest.mark.parametrize("name", SCENARIOS)
def test_worker_crashes_at_every_step_do_not_change_the_final_state(
    customers: Customers, name: str, request: pytest.FixtureRequest
) -> None:
    """Objects, database rows and audit events match those of a run without crashes."""
    if name == ROLLED_BACK:
        request.getfixturevalue("broken_release")
    steps, expected = run_without_crashes(customers, SCENARIOS[name])
    assert EXPECTED_STATES.get(name, OperationState.SUCCEEDED) in {state for _, state, _ in expected.operations}
    # Rollback data exists only if the new release's pod has been quicker than the cancellation.
    optional = {planner.DiscardPrevious()} if name == CANCELLED else set()
    for points in kill_plans(steps, list(SCENARIOS).index(name), everywhere=request.config.getoption("every_kill")):
        reached, final_state = run_with_crashes(customers, SCENARIOS[name], points)
        assert [step for step in points if step not in reached | optional and not is_timing_dependent(step)] == []
        assert final_state == expected, points


def test_an_owner_moves_a_former_cluster_and_deletes_its_old_data(customers: Customers, kubernetes: Kubernetes) -> None:
    customer = customers.new()
    cluster = make_healthy(customer.create().cluster)
    namespace = kubernetes.inside(f"fp-{cluster.pk}")
    create_former_objects(namespace, desired_of(cluster.pk), nodes=1, gateways=0, service_type="ClusterIP")
    assert customer.run(put_on_former_engine(cluster)).former_engine_runs

    for request, claims in (
        (start_on_new_engine, ["data-broker-0", "data-engine-0"]),
        (delete_former_data, ["data-engine-0"]),
    ):
        operation = customer.request_change(request, cluster)
        customer.run(cluster)
        operation.refresh_from_db()
        assert operation.state == OperationState.SUCCEEDED
        assert [obj["metadata"]["name"] for obj in namespace.get("pvc,pods")["items"]] == [*claims, "engine-0"]


def kill_plans(steps: list[Step], number: int, *, everywhere: bool) -> Iterator[dict[Step, KillPoint]]:
    """Yield the kill point of every step for each run, rotating the points between runs."""
    for run in range(number, number + (len(KillPoint) if everywhere else 1)):
        yield {
            step: kill_points_of(step)[(index + run) % len(kill_points_of(step))] for index, step in enumerate(steps)
        }
