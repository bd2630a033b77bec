"""Kill a worker before and after every action of every lifecycle. The final state must always be the same.

Each scenario requests a change, and the planner determines its actions. A test fails if a planner action occurs in no
scenario.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, cast, get_args
from unittest.mock import patch

import pytest
from django.db import connection
from pytest_django.plugin import DjangoDbBlocker

from common.errors import Permanent
from provisioning import executor, planner, services
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.backends.former import FormerEngine
from provisioning.models import Backup, Cluster, Leftover, Operation, Region
from provisioning.planner import Wait
from provisioning.services import TurnOutcome
from provisioning.states import OperationState
from tenants.models import AuditEvent
from tests.factories import Person, make_person
from tests.provisioning.conftest import ask
from tests.provisioning.kills import (
    Point,
    act_as_system,
    copying,
    deletion_after_window,
    die_in_turn,
    drilling,
    facts_of,
    from_healthy,
    is_over,
    restoring,
    resumption,
    shrinking,
    take_turn,
)
from tests.provisioning.rows import put_on_former_engine
from tests.provisioning.shared_region import SharedRegion

MOST_TURNS = 60
# Enough for an action to fail, for the rollback, and to see that nothing else follows.
FAILING_TURNS = 10


@dataclass
class Stage:
    """A person with committed rows and a region in a file."""

    person: Person
    region: SharedRegion

    def create(self, **overrides: Any) -> Operation:
        request = ask(region="killing", channel="next", release="1.0.0", **overrides)
        return services.create_cluster(actor=self.person.actor, request=request)

    def healthy(self, **overrides: Any) -> Cluster:
        return self.run(self.create(name="base", **overrides).cluster)

    def run(self, cluster: Cluster) -> Cluster:
        """Reconcile until nothing is left to do."""
        for _ in range(MOST_TURNS):
            if is_over(take_turn(cluster.pk), cluster):
                break
        else:
            pytest.fail("the cluster did not converge")
        cluster.refresh_from_db()
        return cluster

    def backed_up(self, **overrides: Any) -> Backup:
        cluster = self.healthy(**overrides)
        services.back_up_cluster(actor=self.person.actor, cluster_id=cluster.pk)
        self.run(cluster)
        return Backup.objects.get(cluster=cluster)

    def ask(self, service: Callable[..., Operation], cluster: Cluster, **arguments: Any) -> Operation:
        return service(actor=self.person.actor, cluster_id=cluster.pk, **arguments)


@dataclass(frozen=True)
class Scenario:
    """A lifecycle to disrupt. `start` sets up the initial state and requests the change."""

    name: str
    wish: Callable[[Stage], Operation]


def undeletion(harness: Stage) -> Operation:
    cluster = harness.healthy()
    harness.ask(services.request_deletion, cluster)
    take_turn(cluster.pk)
    return harness.ask(services.restore_cluster, cluster)


def going_back(harness: Stage) -> Operation:
    cluster = harness.healthy()
    with harness.region.opened() as region:
        region.crashing_release = "1.0.1"
    return harness.ask(services.upgrade_cluster, cluster, release="1.0.1")


def calling_off(harness: Stage) -> Operation:
    operation = harness.ask(services.upgrade_cluster, harness.healthy(), release="1.0.1", without_backup=True)
    for _ in range(2):
        take_turn(operation.cluster_id)
    return services.cancel_operation(actor=harness.person.actor, operation_id=operation.pk)


def from_former(service: Callable[..., Operation], *, is_stopped: bool = False) -> Callable[[Stage], Operation]:
    def start(harness: Stage) -> Operation:
        cluster = put_on_former_engine(harness.healthy())
        with harness.region.opened() as region:
            del region.clusters[cluster.pk]
            region.former_engines[cluster.pk] = FormerEngine(True, ("Volume data-broker-0",))
        harness.run(cluster)
        if is_stopped:
            harness.ask(services.stop_former_engine, cluster)
            harness.run(cluster)
        return harness.ask(service, cluster)

    return start


SCENARIOS = [
    Scenario("create", lambda harness: harness.create()),
    Scenario("create three nodes", lambda harness: harness.create(plan_type="resilient")),
    Scenario("suspend", from_healthy(services.suspend_cluster)),
    Scenario("resume", resumption),
    Scenario("revoke access", from_healthy(services.revoke_access)),
    Scenario("revoke access node by node", from_healthy(services.revoke_access, "resilient")),
    Scenario("add a node", from_healthy(services.resize_cluster, "resilient", plan_type="resilient-4")),
    Scenario("remove a node", shrinking),
    Scenario("more memory", from_healthy(services.resize_cluster, plan_type="small-plus")),
    Scenario("upgrade", from_healthy(services.upgrade_cluster, release="1.0.1")),
    Scenario("upgrade three nodes", from_healthy(services.upgrade_cluster, "resilient", release="1.0.1")),
    Scenario("rolled-back upgrade", going_back),
    Scenario("cancelled upgrade", calling_off),
    Scenario("back up", from_healthy(services.back_up_cluster)),
    Scenario("restore a backup", restoring("small")),
    Scenario("restore a backup of three nodes", restoring("resilient")),
    Scenario("clone", copying),
    Scenario("drill", drilling),
    Scenario("delete", deletion_after_window),
    Scenario("delete at once", from_healthy(services.request_deletion, purge=True)),
    Scenario("undelete", undeletion),
    Scenario("stop a former engine", from_former(services.stop_former_engine)),
    Scenario("start on the new engine", from_former(services.start_on_new_engine)),
    Scenario("delete a former engine's data", from_former(services.delete_former_data, is_stopped=True)),
]


@pytest.fixture
def stage(django_db_setup: None, django_db_blocker: DjangoDbBlocker, tmp_path: Path) -> Iterator[Callable[[], Stage]]:
    """A factory for harnesses with committed rows. Nothing is due after the test."""
    people: list[Person] = []
    with django_db_blocker.unblock():
        act_as_system()
        Region.objects.update_or_create(
            slug="killing", defaults={"name": "Killing", "backend": "killing", "domain": "k.example", "is_open": True}
        )

        def make() -> Stage:
            people.append(make_person())
            folder = tmp_path / f"region-{len(people)}"
            folder.mkdir()
            region = SharedRegion(folder)
            executor.BACKENDS["killing"] = lambda _slug: cast(ClusterBackend, region)
            executor.backend_of.cache_clear()
            return Stage(people[-1], region)

        yield make
        owned = [person.organization.pk for person in people]
        Cluster.objects.filter(organization__in=owned).update(due_at=None)
        Leftover.objects.filter(organization__in=owned).update(due_at=None)
        Backup.objects.filter(organization__in=owned, state="removing").update(state="removed")
        Region.objects.filter(slug="killing").update(is_open=False)
        executor.BACKENDS.pop("killing", None)  # absent if the test created no harness
        executor.backend_of.cache_clear()
        connection.close()


@dataclass(frozen=True)
class End:
    """Everything observable about the outcome of a change."""

    in_region: dict[str, Any]
    cluster: tuple[Any, ...]
    operations: tuple[tuple[str, str, str], ...]
    audit: tuple[str, ...]


def end_of(harness: Stage, cluster: Cluster) -> End:
    cluster.refresh_from_db()
    rows = Operation.objects.for_organization(harness.person.organization.pk).order_by("created_at")
    events = AuditEvent.objects.for_organization(harness.person.organization.pk).order_by("at")
    return End(
        in_region=facts_of(harness.region, cluster.pk),
        cluster=(
            cluster.lifecycle, cluster.deleted_at is not None, cluster.release_id, cluster.former_release_id,
            cluster.plan_type_id, cluster.is_on_trial, cluster.observed_generation >= cluster.spec_generation,
        ),
        operations=tuple((row.kind, row.state, row.error_code) for row in rows),
        audit=tuple(event.action for event in events),
    )  # fmt: skip


@dataclass(frozen=True)
class Way:
    """A scenario's reconciliation results and final state when there are no faults."""

    turns: list[TurnOutcome]
    end: End

    @property
    def actions(self) -> set[type]:
        """The types of the executed actions."""
        return {
            type(result.action) for result in self.turns if result.executed or result.action == planner.CloseCluster()
        }


