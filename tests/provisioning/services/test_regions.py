"""Regions: capacity, placement, maintenance, draining and reachability."""

from __future__ import annotations

import threading
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from common.errors import Conflict, Permanent
from provisioning import executor, selectors, services
from provisioning.backends.base import ClusterBackend
from provisioning.domain.enums import ConditionType, OperationState, RegionState
from provisioning.domain.operator_notes import TEAM_TEXTS
from provisioning.domain.spec import ReleaseState
from provisioning.errors import InvalidSpec, NoRegionAvailable, RegionUnreachable
from provisioning.models import Cluster, Operation, Region
from provisioning.reconciler import periodic
from provisioning.services import regions
from provisioning.services.cluster import schedules
from provisioning.services.cluster.clusters import restart_cluster
from tenants.actor import SYSTEM
from tests.factories import Person
from tests.provisioning.conftest import cluster_request, make_clusters, put_on_plan
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import act_on_region, reconcile_repeatedly
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("fake_local_region")]

RegionFactory = Callable[..., FakeRegion]


@pytest.fixture
def make_region(region: FakeRegion) -> RegionFactory:
    """A factory for additional in-memory regions, next to the default `pretend` region."""
    backends: dict[str, FakeRegion] = {"pretend": region}
    executor.BACKENDS["pretend"] = backends.__getitem__

    def make(slug: str, **fields: Any) -> FakeRegion:
        Region.objects.create(
            slug=slug, **{"name": slug.title(), "backend": "pretend", "domain": f"{slug}.example", **fields}
        )
        return backends.setdefault(slug, FakeRegion(release=ReleaseState.READY))

    Region.objects.exclude(slug="pretend").update(is_open=False)
    return make


@pytest.fixture
def team(alice: Person) -> Person:
    """A user whose plan allows enough clusters for these tests."""
    put_on_plan(alice, "team")
    return alice


def update_region(slug: str = "pretend", **fields: Any) -> None:
    Region.objects.filter(pk=slug).update(**fields)


def get_region(slug: str = "pretend") -> Region:
    return Region.objects.get(pk=slug)


def create(person: Person, **overrides: Any) -> Operation:
    return services.create_cluster(actor=person.actor, request=cluster_request(**overrides))


# --- Capacity --------------------------------------------------------------------------------------------------------


def test_cluster_count_follows_every_kind_of_write(team: Person, region: FakeRegion) -> None:
    clusters = [create(team, name=name).cluster for name in "abc"]
    assert get_region().cluster_count == 3
    make_clusters(team.organization, 4)
    assert get_region().cluster_count == 7
    Cluster.objects.filter(pk=clusters[0].pk).update(deleted_at=Now())
    assert get_region().cluster_count == 6
    Cluster.objects.filter(pk=clusters[0].pk).update(deleted_at=Now())
    assert get_region().cluster_count == 6, "a soft-deleted cluster must be subtracted only once"
    Operation.objects.filter(cluster__region="pretend").delete()
    Cluster.objects.filter(region="pretend").delete()
    assert get_region().cluster_count == 0


def test_dry_run_uses_no_capacity(team: Person, region: FakeRegion) -> None:
    services.preview(services.create_cluster, actor=team.actor, request=cluster_request())
    assert get_region().cluster_count == 0


def test_cluster_uses_capacity_until_fully_deleted(team: Person, region: FakeRegion) -> None:
    update_region(max_clusters=1)
    cluster = create(team).cluster
    reconcile_repeatedly(cluster)
    with pytest.raises(NoRegionAvailable, match="it is full"):
        create(team, name="next")
    services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    with pytest.raises(NoRegionAvailable):
        create(team, name="next")
    reconcile_repeatedly(cluster)
    assert cluster.deleted_at is not None
    create(team, name="next")


def test_forced_deletion_frees_capacity(team: Person, region: FakeRegion) -> None:
    cluster = create(team).cluster
    reconcile_repeatedly(cluster)
    operation = services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    Operation.objects.filter(pk=operation.pk).update(error_code="region_unreachable", error_message="No.")
    services.force_operation(actor=team.actor, operation_id=operation.pk)
    assert get_region().cluster_count == 0


def test_drill_needs_capacity(team: Person, region: FakeRegion) -> None:
    backup = make_backup(make_healthy(create(team).cluster))
    update_region(max_clusters=1)
    with pytest.raises(NoRegionAvailable, match="full"):
        services.drill_backup(actor=team.actor, backup_id=backup.pk)
    update_region(max_clusters=2)
    services.drill_backup(actor=team.actor, backup_id=backup.pk)
    assert get_region().cluster_count == 2


