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
from engine.tests.seeds import sample
from provisioning import executor, planner, services
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.enums import OperationState
from provisioning.domain.former import FormerEngine
from provisioning.domain.operator_notes import TEAM_TEXTS, with_note
from provisioning.former.requests import delete_former_data, start_on_new_engine, stop_former_engine
from provisioning.models import Backup, Cluster, Operation, Orphan, Region
from provisioning.planner import Wait
from provisioning.services import ReconcileResult
from provisioning.services.cluster.clusters import restart_cluster
from tenants.models import AuditEvent
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person, make_person
from tests.operator_site.operators import act
from tests.provisioning.conftest import cluster_request
from tests.provisioning.kills import (
    KillPoint,
    act_as_system,
    deletion_after_window,
    from_healthy,
    is_finished,
    reconcile_and_crash,
    reconcile_next,
    region_state_of,
    request_clone,
    request_drill,
    request_resume,
    request_scale_down,
    restore_scenario,
)
from tests.provisioning.rows import put_on_former_engine
from tests.provisioning.shared_region import SharedRegion

pytestmark = pytest.mark.faults

MAX_RECONCILIATIONS = 60
# Enough for an action to fail, for the rollback, and to see that nothing else follows.
EXTRA_RECONCILIATIONS = 10


@dataclass
class Harness:
    """A person with committed rows and a region in a file."""

    person: Person
    region: SharedRegion

    def create(self, **overrides: Any) -> Operation:
        request = cluster_request(region="killing", channel="next", release=CURRENT_RELEASE, **overrides)
        return services.create_cluster(actor=self.person.actor, request=request)

    def healthy(self, **overrides: Any) -> Cluster:
        return self.run(self.create(name="base", **overrides).cluster)

    def run(self, cluster: Cluster) -> Cluster:
        """Reconcile until nothing is left to do."""
        for _ in range(MAX_RECONCILIATIONS):
            if is_finished(reconcile_next(cluster.pk), cluster):
                break
        else:
            pytest.fail("the cluster did not converge")
        cluster.refresh_from_db()
        return cluster

    def create_backup(self, **overrides: Any) -> Backup:
        cluster = self.healthy(**overrides)
        services.back_up_cluster(actor=self.person.actor, cluster_id=cluster.pk)
        self.run(cluster)
        return Backup.objects.get(cluster=cluster)

    def request_change(self, service: Callable[..., Operation], cluster: Cluster, **arguments: Any) -> Operation:
        return service(actor=self.person.actor, cluster_id=cluster.pk, **arguments)


@dataclass(frozen=True)
class Scenario:
    """A lifecycle to disrupt. `start` sets up the initial state and requests the change."""

    name: str
    start: Callable[[Harness], Operation]


def undo_deletion(harness: Harness) -> Operation:
    cluster = harness.healthy()
    harness.request_change(services.request_deletion, cluster)
    reconcile_next(cluster.pk)
    return harness.request_change(services.undo_deletion, cluster)


def request_failing_upgrade(harness: Harness) -> Operation:
    cluster = harness.healthy()
    with harness.region.opened() as region:
        region.crashing_release = LATER_RELEASE
    return harness.request_change(services.upgrade_cluster, cluster, release=LATER_RELEASE)


def cancel_upgrade(harness: Harness) -> Operation:
    operation = harness.request_change(
        services.upgrade_cluster, harness.healthy(), release=LATER_RELEASE, without_backup=True
    )
    for _ in range(2):
        reconcile_next(operation.cluster_id)
    return services.cancel_operation(actor=harness.person.actor, operation_id=operation.pk)


def request_change_with_drift(harness: Harness) -> Operation:
    cluster = harness.healthy()
    with harness.region.opened() as region:
        region.clusters[cluster.pk].drift = "Service gateway is missing"
    return harness.request_change(restart_cluster, cluster)


def request_change_after_a_failed_move(harness: Harness) -> Operation:
    cluster = harness.healthy()
    with harness.region.opened() as region:
        region.clusters[cluster.pk].frozen_for = cluster.spec_generation
    return harness.request_change(restart_cluster, cluster)


def continue_after_loss(harness: Harness) -> Operation:
    cluster = harness.healthy(size="resilient")
    with harness.region.opened() as region:
        region.clusters[cluster.pk].data_loss = DataLoss((0, 1), (2,), next_node=2)
    reconcile_next(cluster.pk)
    act("cluster_continue", cluster)
    return Operation.objects.filter(cluster=cluster).latest("created_at")