WAYS: dict[str, Way] = {}


def undisturbed(stage: Callable[[], Stage], scenario: Scenario) -> Way:
    """Run the scenario without faults, once for all tests in this module."""
    if scenario.name not in WAYS:
        harness = stage()
        cluster = scenario.wish(harness).cluster
        results: list[TurnOutcome] = []
        while not results or not is_over(results[-1], cluster):
            results.append(take_turn(cluster.pk))
            assert len(results) < MOST_TURNS
        WAYS[scenario.name] = Way(results, end_of(harness, cluster))
    return WAYS[scenario.name]


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.name)
def test_a_worker_crash_at_any_point_does_not_change_the_outcome(
    stage: Callable[[], Stage], scenario: Scenario, request: pytest.FixtureRequest
) -> None:
    baseline = undisturbed(stage, scenario)
    for index, point in kills(
        baseline.turns, SCENARIOS.index(scenario), everywhere=request.config.getoption("every_kill")
    ):
        harness = stage()
        cluster = scenario.wish(harness).cluster
        for _ in range(index):
            take_turn(cluster.pk)
        die_in_turn(cluster.pk, point)
        harness.run(cluster)
        assert end_of(harness, cluster) == baseline.end, f"killed {point} of {baseline.turns[index].action}"


def kills(results: list[TurnOutcome], number: int, *, everywhere: bool) -> Iterator[tuple[int, Point]]:
    """Yield kill points for every reconciliation: all of them, or one that varies by scenario."""
    for index, result in enumerate(results):
        # A reconciliation that does not call the region can only be killed around recording its result.
        points = list(Point) if result.executed and result.action else [Point.BEFORE_RECORD, Point.AFTER_RECORD]
        for point in points if everywhere else [points[(index + number) % len(points)]]:
            yield index, point