# --- Placement -------------------------------------------------------------------------------------------------------


def test_automatic_placement_costs_one_extra_query(team: Person, region: FakeRegion) -> None:
    update_region(max_clusters=9)
    create(team, name="first")  # warm up: some queries run only once per process

    def count_queries(**overrides: Any) -> int:
        with CaptureQueriesContext(connection) as queries:
            create(team, **overrides)
        return len([query for query in queries if "SAVEPOINT" not in (query["sql"] or "")])

    assert count_queries(name="second") == 11
    assert count_queries(name="third", region="") == 12


def test_least_utilized_region_is_the_default(team: Person, make_region: RegionFactory) -> None:
    update_region(max_clusters=4)
    make_region("berlin", max_clusters=2)
    found = [create(team, name=f"c{number}", region="").cluster.region_id for number in range(6)]
    assert found == ["berlin", "pretend", "pretend", "berlin", "pretend", "pretend"]
    with pytest.raises(NoRegionAvailable) as caught:
        create(team, name="one more", region="")
    assert "berlin: it is full" in caught.value.message
    assert "pretend: it is full" in caught.value.message
    assert "local: it accepts no new clusters" in caught.value.message


def test_labels_select_a_region_and_a_named_region_must_have_them(team: Person, make_region: RegionFactory) -> None:
    make_region("berlin", labels=["country=de", "class=gold"], max_clusters=10)
    make_region("munich", labels=["country=de"], max_clusters=100)
    assert create(team, name="a", region="", labels=("class=gold",)).cluster.region_id == "berlin"
    assert create(team, name="b", region="", labels=("country=de",)).cluster.region_id == "munich"
    with pytest.raises(InvalidSpec, match="cannot accept this cluster: it is not labelled class=gold"):
        create(team, name="c", region="munich", labels=("class=gold",))
    with pytest.raises(NoRegionAvailable, match="munich: it is not labelled class=silver"):
        create(team, name="c", region="", labels=("class=silver",))
    with pytest.raises(InvalidSpec, match="is not a valid label"):
        create(team, name="c", region="", labels=("gold",))


def test_region_that_is_unreachable_or_in_maintenance_is_skipped_unless_named(
    team: Person, make_region: RegionFactory
) -> None:
    make_region("berlin")
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    assert create(team, name="a", region="").cluster.region_id == "berlin"
    regions.record_unreachable("berlin", "No response.")
    with pytest.raises(
        NoRegionAvailable, match=r"berlin: it has been unreachable since .* pretend: it has been in maintenance"
    ):
        create(team, name="b", region="")
    assert create(team, name="b").cluster.region_id == "pretend"
    assert create(team, name="c", region="berlin").cluster.region_id == "berlin"


def test_clone_defaults_to_the_backups_region_and_can_use_another(team: Person, make_region: RegionFactory) -> None:
    berlin = make_region("berlin", max_clusters=100)
    source = create(team).cluster
    reconcile_repeatedly(source)
    backup = make_backup(source)
    near = create(team, name="near", region="", from_backup=backup.pk).cluster
    far = create(team, name="far", region="berlin", from_backup=backup.pk).cluster
    update_region(is_open=False)
    elsewhere = create(team, name="elsewhere", region="", from_backup=backup.pk).cluster
    assert [cluster.region_id for cluster in (near, far, elsewhere)] == ["pretend", "berlin", "berlin"]
    reconcile_repeatedly(far)
    assert far.was_healthy
    assert "restore" in berlin.verbs()


# --- Maintenance -----------------------------------------------------------------------------------------------------


def test_changes_wait_during_maintenance_and_the_region_is_not_touched(team: Person, region: FakeRegion) -> None:
    steady = create(team, name="steady").cluster
    reconcile_repeatedly(steady)
    regions.start_maintenance(actor=SYSTEM, slug="pretend", note="Kubernetes is being upgraded.")
    region.calls.clear()
    waiting = create(team, name="waiting")
    for cluster in (waiting.cluster, steady):
        reconcile_repeatedly(cluster, times=3)
    services.suspend_cluster(actor=team.actor, cluster_id=steady.pk)
    reconcile_repeatedly(steady, times=3)
    view = selectors.operation(team.actor, waiting.pk)
    assert (view.state, view.error_code) == (OperationState.RUNNING, "in_maintenance")
    since = f"{get_region().maintenance_since:%Y-%m-%d %H:%M}"
    assert view.waits_for.startswith(f"The region “Pretend” has been in maintenance since {since} UTC.")
    assert view.waits_for.endswith("when maintenance ends. Note: Kubernetes is being upgraded.")
    assert region.is_running(steady.pk)
    for task in (
        periodic.sync_region_records,
        periodic.publish_keys,
        periodic.clean_up_regions,
        periodic.take_inventories,
    ):
        task()
    assert region.verbs() == []
    assert region.region_record == {}

    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    for cluster in (waiting.cluster, steady):
        cluster.refresh_from_db()
        assert cluster.failures == 0
        reconcile_repeatedly(cluster)
    assert waiting.cluster.was_healthy
    assert not region.is_running(steady.pk)
    waiting.refresh_from_db()
    assert waiting.state == OperationState.SUCCEEDED


