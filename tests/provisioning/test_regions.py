"""Regions: capacity, placement, maintenance, draining and reachability."""

from __future__ import annotations

import threading
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from django.conf import settings
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from common.errors import Conflict, Permanent
from provisioning import executor, reconciler, selectors, services, sweeper
from provisioning.backends.base import ClusterBackend
from provisioning.errors import InvalidSpec, NoPlace, RegionUnreachable
from provisioning.models import Cluster, Operation, Region
from provisioning.services import regions, schedules
from provisioning.spec import ReleaseState
from provisioning.states import ConditionType, OperationState, RegionState
from tenants.actor import SYSTEM
from tests.factories import Person
from tests.provisioning.conftest import ask, make_clusters, put_on_plan
from tests.provisioning.pretend import PretendRegion
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("nothing_else")]

Make = Callable[..., PretendRegion]


@pytest.fixture
def make_region(region: PretendRegion) -> Make:
    """A factory for additional in-memory regions, next to the default `pretend` region."""
    backends: dict[str, PretendRegion] = {"pretend": region}
    executor.BACKENDS["pretend"] = backends.__getitem__

    def make(slug: str, **fields: Any) -> PretendRegion:
        Region.objects.create(
            slug=slug, **{"name": slug.title(), "backend": "pretend", "domain": f"{slug}.example", **fields}
        )
        return backends.setdefault(slug, PretendRegion(release=ReleaseState.READY))

    Region.objects.exclude(slug="pretend").update(is_open=False)
    return make


@pytest.fixture
def team(alice: Person) -> Person:
    """A user whose plan allows enough clusters for these tests."""
    put_on_plan(alice, "team")
    return alice


def say(slug: str = "pretend", **fields: Any) -> None:
    Region.objects.filter(pk=slug).update(**fields)


def named(slug: str = "pretend") -> Region:
    return Region.objects.get(pk=slug)


def create(person: Person, **overrides: Any) -> Operation:
    return services.create_cluster(actor=person.actor, request=ask(**overrides))


def work(cluster: Cluster, times: int = 12) -> None:
    for _ in range(times):
        Cluster.objects.filter(pk=cluster.pk).update(due_at=Now(), lease_expires_at=None)
        reconciler.turn(cluster.pk)
    cluster.refresh_from_db()


# --- Capacity --------------------------------------------------------------------------------------------------------


def test_cluster_count_follows_every_kind_of_write(team: Person, region: PretendRegion) -> None:
    clusters = [create(team, name=name).cluster for name in "abc"]
    assert named().placed == 3
    make_clusters(team.organization, 4)
    assert named().placed == 7
    Cluster.objects.filter(pk=clusters[0].pk).update(deleted_at=Now())
    assert named().placed == 6
    Cluster.objects.filter(pk=clusters[0].pk).update(deleted_at=Now())
    assert named().placed == 6, "a soft-deleted cluster must be subtracted only once"
    Operation.objects.filter(cluster__region="pretend").delete()
    Cluster.objects.filter(region="pretend").delete()
    assert named().placed == 0


def test_dry_run_uses_no_capacity(team: Person, region: PretendRegion) -> None:
    services.preview(services.create_cluster, actor=team.actor, request=ask())
    assert named().placed == 0


def test_cluster_uses_capacity_until_fully_deleted(team: Person, region: PretendRegion) -> None:
    say(max_clusters=1)
    cluster = create(team).cluster
    work(cluster)
    with pytest.raises(NoPlace, match="it is full"):
        create(team, name="next")
    services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    with pytest.raises(NoPlace):
        create(team, name="next")
    work(cluster)
    assert cluster.deleted_at is not None
    create(team, name="next")


def test_forced_deletion_frees_capacity(team: Person, region: PretendRegion) -> None:
    cluster = create(team).cluster
    work(cluster)
    operation = services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    Operation.objects.filter(pk=operation.pk).update(error_code="region_unreachable", error_message="No.")
    services.force_operation(actor=team.actor, operation_id=operation.pk)
    assert named().placed == 0


def test_drill_needs_capacity(team: Person, region: PretendRegion) -> None:
    backup = make_backup(make_healthy(create(team).cluster))
    say(max_clusters=1)
    with pytest.raises(NoPlace, match="full"):
        services.drill_backup(actor=team.actor, backup_id=backup.pk)
    say(max_clusters=2)
    services.drill_backup(actor=team.actor, backup_id=backup.pk)
    assert named().placed == 2


# --- Placement -------------------------------------------------------------------------------------------------------