def test_the_scenarios_cover_every_planner_action(stage: Callable[[], Stage]) -> None:
    done = set().union(*(undisturbed(stage, scenario).actions for scenario in SCENARIOS))
    assert set(get_args(planner.Action)) - {Wait} <= done


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.name)
def test_every_action_is_idempotent(stage: Callable[[], Stage], scenario: Scenario) -> None:
    expected = undisturbed(stage, scenario).end
    execute = executor.execute

    def twice(*arguments: Any, **kwargs: Any) -> executor.Effect:
        execute(*arguments, **kwargs)
        return execute(*arguments, **kwargs)

    harness = stage()
    cluster = scenario.wish(harness).cluster
    with patch.object(executor, "execute", twice):
        harness.run(cluster)
    assert end_of(harness, cluster) == expected


VERBS = {
    planner.PrepareRelease: "prepare",
    planner.TakeBackup: "back_up",
    planner.RestoreData: "restore",
    planner.StartEngine: "start",
    planner.StopEngine: "stop",
    planner.Rescale: "rescale",
    planner.RetireBrokers: "retire",
    planner.Rebalance: "rebalance",
    planner.LetGo: "let_go",
    planner.RemoveCluster: "delete",
    planner.StopFormerEngine: "stop_former",
    planner.DeleteFormerData: "delete_former",
}


# Failures that are rolled back automatically, not retried: in a reversible upgrade or restore, or in a restore test.
TAKEN_BACK = {
    "upgrade": {"back_up", "stop", "start", "let_go"},
    "upgrade three nodes": {"back_up", "stop", "start"},
    "rolled-back upgrade": {"back_up", "stop", "start"},
    "restore a backup": {"stop", "restore", "start", "let_go"},
    "restore a backup of three nodes": {"stop", "restore", "start", "rebalance", "let_go"},
    "drill": {"restore", "start"},
}


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.name)
def test_a_permanent_failure_is_reported_and_then_retried_or_rolled_back(
    stage: Callable[[], Stage], scenario: Scenario, request: pytest.FixtureRequest
) -> None:
    assert set(VERBS) == set(get_args(planner.Action)) - {planner.Wait, planner.CloseCluster}
    baseline = undisturbed(stage, scenario)
    rolled_back = TAKEN_BACK.get(scenario.name, set())
    verbs = {VERBS[type(result.action)] for result in baseline.turns if type(result.action) in VERBS}
    assert rolled_back <= verbs
    limit = MOST_TURNS if request.config.getoption("every_kill") else len(baseline.turns) + FAILING_TURNS
    for verb in sorted(verbs):
        harness = stage()
        operation = scenario.wish(harness)
        cluster = operation.cluster
        with harness.region.opened() as region:
            region.faults[verb] = [Permanent("It cannot be done.") for _ in range(99)]
        for _ in range(limit):
            take_turn(cluster.pk)
        # A restore test is finished before its copy is deleted, which is a separate operation.
        failed = Operation.objects.filter(cluster=cluster).latest("created_at") if verb == "delete" else operation
        assert told_of(failed) == (OperationState.FAILED, "stalled", "It cannot be done."), verb
        with harness.region.opened() as region:
            region.faults.clear()
        assert read.can_retry(failed) == (verb not in rolled_back), verb
        if verb not in rolled_back:
            services.retry_operation(actor=harness.person.actor, operation_id=failed.pk)
        harness.run(cluster)
        state, _, _ = told_of(failed)
        if verb not in rolled_back:
            assert state == OperationState.SUCCEEDED, verb
            assert facts_of(harness.region, cluster.pk) == baseline.end.in_region, verb
        else:
            assert state == OperationState.FAILED, verb
            assert_as_before(harness, cluster)
        assert not cluster.is_on_trial


def told_of(operation: Operation) -> tuple[str, str, str]:
    """Return the operation's state and error, as users see them."""
    operation.refresh_from_db()
    return operation.state, operation.error_code, operation.error_message


def assert_as_before(harness: Stage, cluster: Cluster) -> None:
    """Assert that the cluster runs its previous release, or that a restore test's copy is deleted."""
    state = facts_of(harness.region, cluster.pk)
    if cluster.drill_of_id is not None:
        assert (state, cluster.deleted_at is not None) == ({}, True)
        return
    assert (cluster.release_id, cluster.former_release_id) == ("1.0.0", None)
    assert set(state["brokers"].values()) == {(True, "1.0.0", None)}
