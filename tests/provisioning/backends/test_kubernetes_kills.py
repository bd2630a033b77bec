"""A worker dies at every step of what only real engines can do: backups, restores and upgrades.

Each lifecycle is lived once undisturbed and once among deaths: the first turn for each step is its
worker's last. The point of a turn at which it dies is another one for each step; with `--every-kill` there are as many
lives as there are points, so that workers die in each step at all of them. `faults/test_kills.py` has the lifecycles
that simulated pods can show, with a life for each death.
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

PATIENCE_SECONDS = 300.0
# No engine of a broken release is ever well, so nothing is gained by waiting for it longer.
BROKEN_TRIAL = timedelta(seconds=15)


def calling_off(customer: Customer) -> Operation:
    operation = customer.ask(services.upgrade_cluster, customer.healthy(), release="1.0.1", without_backup=True)
    for outcome in turns(operation.cluster, customer.patience_seconds):
        if isinstance(outcome.action, planner.StartEngine):
            break
    return services.cancel_operation(actor=customer.person.actor, operation_id=operation.pk)


upgrading = from_healthy(services.upgrade_cluster, release="1.0.1")
GOES_BACK = "upgrade that goes back"
WISHES: dict[str, Callable[[Customer], Operation]] = {
    "back up": from_healthy(services.back_up_cluster),
    "restore a backup": restoring("small"),
    "copy": copying,
    "drill": drilling,
    "upgrade": upgrading,
    GOES_BACK: upgrading,
    "upgrade called off": calling_off,
    "create": lambda customer: customer.create(),
    "revoke access": from_healthy(services.revoke_access),
}
# What comes of the operation that the wish is.
ENDS = {GOES_BACK: OperationState.FAILED}


@pytest.fixture(scope="module")
def region(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ground]:
    """A region of real engines, with a store."""
    with real_region(kubernetes, tmp_path_factory.mktemp("killing")) as settings:
        yield Ground(kubernetes, settings)


@pytest.fixture
def customers(region: Ground, django_db_setup: None, django_db_blocker: DjangoDbBlocker) -> Iterator[Customers]:
    """Customers of that region; what they own is left with nothing due, and is gone from it afterwards."""
    with django_db_blocker.unblock():
        act_as_system()
        Cluster.objects.update(due_at=None)
        made = Customers(region, PATIENCE_SECONDS)
        made.offer(SLUG, region.direct)
        yield made
        made.leave()
        connection.close()


@pytest.fixture
def broken_release(customers: Customers, monkeypatch: pytest.MonkeyPatch) -> None:
    """The next release never comes up."""
    monkeypatch.setattr(recording, "TRIAL", BROKEN_TRIAL)
    customers.offer(SLUG, replace(customers.region.direct, tags={"1.0.1": "missing"}))


@pytest.mark.parametrize("name", WISHES)
def test_workers_that_die_at_every_step_of_a_real_engines_life_change_nothing(
    customers: Customers, name: str, request: pytest.FixtureRequest
) -> None:
    """Guarantee: converges on what it converges on undisturbed, exactly one of every object, audit complete."""
    if name == GOES_BACK:
        request.getfixturevalue("broken_release")
    steps, expected = undisturbed(customers, WISHES[name])
    assert ENDS.get(name, OperationState.SUCCEEDED) in {state for _, state, _ in expected.operations}
    for points in lives(steps, list(WISHES).index(name), everywhere=request.config.getoption("every_kill")):
        met, end = among_deaths(customers, WISHES[name], points)
        assert [step for step in points if step not in met and not is_by_chance(step)] == []
        assert end == expected, points


def test_an_owner_moves_a_former_cluster_and_deletes_its_old_data(customers: Customers, kubernetes: Kubernetes) -> None:
    customer = customers.new()
    cluster = make_healthy(customer.create().cluster)
    place = kubernetes.inside(f"fp-{cluster.pk}")
    lay_out(place, desired_of(cluster.pk), brokers=1, gateways=0, service_type="ClusterIP")
    assert customer.run(put_on_former_engine(cluster)).former_engine_runs

    for request, claims in (
        (services.start_on_new_engine, ["data-broker-0", "data-engine-0"]),
        (services.delete_former_data, ["data-engine-0"]),
    ):
        operation = customer.ask(request, cluster)
        customer.run(cluster)
        operation.refresh_from_db()
        assert operation.state == OperationState.SUCCEEDED
        assert [one["metadata"]["name"] for one in place.get("pvc,pods")["items"]] == [*claims, "engine-0"]


def lives(steps: list[Step], number: int, *, everywhere: bool) -> Iterator[dict[Step, Point]]:
    """Where workers die in each life: in a turn for every step, at another point in every life."""
    for life in range(number, number + (len(Point) if everywhere else 1)):
        yield {step: points_of(step)[(index + life) % len(points_of(step))] for index, step in enumerate(steps)}