def test_automatic_placement_costs_one_extra_query(team: Person, region: PretendRegion) -> None:
    say(max_clusters=9)
    create(team, name="first")  # warm up: some queries run only once per process

    def count_queries(**overrides: Any) -> int:
        with CaptureQueriesContext(connection) as queries:
            create(team, **overrides)
        return len([query for query in queries if "SAVEPOINT" not in (query["sql"] or "")])

    assert (count_queries(name="second"), count_queries(name="third", region="")) == (10, 11)


def test_least_utilized_region_is_the_default(team: Person, make_region: Make) -> None:
    say(max_clusters=4)
    make_region("berlin", max_clusters=2)
    found = [create(team, name=f"c{number}", region="").cluster.region_id for number in range(6)]
    assert found == ["berlin", "pretend", "pretend", "berlin", "pretend", "pretend"]
    with pytest.raises(NoPlace) as caught:
        create(team, name="one more", region="")
    assert "berlin: it is full" in caught.value.message
    assert "pretend: it is full" in caught.value.message
    assert "local: it takes no new clusters" in caught.value.message


def test_labels_select_a_region_and_a_named_region_must_have_them(team: Person, make_region: Make) -> None:
    make_region("berlin", labels=["country=de", "class=gold"], max_clusters=10)
    make_region("munich", labels=["country=de"], max_clusters=100)
    assert create(team, name="a", region="", labels=("class=gold",)).cluster.region_id == "berlin"
    assert create(team, name="b", region="", labels=("country=de",)).cluster.region_id == "munich"
    with pytest.raises(InvalidSpec, match="cannot accept this cluster: it is not class=gold"):
        create(team, name="c", region="munich", labels=("class=gold",))
    with pytest.raises(NoPlace, match="munich: it is not class=silver"):
        create(team, name="c", region="", labels=("class=silver",))
    with pytest.raises(InvalidSpec, match="is not a valid label"):
        create(team, name="c", region="", labels=("gold",))


def test_region_that_is_unreachable_or_in_maintenance_is_skipped_unless_named(team: Person, make_region: Make) -> None:
    make_region("berlin")
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    assert create(team, name="a", region="").cluster.region_id == "berlin"
    regions.note_silence("berlin", "No response.")
    with pytest.raises(NoPlace, match=r"berlin: it has not answered since .* pretend: it has been in maintenance"):
        create(team, name="b", region="")
    assert create(team, name="b").cluster.region_id == "pretend"
    assert create(team, name="c", region="berlin").cluster.region_id == "berlin"


def test_clone_defaults_to_the_backups_region_and_can_use_another(team: Person, make_region: Make) -> None:
    berlin = make_region("berlin", max_clusters=100)
    source = create(team).cluster
    work(source)
    backup = make_backup(source)
    near = create(team, name="near", region="", from_backup=backup.pk).cluster
    far = create(team, name="far", region="berlin", from_backup=backup.pk).cluster
    say(is_open=False)
    elsewhere = create(team, name="elsewhere", region="", from_backup=backup.pk).cluster
    assert [cluster.region_id for cluster in (near, far, elsewhere)] == ["pretend", "berlin", "berlin"]
    work(far)
    assert far.was_healthy
    assert "restore" in berlin.verbs()


# --- Maintenance -----------------------------------------------------------------------------------------------------


def test_changes_wait_during_maintenance_and_the_region_is_not_touched(team: Person, region: PretendRegion) -> None:
    steady = create(team, name="steady").cluster
    work(steady)
    regions.begin_maintenance(actor=SYSTEM, slug="pretend", note="Kubernetes is being upgraded.")
    region.calls.clear()
    waiting = create(team, name="waiting")
    for cluster in (waiting.cluster, steady):
        work(cluster, times=3)
    services.suspend_cluster(actor=team.actor, cluster_id=steady.pk)
    work(steady, times=3)
    view = selectors.operation(team.actor, waiting.pk)
    assert (view.state, view.error_code) == (OperationState.RUNNING, "in_maintenance")
    since = f"{named().maintenance_since:%Y-%m-%d %H:%M}"
    assert view.waits_for.startswith(f"The region “Pretend” has been in maintenance since {since} UTC. Kubernetes is")
    assert region.is_running(steady.pk)
    for task in (sweeper.keep_registers, sweeper.publish_keys, sweeper.tidy_stores, sweeper.take_inventories):
        task()
    assert region.verbs() == []
    assert region.register == {}

    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    for cluster in (waiting.cluster, steady):
        cluster.refresh_from_db()
        assert cluster.failures == 0
        work(cluster)
    assert waiting.cluster.was_healthy
    assert not region.is_running(steady.pk)
    waiting.refresh_from_db()
    assert waiting.state == OperationState.SUCCEEDED