def from_former(service: Callable[..., Operation], *, is_stopped: bool = False) -> Callable[[Harness], Operation]:
    def start(harness: Harness) -> Operation:
        cluster = put_on_former_engine(harness.healthy())
        with harness.region.opened() as region:
            del region.clusters[cluster.pk]
            region.former_engines[cluster.pk] = FormerEngine(True, ("Volume data-broker-0",))
        harness.run(cluster)
        if is_stopped:
            harness.request_change(stop_former_engine, cluster)
            harness.run(cluster)
        return harness.request_change(service, cluster)

    return start


SCENARIOS = [
    Scenario("create", lambda harness: harness.create()),
    Scenario("create three nodes", lambda harness: harness.create(size="resilient")),
    Scenario("suspend", from_healthy(services.suspend_cluster)),
    Scenario("resume", request_resume),
    Scenario("revoke access", from_healthy(services.revoke_access)),
    Scenario("restart", from_healthy(restart_cluster)),
    Scenario("restart node by node", from_healthy(restart_cluster, "resilient")),
    Scenario("add a node", from_healthy(services.resize_cluster, "resilient", size="resilient-4")),
    Scenario("remove a node", request_scale_down),
    Scenario("more memory", from_healthy(services.resize_cluster, size="small-plus")),
    Scenario("upgrade", from_healthy(services.upgrade_cluster, release=LATER_RELEASE)),
    Scenario("upgrade three nodes", from_healthy(services.upgrade_cluster, "resilient", release=LATER_RELEASE)),
    Scenario("rolled-back upgrade", request_failing_upgrade),
    Scenario("cancelled upgrade", cancel_upgrade),
    Scenario("back up", from_healthy(services.back_up_cluster)),
    Scenario("restore a backup", restore_scenario("small")),
    Scenario("restore a backup of three nodes", restore_scenario("resilient")),
    Scenario("clone", request_clone),
    Scenario("drill", request_drill),
    Scenario("delete", deletion_after_window),
    Scenario("delete at once", from_healthy(services.request_deletion, purge=True)),
    Scenario("undelete", undo_deletion),
    Scenario("stop a former engine", from_former(stop_former_engine)),
    Scenario("start on the new engine", from_former(start_on_new_engine)),
    Scenario("delete a former engine's data", from_former(delete_former_data, is_stopped=True)),
    Scenario("repair drift before a change", request_change_with_drift),
    Scenario("lift a freeze", request_change_after_a_failed_move),
    Scenario("continue after a loss", continue_after_loss),
]
# These have every action between them. Crashes and repeated actions in the others are left to `make chaos`.
CRASHED_IN_CI = [
    scenario
    for scenario in SCENARIOS
    if scenario.name
    in {
        "create",
        "revoke access",
        "remove a node",
        "rolled-back upgrade",
        "restore a backup",
        "drill",
        "lift a freeze",
        "continue after a loss",
        "delete",
        "stop a former engine",
        "delete a former engine's data",
        "repair drift before a change",
    }
]


@pytest.fixture
def make_harness(
    django_db_setup: None, django_db_blocker: DjangoDbBlocker, tmp_path: Path
) -> Iterator[Callable[[], Harness]]:
    """A factory for harnesses with committed rows. Nothing is due after the test."""
    people: list[Person] = []
    with django_db_blocker.unblock():
        act_as_system()
        Region.objects.update_or_create(
            slug="killing", defaults={"name": "Killing", "backend": "killing", "domain": "k.example", "is_open": True}
        )

        def make() -> Harness:
            people.append(make_person())
            folder = tmp_path / f"region-{len(people)}"
            folder.mkdir()
            region = SharedRegion(folder)
            executor.BACKENDS["killing"] = lambda _slug: cast(ClusterBackend, region)
            executor.backend_of.cache_clear()
            return Harness(people[-1], region)

        yield make
        owned = [person.organization.pk for person in people]
        Cluster.objects.filter(organization__in=owned).update(due_at=None)
        Orphan.objects.filter(organization__in=owned).update(due_at=None)
        Backup.objects.filter(organization__in=owned, state="removing").update(state="removed")
        Region.objects.filter(slug="killing").update(is_open=False)
        executor.BACKENDS.pop("killing", None)  # absent if the test created no harness
        executor.backend_of.cache_clear()
        connection.close()


