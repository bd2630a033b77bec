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
from provisioning.models import Cluster, Operation
from provisioning.services import turns as recording
from provisioning.states import OperationState
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.faults.customers import SLUG, Customer, Customers, desired_of, turns
from tests.provisioning.backends.faults.lives import among_deaths, is_by_chance, points_of, undisturbed
from tests.provisioning.backends.faults.stage import Ground
from tests.provisioning.backends.kubernetes_former import lay_out
from tests.provisioning.backends.kubernetes_stage import real_region
from tests.provisioning.kills import (
    Point,
    Step,
    act_as_system,
    copying,
    drilling,
    from_healthy,
    restoring,
)
from tests.provisioning.rows import make_healthy, put_on_former_engine

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(3600)]

TIMEOUT_SECONDS = 300.0
# A broken release never becomes healthy, so a longer deadline would only slow the test.
SHORT_ROLLOUT_DEADLINE = timedelta(seconds=15)


def cancel_upgrade(customer: Customer) -> Operation:
    operation = customer.ask(services.upgrade_cluster, customer.healthy(), release="1.0.1", without_backup=True)
    for result in turns(operation.cluster, customer.patience_seconds):
        if isinstance(result.action, planner.StartEngine):
            break
    return services.cancel_operation(actor=customer.person.actor, operation_id=operation.pk)


upgrading = from_healthy(services.upgrade_cluster, release="1.0.1")
ROLLED_BACK = "upgrade rolled back"
SCENARIOS: dict[str, Callable[[Customer], Operation]] = {
    "back up": from_healthy(services.back_up_cluster),
    "restore a backup": restoring("small"),
    "copy": copying,
    "drill": drilling,
    "upgrade": upgrading,
    ROLLED_BACK: upgrading,
    "upgrade cancelled": cancel_upgrade,
    "create": lambda customer: customer.create(),
    "revoke access": from_healthy(services.revoke_access),
}
# The expected state of a scenario's operation, if it does not succeed.
EXPECTED_STATES = {ROLLED_BACK: OperationState.FAILED}


@pytest.fixture(scope="module")
def region(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ground]:
    """A region with real engines and a backup store."""
    with real_region(kubernetes, tmp_path_factory.mktemp("killing")) as settings:
        yield Ground(kubernetes, settings)


@pytest.fixture
def customers(region: Ground, django_db_setup: None, django_db_blocker: DjangoDbBlocker) -> Iterator[Customers]:
    """Customers of the region. Their clusters are dequeued and deleted from the region afterwards."""
    with django_db_blocker.unblock():
        act_as_system()
        Cluster.objects.update(due_at=None)
        pool = Customers(region, TIMEOUT_SECONDS)
        pool.offer(SLUG, region.direct)
        yield pool
        pool.leave()
        connection.close()


@pytest.fixture
def broken_release(customers: Customers, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the next release fail to start."""
    monkeypatch.setattr(recording, "TRIAL", SHORT_ROLLOUT_DEADLINE)
    customers.offer(SLUG, replace(customers.region.direct, tags={"1.0.1": "missing"}))


@pytest.mark.parametrize("name", SCENARIOS)
def test_worker_crashes_at_every_step_do_not_change_the_final_state(
    customers: Customers, name: str, request: pytest.FixtureRequest
) -> None:
    """Objects, database rows and audit events match those of a run without crashes."""
    if name == ROLLED_BACK:
        request.getfixturevalue("broken_release")
    steps, expected = undisturbed(customers, SCENARIOS[name])
    assert EXPECTED_STATES.get(name, OperationState.SUCCEEDED) in {state for _, state, _ in expected.operations}
    for points in kill_plans(steps, list(SCENARIOS).index(name), everywhere=request.config.getoption("every_kill")):
        reached, final_state = among_deaths(customers, SCENARIOS[name], points)
        assert [step for step in points if step not in reached and not is_by_chance(step)] == []
        assert final_state == expected, points


def test_an_owner_moves_a_former_cluster_and_deletes_its_old_data(customers: Customers, kubernetes: Kubernetes) -> None:
    customer = customers.new()
    cluster = make_healthy(customer.create().cluster)
    namespace = kubernetes.inside(f"fp-{cluster.pk}")
    lay_out(namespace, desired_of(cluster.pk), brokers=1, gateways=0, service_type="ClusterIP")
    assert customer.run(put_on_former_engine(cluster)).former_engine_runs

    for request, claims in (
        (services.start_on_new_engine, ["data-broker-0", "data-engine-0"]),
        (services.delete_former_data, ["data-engine-0"]),
    ):
        operation = customer.ask(request, cluster)
        customer.run(cluster)
        operation.refresh_from_db()
        assert operation.state == OperationState.SUCCEEDED
        assert [obj["metadata"]["name"] for obj in namespace.get("pvc,pods")["items"]] == [*claims, "engine-0"]


def kill_plans(steps: list[Step], number: int, *, everywhere: bool) -> Iterator[dict[Step, Point]]:
    """Yield the kill point of every step for each run, rotating the points between runs."""
    for run in range(number, number + (len(Point) if everywhere else 1)):
        yield {step: points_of(step)[(index + run) % len(points_of(step))] for index, step in enumerate(steps)}