def test_region_errors_during_maintenance_do_not_fail_operations(team: Person, region: PretendRegion) -> None:
    operation = create(team)
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    region.faults["observe"] = [Permanent("Half an API server."), RegionUnreachable("No response.")]
    for _ in range(2):
        work(operation.cluster, times=1)
        view = selectors.operation(team.actor, operation.pk)
        assert (view.is_open, view.error_code, view.can_force) == (True, "in_maintenance", False)


def test_deletion_waits_during_maintenance_and_cannot_be_forced(team: Person, region: PretendRegion) -> None:
    cluster = create(team).cluster
    work(cluster)
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    operation = services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    work(cluster, times=3)
    assert cluster.pk in region.clusters
    assert not selectors.operation(team.actor, operation.pk).can_force


def test_stalled_cluster_stays_stalled_and_stopped_during_maintenance(team: Person, region: PretendRegion) -> None:
    cluster = create(team).cluster
    work(cluster)
    region.faults["start"] = [Permanent("Refused.")]
    region.kill(cluster.pk)
    services.resize_cluster(actor=team.actor, cluster_id=cluster.pk, plan_type="small-plus")
    work(cluster, times=3)
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    region.calls.clear()
    work(cluster, times=3)
    assert region.verbs() == []
    stalled = [condition["status"] for condition in cluster.conditions if condition["type"] == ConditionType.STALLED]
    assert stalled == ["True"]


def test_scheduled_backups_wait_until_maintenance_ends(team: Person, region: PretendRegion) -> None:
    cluster = make_healthy(create(team).cluster)
    services.update_cluster(actor=team.actor, cluster_id=cluster.pk, backup_every_hours=1)
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    assert schedules.start_due_backups() == 0
    regions.end_maintenance(actor=SYSTEM, slug="pretend")
    assert schedules.start_due_backups() == 1


@pytest.mark.parametrize(
    ("actions", "states"),
    [
        ((regions.begin_maintenance, regions.end_maintenance), (RegionState.MAINTENANCE, RegionState.OPEN)),
        ((regions.begin_draining, regions.end_draining), (RegionState.DRAINING, RegionState.OPEN)),
    ],
)
def test_repeating_a_state_change_is_a_conflict(
    region: PretendRegion, actions: tuple[Callable[..., Region], ...], states: tuple[RegionState, ...]
) -> None:
    with pytest.raises(Conflict):
        actions[1](actor=SYSTEM, slug="pretend")
    for action, state in zip(actions, states, strict=True):
        assert action(actor=SYSTEM, slug="pretend").state is state
        with pytest.raises(Conflict):
            action(actor=SYSTEM, slug="pretend")


# --- Draining --------------------------------------------------------------------------------------------------------


def test_draining_region_rejects_new_clusters_and_manages_existing_ones(team: Person, region: PretendRegion) -> None:
    cluster = create(team).cluster
    work(cluster)
    regions.begin_draining(actor=SYSTEM, slug="pretend")
    with pytest.raises(InvalidSpec, match="has been emptied since"):
        create(team, name="next")
    services.suspend_cluster(actor=team.actor, cluster_id=cluster.pk)
    work(cluster)
    services.resume_cluster(actor=team.actor, cluster_id=cluster.pk)
    work(cluster)
    assert region.is_running(cluster.pk)


def test_closed_region_stays_closed_after_draining(region: PretendRegion) -> None:
    say(is_open=False)
    regions.begin_draining(actor=SYSTEM, slug="pretend")
    assert regions.end_draining(actor=SYSTEM, slug="pretend").state is RegionState.CLOSED