@dataclass(frozen=True)
class FinalState:
    """Everything observable about the outcome of a change."""

    in_region: dict[str, Any]
    cluster: tuple[Any, ...]
    operations: tuple[tuple[str, str, str], ...]
    audit: tuple[str, ...]


def final_state_of(harness: Harness, cluster: Cluster) -> FinalState:
    cluster.refresh_from_db()
    rows = Operation.objects.for_organization(harness.person.organization.pk).order_by("created_at")
    events = AuditEvent.objects.for_organization(harness.person.organization.pk).order_by("at")
    return FinalState(
        in_region=region_state_of(harness.region, cluster.pk),
        cluster=(
            cluster.lifecycle, cluster.deleted_at is not None, cluster.release_id, cluster.previous_release_id,
            cluster.size_id, cluster.is_rolling_out, cluster.observed_generation >= cluster.spec_generation,
        ),
        operations=tuple((row.kind, row.state, row.error_code) for row in rows),
        audit=tuple(event.action for event in events),
    )  # fmt: skip


@dataclass(frozen=True)
class Baseline:
    """A scenario's reconciliation results and final state when there are no faults."""

    results: list[ReconcileResult]
    final_state: FinalState

    @property
    def actions(self) -> set[type]:
        """The types of the executed actions."""
        return {
            type(result.action)
            for result in self.results
            if result.executed or result.action == planner.FinishDeletion()
        }


BASELINES: dict[str, Baseline] = {}


def run_baseline(make_harness: Callable[[], Harness], scenario: Scenario) -> Baseline:
    """Run the scenario without faults, once for all tests in this module."""
    if scenario.name not in BASELINES:
        harness = make_harness()
        cluster = scenario.start(harness).cluster
        results: list[ReconcileResult] = []
        while not results or not is_finished(results[-1], cluster):
            results.append(reconcile_next(cluster.pk))
            assert len(results) < MAX_RECONCILIATIONS
        BASELINES[scenario.name] = Baseline(results, final_state_of(harness, cluster))
    return BASELINES[scenario.name]


@pytest.mark.parametrize("scenario", sample(SCENARIOS, in_ci=CRASHED_IN_CI), ids=lambda scenario: scenario.name)
def test_a_worker_crash_at_any_point_does_not_change_the_outcome(
    make_harness: Callable[[], Harness], scenario: Scenario, request: pytest.FixtureRequest
) -> None:
    baseline = run_baseline(make_harness, scenario)
    for index, point in kill_points(
        baseline.results, SCENARIOS.index(scenario), everywhere=request.config.getoption("every_kill")
    ):
        harness = make_harness()
        cluster = scenario.start(harness).cluster
        for _ in range(index):
            reconcile_next(cluster.pk)
        reconcile_and_crash(cluster.pk, point)
        harness.run(cluster)
        assert final_state_of(harness, cluster) == baseline.final_state, (
            f"killed {point} of {baseline.results[index].action}"
        )


def kill_points(results: list[ReconcileResult], number: int, *, everywhere: bool) -> Iterator[tuple[int, KillPoint]]:
    """Yield kill points for every reconciliation: all of them, or one that varies by scenario."""
    for index, result in enumerate(results):
        # A reconciliation that does not call the region can only be killed around recording its result.
        points = (
            list(KillPoint) if result.executed and result.action else [KillPoint.BEFORE_RECORD, KillPoint.AFTER_RECORD]
        )
        for point in points if everywhere else [points[(index + number) % len(points)]]:
            yield index, point


def test_the_scenarios_cover_every_planner_action(make_harness: Callable[[], Harness]) -> None:
    done = set().union(*(run_baseline(make_harness, scenario).actions for scenario in CRASHED_IN_CI))
    assert set(get_args(planner.Action)) - {Wait} <= done


@pytest.mark.parametrize("scenario", sample(SCENARIOS, in_ci=CRASHED_IN_CI), ids=lambda scenario: scenario.name)
def test_every_action_is_idempotent(make_harness: Callable[[], Harness], scenario: Scenario) -> None:
    expected = run_baseline(make_harness, scenario).final_state
    execute = executor.execute

    def twice(*arguments: Any, **kwargs: Any) -> executor.ActionResult:
        execute(*arguments, **kwargs)
        return execute(*arguments, **kwargs)

    harness = make_harness()
    cluster = scenario.start(harness).cluster
    with patch.object(executor, "execute", twice):
        harness.run(cluster)
    assert final_state_of(harness, cluster) == expected