def test_region_errors_during_maintenance_do_not_fail_operations(team: Person, region: FakeRegion) -> None:
    operation = create(team)
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    region.faults["observe"] = [Permanent("Half an API server."), RegionUnreachable("No response.")]
    for _ in range(2):
        reconcile_repeatedly(operation.cluster, times=1)
        view = selectors.operation(team.actor, operation.pk)
        assert (view.is_open, view.error_code, view.can_force) == (True, "in_maintenance", False)


def test_deletion_waits_during_maintenance_and_cannot_be_forced(team: Person, region: FakeRegion) -> None:
    cluster = create(team).cluster
    reconcile_repeatedly(cluster)
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    operation = services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    reconcile_repeatedly(cluster, times=3)
    assert cluster.pk in region.clusters
    assert not selectors.operation(team.actor, operation.pk).can_force


def test_stalled_cluster_stays_stalled_and_stopped_during_maintenance(team: Person, region: FakeRegion) -> None:
    cluster = create(team).cluster
    reconcile_repeatedly(cluster)
    region.faults["start"] = [Permanent("Refused.")]
    region.kill(cluster.pk)
    restart_cluster(actor=team.actor, cluster_id=cluster.pk)
    reconcile_repeatedly(cluster, times=3)
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    region.calls.clear()
    reconcile_repeatedly(cluster, times=3)
    assert region.verbs() == []
    stalled = [condition["status"] for condition in cluster.conditions if condition["type"] == ConditionType.STALLED]
    assert stalled == ["True"]


def test_scheduled_backups_wait_until_maintenance_ends(team: Person, region: FakeRegion) -> None:
    cluster = make_healthy(create(team).cluster)
    services.update_cluster(actor=team.actor, cluster_id=cluster.pk, backup_every_hours=1)
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    assert schedules.start_due_backups() == 0
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    assert schedules.start_due_backups() == 1


def test_repeating_a_state_change_is_a_conflict(region: FakeRegion) -> None:
    actions, states = (regions.start_maintenance, regions.end_maintenance), (RegionState.MAINTENANCE, RegionState.OPEN)
    with pytest.raises(Conflict):
        actions[1](actor=SYSTEM, slug="pretend")
    for action, state in zip(actions, states, strict=True):
        assert action(actor=SYSTEM, slug="pretend").state is state
        with pytest.raises(Conflict):
            action(actor=SYSTEM, slug="pretend")


# --- Draining --------------------------------------------------------------------------------------------------------


def test_draining_region_rejects_new_clusters_and_manages_existing_ones(team: Person, region: FakeRegion) -> None:
    cluster = create(team).cluster
    reconcile_repeatedly(cluster)
    act_on_region("drain", "pretend", pace="windows")
    with pytest.raises(InvalidSpec, match="has been draining since"):
        create(team, name="next")
    services.suspend_cluster(actor=team.actor, cluster_id=cluster.pk)
    reconcile_repeatedly(cluster)
    services.resume_cluster(actor=team.actor, cluster_id=cluster.pk)
    reconcile_repeatedly(cluster)
    assert region.is_running(cluster.pk)


def test_closed_region_stays_closed_after_draining(region: FakeRegion) -> None:
    update_region(is_open=False)
    act_on_region("drain", "pretend", pace="windows")
    act_on_region("stop-draining", "pretend")
    assert get_region().state is RegionState.CLOSED


# --- Reachability ----------------------------------------------------------------------------------------------------