def test_each_cluster_gets_relocation_instructions(
    team: Person, make_region: Make, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = ("plain", "backed up", "deleting", "suspended")
    plain, kept, deleting, suspended = (make_healthy(create(team, name=name).cluster) for name in names)
    backup = make_backup(kept)
    services.drill_backup(actor=team.actor, backup_id=backup.pk)
    services.request_deletion(actor=team.actor, cluster_id=deleting.pk)
    services.suspend_cluster(actor=team.actor, cluster_id=suspended.pk)
    monkeypatch.setattr(settings, "BACKUP_STORE", {})
    assert "no backup store" in ways()["plain"]
    monkeypatch.setattr(settings, "BACKUP_STORE", {"bucket": "ours"})
    assert ways()["plain"] == "It cannot be moved until another region accepts new clusters."
    make_region("berlin")
    with CaptureQueriesContext(connection) as queries:
        found = ways()
    assert len(queries) == 3, "two queries, plus one by this test"
    assert found["plain"].startswith("The owner must back it up, create a cluster from the backup in berlin")
    assert "take a new backup" in found["backed up"]
    assert found["deleting"].startswith("No action needed: it will be deleted after")
    assert found["suspended"].startswith("The owner must resume it, back it up")
    drill = next(text for name, text in found.items() if name.startswith("drill"))
    assert drill.startswith("No action needed: it is a temporary copy")
    assert plain.region_id == "pretend"


def ways() -> dict[str, str]:
    return {relocation.row.name: relocation.instructions for relocation in regions.departures(named(), 10)}


# --- Reachability ----------------------------------------------------------------------------------------------------


def test_unreachable_region_is_recorded_with_its_reason_and_recovers(team: Person, region: PretendRegion) -> None:
    cluster = create(team).cluster
    region.faults["read_register"] = [RegionUnreachable("The region is unreachable.")] * 2
    region.faults["observe"] = [RegionUnreachable("The region is unreachable.")] * 2
    sweeper.keep_registers()
    since = named().silent_since
    assert since is not None
    assert named().silence == "The region is unreachable."
    region.calls.clear()
    sweeper.publish_keys()
    sweeper.take_inventories()
    assert region.verbs() == ["publish_keys"], "an unreachable region only gets record reads and key updates"
    work(cluster, times=1)
    message = selectors.operation(team.actor, cluster.operations.get().pk).error_message
    assert message == f"The region is unreachable. This has been so since {since:%Y-%m-%d %H:%M} UTC."
    sweeper.keep_registers()
    assert named().silent_since == since
    Cluster.objects.filter(pk=cluster.pk).update(due_at=Now() + timedelta(minutes=5))
    sweeper.keep_registers()
    assert (named().silent_since, named().silence) == (None, "")
    assert named().answered_at is not None
    cluster.refresh_from_db()
    assert cluster.failures == 0
    assert cluster.due_at is not None
    assert Cluster.objects.filter(pk=cluster.pk, due_at__lt=Now() + timedelta(seconds=1)).exists()


def test_response_time_is_not_rewritten_on_every_response(region: PretendRegion) -> None:
    regions.note_answer(named())
    before = named().answered_at
    regions.note_answer(named())
    assert named().answered_at == before


def test_unexpected_error_in_one_region_does_not_affect_others(make_region: Make) -> None:
    berlin = make_region("berlin")
    region = executor.backend_of("pretend", "pretend")
    assert isinstance(region, PretendRegion)
    region.faults["read_register"] = [ValueError("surprise")]
    sweeper.keep_registers()
    assert named().silence == "Something unexpected went wrong. The clock's log has it."
    assert named("berlin").silent_since is None
    assert berlin.register["beat"]


def test_slow_region_is_unreachable_and_not_called_again_until_it_responds(make_region: Make) -> None:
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
        found = sweeper.ask_all([named(), named("berlin")], probe, seconds)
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


def test_malformed_region_record_does_not_affect_other_regions(make_region: Make) -> None:
    berlin = make_region("berlin")
    berlin.register = {"beat": "many"}
    sweeper.keep_registers()
    assert executor.backend_of("pretend", "pretend").read_register()["beat"]


def test_check_regions_reports_each_regions_status(make_region: Make, capsys: pytest.CaptureFixture[str]) -> None:
    make_region("berlin")
    check = partial(call_command, "check_regions", "pretend", "berlin")
    check()
    assert capsys.readouterr().out == "berlin: answers\npretend: answers\n"
    region = executor.backend_of("pretend", "pretend")
    assert isinstance(region, PretendRegion)
    region.faults["read_register"] = [RegionUnreachable("Renew the credentials.")]
    with pytest.raises(CommandError, match="1 of 2 regions cannot be used"):
        check()
    assert capsys.readouterr().out == "berlin: answers\npretend: Renew the credentials.\n"
    with pytest.raises(CommandError, match="no region “mars”"):
        call_command("check_regions", "mars")


def test_deletion_in_an_unreachable_region_can_be_forced(team: Person, region: PretendRegion) -> None:
    cluster = create(team).cluster
    work(cluster)
    operation = services.request_deletion(actor=team.actor, cluster_id=cluster.pk, purge=True)
    region.faults["observe"] = [RegionUnreachable("No response.")]
    work(cluster, times=1)
    assert selectors.operation(team.actor, operation.pk).can_force