VERBS = {
    planner.PrepareRelease: "prepare",
    planner.TakeBackup: "back_up",
    planner.SetFreeze: "set_freeze",
    planner.ContinueAfterLoss: "continue_after_loss",
    planner.RestoreData: "restore",
    planner.StartEngine: "start",
    planner.StopEngine: "stop",
    planner.RepairDrift: "repair",
    planner.RetireNodes: "retire",
    planner.DiscardPrevious: "discard_previous",
    planner.RemoveCluster: "delete",
    planner.StopFormerEngine: "stop_former",
    planner.DeleteFormerData: "delete_former",
}


# Failures that are rolled back automatically, not retried: in a reversible upgrade or restore, or in a restore test.
ROLLED_BACK = {
    "upgrade": {"back_up", "stop", "start", "discard_previous"},
    "upgrade three nodes": {"back_up", "stop", "start"},
    "rolled-back upgrade": {"back_up", "stop", "start"},
    "restore a backup": {"stop", "restore", "start", "discard_previous"},
    "restore a backup of three nodes": {"stop", "restore", "start", "discard_previous"},
    "more memory": {"stop", "start"},
    "add a node": {"start"},
    "remove a node": {"retire"},
    "drill": {"restore", "start"},
}
# Every action fails in CI, and so does every change that is rolled back.
FAILED_IN_CI = [scenario for scenario in SCENARIOS if scenario in CRASHED_IN_CI or scenario.name in ROLLED_BACK]


@pytest.mark.parametrize("scenario", sample(SCENARIOS, in_ci=FAILED_IN_CI), ids=lambda scenario: scenario.name)
def test_a_permanent_failure_is_reported_and_then_retried_or_rolled_back(
    make_harness: Callable[[], Harness], scenario: Scenario, request: pytest.FixtureRequest
) -> None:
    assert set(VERBS) == set(get_args(planner.Action)) - {planner.Wait, planner.FinishDeletion}
    baseline = run_baseline(make_harness, scenario)
    rolled_back = ROLLED_BACK.get(scenario.name, set())
    verbs = {VERBS[type(result.action)] for result in baseline.results if type(result.action) in VERBS}
    assert rolled_back <= verbs
    limit = (
        MAX_RECONCILIATIONS if request.config.getoption("every_kill") else len(baseline.results) + EXTRA_RECONCILIATIONS
    )
    for verb in sorted(verbs):
        harness = make_harness()
        operation = scenario.start(harness)
        cluster = operation.cluster
        with harness.region.opened() as region:
            region.faults[verb] = [Permanent("It cannot be done.") for _ in range(99)]
        for _ in range(limit):
            reconcile_next(cluster.pk)
        # A restore test is finished before its copy is deleted, which is a separate operation.
        failed = Operation.objects.filter(cluster=cluster).latest("created_at") if verb == "delete" else operation
        state, code, message = status_of(failed)
        assert (state, code) == (OperationState.FAILED, "stalled"), verb
        assert message.startswith(with_note(TEAM_TEXTS["stalled"], "It cannot be done.")), verb
        with harness.region.opened() as region:
            region.faults.clear()
        assert read.operation(harness.person.actor, failed.pk).can_retry == (verb not in rolled_back), verb
        if verb not in rolled_back:
            services.retry_operation(actor=harness.person.actor, operation_id=failed.pk)
        harness.run(cluster)
        state, _, _ = status_of(failed)
        if verb not in rolled_back:
            assert state == OperationState.SUCCEEDED, verb
            assert region_state_of(harness.region, cluster.pk) == baseline.final_state.in_region, verb
        else:
            assert state == OperationState.FAILED, verb
            assert_rolled_back(harness, cluster)
        assert not cluster.is_rolling_out


def status_of(operation: Operation) -> tuple[str, str, str]:
    """Return the operation's state and error, as operators see them."""
    operation.refresh_from_db()
    return operation.state, operation.error_code, operation.error_message


def assert_rolled_back(harness: Harness, cluster: Cluster) -> None:
    """Assert that the cluster runs its previous release, or that a restore test's copy is deleted."""
    state = region_state_of(harness.region, cluster.pk)
    if cluster.drill_of_id is not None:
        assert (state, cluster.deleted_at is not None) == ({}, True)
        return
    assert (cluster.release_id, cluster.previous_release_id) == (CURRENT_RELEASE, None)
    assert set(state["nodes"].values()) == {(True, CURRENT_RELEASE, None)}