def test_unreachable_region_is_recorded_with_its_reason_and_recovers(team: Person, region: FakeRegion) -> None:
    cluster = create(team).cluster
    region.faults["read_region_record"] = [RegionUnreachable("The region is unreachable.")] * 2
    region.faults["observe"] = [RegionUnreachable("The region is unreachable.")] * 2
    periodic.sync_region_records()
    since = get_region().unreachable_since
    assert since is not None
    assert get_region().unreachable_reason == "The region is unreachable."
    region.calls.clear()
    periodic.publish_keys()
    periodic.take_inventories()
    assert region.verbs() == ["publish_keys"], "an unreachable region only gets record reads and key updates"
    reconcile_repeatedly(cluster, times=1)
    message = selectors.operation(team.actor, cluster.operations.get().pk).error_message
    assert message == f"{TEAM_TEXTS['region_unreachable']} It has been unreachable since {since:%Y-%m-%d %H:%M} UTC."
    periodic.sync_region_records()
    assert get_region().unreachable_since == since
    Cluster.objects.filter(pk=cluster.pk).update(due_at=Now() + timedelta(minutes=5))
    periodic.sync_region_records()
    assert (get_region().unreachable_since, get_region().unreachable_reason) == (None, "")
    assert get_region().answered_at is not None
    cluster.refresh_from_db()
    assert cluster.failures == 0
    assert cluster.due_at is not None
    assert Cluster.objects.filter(pk=cluster.pk, due_at__lt=Now() + timedelta(seconds=1)).exists()


def test_response_time_is_not_rewritten_on_every_response(region: FakeRegion) -> None:
    regions.record_reachable(get_region())
    before = get_region().answered_at
    regions.record_reachable(get_region())
    assert get_region().answered_at == before


def test_unexpected_error_in_one_region_does_not_affect_others(make_region: RegionFactory) -> None:
    berlin = make_region("berlin")
    region = executor.backend_of("pretend", "pretend")
    assert isinstance(region, FakeRegion)
    region.faults["read_region_record"] = [ValueError("surprise")]
    periodic.sync_region_records()
    assert get_region().unreachable_reason == "An unexpected error occurred. See the clock process's log."
    assert get_region("berlin").unreachable_since is None
    assert berlin.region_record["beat"]


@pytest.mark.faults
def test_slow_region_is_unreachable_and_not_called_again_until_it_responds(make_region: RegionFactory) -> None:
    make_region("berlin")
    may_respond, has_responded = threading.Event(), threading.Event()
    calls = []

    def probe(backend: ClusterBackend) -> str:
        if backend is executor.backend_of("pretend", "pretend"):
            calls.append(backend)
            may_respond.wait(60)
            has_responded.set()
        return "here"

    def responses(seconds: float) -> dict[str, object]:
        found = periodic.call_regions([get_region(), get_region("berlin")], probe, seconds)
        return {region.slug: response for region, response in found}

    for _ in range(2):
        found = responses(5)
        assert isinstance(found["pretend"], RegionUnreachable)
        assert found["berlin"] == "here"
    assert len(calls) == 1
    may_respond.set()
    assert has_responded.wait(60)
    while isinstance(responses(60)["pretend"], RegionUnreachable):
        pass  # the earlier call's thread is still exiting
    assert responses(60) == {"pretend": "here", "berlin": "here"}


def test_malformed_region_record_does_not_affect_other_regions(make_region: RegionFactory) -> None:
    berlin = make_region("berlin")
    berlin.region_record = {"beat": "many"}
    periodic.sync_region_records()
    assert executor.backend_of("pretend", "pretend").read_region_record()["beat"]


def test_check_regions_reports_each_regions_status(
    make_region: RegionFactory, capsys: pytest.CaptureFixture[str]
) -> None:
    make_region("berlin")
    check = partial(call_command, "check_regions", "pretend", "berlin")
    check()
    assert capsys.readouterr().out == "berlin: reachable\npretend: reachable\n"
    region = executor.backend_of("pretend", "pretend")
    assert isinstance(region, FakeRegion)
    region.faults["read_region_record"] = [RegionUnreachable("Renew the credentials.")]
    with pytest.raises(CommandError, match="1 of 2 regions cannot be used"):
        check()
    assert capsys.readouterr().out == "berlin: reachable\npretend: Renew the credentials.\n"
    with pytest.raises(CommandError, match="Unknown region “mars”"):
        call_command("check_regions", "mars")


def test_deletion_in_an_unreachable_region_can_be_forced(team: Person, region: FakeRegion) -> None:
    cluster = create(team).cluster
    reconcile_repeatedly(cluster)
    operation = services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    region.faults["observe"] = [RegionUnreachable("No response.")]
    reconcile_repeatedly(cluster, times=1)
    assert selectors.operation(team.actor, operation.pk).can_force
