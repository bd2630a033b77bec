"""Clusters on a former engine: workers only observe them until the owner requests a change."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db.models.functions import Now

from billing.errors import LimitReached
from billing.plans import FREE
from provisioning import errors, reconciler, selectors, services
from provisioning.backends.base import FoundCluster
from provisioning.domain.enums import BackupReason
from provisioning.domain.former import FormerEngine
from provisioning.errors import BackupNotUsable, InvalidSpec, Unmanaged
from provisioning.former.requests import delete_former_data, start_on_new_engine, stop_former_engine
from provisioning.models import Backup, Cluster, Operation, Orphan, Size
from provisioning.reconciler import periodic
from provisioning.services import orphans, stale_database
from provisioning.services.cluster import schedules
from tenants.errors import NameTaken
from tenants.paging import parse_page
from tests.conftest import RestClient, WebClient
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import migrate_catalogue
from tests.provisioning.rows import make_backup, make_healthy, put_on_former_engine

pytestmark = [pytest.mark.product, pytest.mark.django_db]

LOCATION = "Volume data-broker-0"
RUNNING, STOPPED = FormerEngine(True, (LOCATION,)), FormerEngine(False, (LOCATION,))
PAST = Now() - timedelta(days=1)


class WorkerCrash(BaseException):
    """Aborts a reconciliation before it records anything."""


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    """A cluster before the upgrade of Flowplane."""
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=cluster_request(name="old")).cluster)
    region.former_engines[cluster.pk] = RUNNING
    return cluster


@pytest.fixture
def old(healthy: Cluster) -> Cluster:
    """The same cluster after the upgrade, on a former engine."""
    return put_on_former_engine(healthy)


@pytest.fixture
def owner(alice: Person, healthy: Cluster) -> dict[str, Any]:
    """The actor and cluster arguments for a service call by the owner."""
    return {"actor": alice.actor, "cluster_id": healthy.pk}


def reconcile_fully(cluster: Cluster) -> None:
    """Reconcile the cluster more often than any change needs."""
    for _ in range(6):
        Cluster.objects.filter(pk=cluster.pk).update(due_at=Now(), start_after=None)
        reconciler.reconcile_once(cluster.pk)
    cluster.refresh_from_db()


def run_to_completion(operation: Operation) -> list[str]:
    """Reconcile until the operation succeeds, and return its completed steps."""
    reconcile_fully(operation.cluster)
    operation.refresh_from_db()
    assert operation.state == "succeeded", operation.error_message
    return [step.kind for step in operation.steps.filter(state="done")]


def test_rest_shows_what_a_worker_observed(
    alice: Person, old: Cluster, region: FakeRegion, api: Callable[[Person], RestClient]
) -> None:
    client, url = api(alice), f"/api/v1/clusters/{old.pk}"
    make_backup(old)
    assert client.get(url).json()["former_engine"]["is_running"] is None
    reconcile_fully(old)
    former = client.get(url).json()["former_engine"]
    assert (former["is_running"], former["data_locations"], former["backups"]) == (True, [LOCATION], 1)
    assert "no longer runs release 8.5.8" in former["reason"]
    assert old.due_at is not None

    region.former_engines[old.pk] = STOPPED
    reconcile_fully(old)
    shown = client.get(url).json()
    assert (shown["former_engine"]["is_running"], shown["phase"]) == (False, "unhealthy")
    assert not selectors.cluster(alice.actor, old.pk).is_available
    assert region.calls == []


def test_unreachable_region_keeps_the_last_observation(old: Cluster, region: FakeRegion) -> None:
    reconcile_fully(old)
    observed_at = old.former_engine_observed_at
    region.faults["observe_former"] = [errors.RegionUnreachable("No response.")]
    Cluster.objects.filter(pk=old.pk).update(due_at=Now())
    reconciler.reconcile_once(old.pk)
    old.refresh_from_db()
    assert (old.former_engine_runs, old.former_engine_observed_at, old.lease_expires_at) == (True, observed_at, None)
    reconcile_fully(old)
    assert old.former_engine_observed_at != observed_at


@pytest.mark.parametrize(
    ("change", "arguments"),
    [
        (services.suspend_cluster, {}),
        (services.revoke_access, {}),
        (services.back_up_cluster, {}),
        (services.resize_cluster, {"size": "small-plus"}),
        (services.upgrade_cluster, {"release": CURRENT_RELEASE}),
    ],
)
def test_engine_changes_are_rejected(
    alice: Person, old: Cluster, region: FakeRegion, change: Callable[..., Any], arguments: dict[str, str]
) -> None:
    operations = Operation.objects.filter(cluster=old).count()
    with pytest.raises(Unmanaged, match="The engine and its data are left as they are"):
        change(actor=alice.actor, cluster_id=old.pk, **arguments)
    assert Operation.objects.filter(cluster=old).count() == operations


def test_renaming_frees_the_name_for_a_new_cluster(alice: Person, old: Cluster) -> None:
    with pytest.raises(NameTaken, match="already"):
        services.create_cluster(actor=alice.actor, request=cluster_request(name="old"))
    services.update_cluster(actor=alice.actor, cluster_id=old.pk, name="older")
    services.create_cluster(actor=alice.actor, request=cluster_request(name="old"))


def test_cluster_counts_toward_the_plan_limit_only_on_the_new_engine(alice: Person, old: Cluster) -> None:
    for number in range(FREE.max_clusters):
        services.create_cluster(actor=alice.actor, request=cluster_request(name=f"c{number}"))
    with pytest.raises(LimitReached):
        start_on_new_engine(actor=alice.actor, cluster_id=old.pk)


@pytest.mark.usefixtures("fake_local_region")
@pytest.mark.parametrize(
    ("change", "arguments", "overdue"),
    [
        (services.suspend_cluster, {}, {}),
        (services.revoke_access, {}, {}),
        (services.back_up_cluster, {}, {}),
        (services.resize_cluster, {"size": "small-plus"}, {}),
        (services.upgrade_cluster, {"release": LATER_RELEASE}, {"rollout_deadline": PAST}),
        (services.request_deletion, {}, {"delete_after": PAST}),
        (services.request_deletion, {"purge": True}, {}),
    ],
)
def test_changes_pending_at_the_flowplane_upgrade_are_cancelled(
    healthy: Cluster,
    owner: dict[str, Any],
    region: FakeRegion,
    change: Callable[..., Operation],
    arguments: dict[str, Any],
    overdue: dict[str, Any],
) -> None:
    Cluster.objects.filter(pk=healthy.pk).update(channel="next")
    operation = change(**owner, **arguments)
    schedule = {"backup_every_hours": 1, "backup_due_at": PAST, "drill_every_days": 1, "drill_due_at": PAST}
    old = put_on_former_engine(healthy, **schedule, **overdue)
    old.backups.update(release=old.release)
    make_backup(old)

    reconcile_fully(old)
    assert schedules.start_due_backups() == schedules.start_due_drills() == 0
    periodic.clean_up_regions()

    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == ("cancelled", "unmanaged")
    assert (region.calls, old.deleted_at) == ([], None)
    assert not Orphan.objects.filter(cluster_id=old.pk).exists()


def test_a_pending_deletion_can_be_undone_at_any_time(old: Cluster, owner: dict[str, Any], region: FakeRegion) -> None:
    reconcile_fully(put_on_former_engine(old, lifecycle="deleted", delete_after=PAST))
    with pytest.raises(errors.AlreadyDeleting, match="paused"):
        stop_former_engine(**owner)
    run_to_completion(services.undo_deletion(**owner))
    assert (selectors.cluster(**owner).phase, region.calls) == ("healthy", [])


def test_a_restore_tests_copy_is_listed_and_its_pending_deletion_can_be_confirmed(
    alice: Person, old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    put_on_former_engine(old, lifecycle="deleted", delete_after=PAST, drill_of=make_backup(old))
    assert [view.row for view in selectors.clusters_of(alice.actor, parse_page("", "")).items] == [old]
    run_to_completion(services.request_deletion(**owner, purge=True))
    assert region.former_engines == {}


def test_cluster_can_move_after_its_former_engine_is_stopped_and_its_data_deleted(
    old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    with pytest.raises(errors.FormerEngineRunning):
        delete_former_data(**owner)
    assert run_to_completion(stop_former_engine(**owner)) == ["stop_former"]
    assert (region.former_engines[old.pk], selectors.cluster(**owner).phase) == (STOPPED, "suspended")
    with pytest.raises(Unmanaged):
        services.resume_cluster(**owner)

    services.update_cluster(**owner, is_protected=True)
    with pytest.raises(errors.DeletionProtected):
        delete_former_data(**owner)
    services.update_cluster(**owner, is_protected=False)
    assert run_to_completion(delete_former_data(**owner)) == ["delete_former"]
    assert region.former_engines[old.pk] == FormerEngine()

    run_to_completion(start_on_new_engine(**owner))
    view = selectors.cluster(**owner)
    assert (view.phase, view.former_engine) == ("healthy", None)


def test_deletion_stops_the_engine_permanently_and_keeps_data_during_the_undo_window(
    old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    backup = make_backup(old)
    preview = services.preview(services.request_deletion, **owner)
    assert list(preview.steps) == ["stop_former", "undo_window", "remove", "close"]
    assert not preview.is_reversible
    first = services.request_deletion(**owner)
    reconcile_fully(old)
    run_to_completion(services.cancel_operation(actor=owner["actor"], operation_id=first.pk))
    assert (region.former_engines[old.pk], selectors.cluster(**owner).phase) == (STOPPED, "suspended")

    deletion = services.request_deletion(**owner)
    Cluster.objects.filter(pk=old.pk).update(delete_after=PAST)
    run_to_completion(deletion)
    assert deletion.deletion_report is not None
    assert (deletion.deletion_report["removed"], region.former_engines) == ([LOCATION], {})
    assert Backup.objects.get(pk=backup.pk).state == "completed"


def test_move_supports_dry_run_preconditions_and_idempotency(
    alice: Person, old: Cluster, region: FakeRegion, api: Callable[[Person], RestClient]
) -> None:
    client, url = api(alice), f"/api/v1/clusters/{old.pk}/start-on-new-engine"
    preview = client.post(f"{url}?dry_run=true").json()
    assert preview["changes"] == {"release": ["8.5.8", CURRENT_RELEASE]}
    assert (preview["reversible"], preview["interrupts_engine"]) == (False, True)
    assert client.post(url, headers={"If-Match": '"99"'}).status_code == 412
    reconcile_fully(old)
    assert region.calls == []

    headers = {"If-Match": f'"{old.spec_generation}"', "Idempotency-Key": "move-it-once"}
    first, again = (client.post(url, headers=headers).json() for _ in range(2))
    assert first["id"] == again["id"] == client.post(url).json()["id"]
    run_to_completion(Operation.objects.get(pk=first["id"]))
    assert (region.former_engines[old.pk], region.starts) == (STOPPED, 1)


def test_cluster_that_was_being_restored_starts_empty(old: Cluster, owner: dict[str, Any], region: FakeRegion) -> None:
    put_on_former_engine(old, timeline=3, data_source=make_backup(old), is_rolling_out=True, rollout_deadline=PAST)
    run_to_completion(start_on_new_engine(**owner))
    assert region.clusters[old.pk].nodes[0].timeline == 0
    assert not {"restore", "discard_previous"} & set(region.verbs())


def test_multi_node_cluster_keeps_its_size_if_the_new_engine_runs_it(old: Cluster, owner: dict[str, Any]) -> None:
    put_on_former_engine(old, region="local", size="resilient", partitions=3)
    assert "plan_type" not in services.preview(start_on_new_engine, **owner).changes
    Size.objects.filter(slug="resilient").update(replication_factor=2)
    with pytest.raises(InvalidSpec, match="Available: micro, small, "):
        start_on_new_engine(**owner)
    assert start_on_new_engine(**owner, size="small").changes["partitions"] == [3, 1]


def test_former_engine_keeps_serving_if_the_region_lacks_the_new_release(
    old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    region.faults["prepare"] = [errors.ReleaseUnavailable("It is not installed.")]
    operation = start_on_new_engine(**owner)
    reconcile_fully(old)
    assert region.former_engines[old.pk] == RUNNING
    with pytest.raises(errors.OperationInProgress):
        services.suspend_cluster(**owner)
    assert not services.preview(services.request_deletion, **owner).is_reversible
    run_to_completion(services.retry_operation(actor=owner["actor"], operation_id=operation.pk))


@pytest.mark.parametrize("moment", ["faults", "faults_after"])
@pytest.mark.parametrize("verb", ["prepare", "stop_former", "start"])
def test_move_survives_a_worker_crash(
    old: Cluster, owner: dict[str, Any], region: FakeRegion, verb: str, moment: str
) -> None:
    operation = start_on_new_engine(**owner)
    getattr(region, moment)[verb] = [WorkerCrash()]
    with pytest.raises(WorkerCrash):
        reconcile_fully(old)
    Cluster.objects.filter(pk=old.pk).update(lease_expires_at=Now())
    run_to_completion(operation)
    assert (region.former_engines[old.pk], region.starts) == (STOPPED, 1)


def test_request_in_a_stale_database_waits_for_an_operator(
    old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    stop_former_engine(**owner)
    stale_database.mark_stale()
    reconcile_fully(old)
    assert region.calls == []


def test_slow_deletion_of_old_data_does_not_block_the_new_engine(
    old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    run_to_completion(start_on_new_engine(**owner))
    region.slow = True
    deletion = delete_former_data(**owner)
    region.kill(old.pk)
    reconcile_fully(old)
    assert region.is_running(old.pk)
    region.slow = False
    region.finish()
    assert run_to_completion(deletion) == ["delete_former"]


@pytest.mark.usefixtures("fake_local_region")
def test_former_backups_are_exempt_from_retention_and_can_only_be_deleted(
    alice: Person, old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    backup = make_backup(put_on_former_engine(old, backups_kept=1), reason="scheduled")
    run_to_completion(start_on_new_engine(**owner))
    assert selectors.cluster(**owner).backed_up_at is None, (
        "a former engine's backup does not protect the new engine's data"
    )
    for _ in range(2):
        run_to_completion(services.back_up_cluster(**owner, reason=BackupReason.SCHEDULED))
    assert [row.state for row in old.backups.order_by("number")] == ["completed", "removing", "completed"]

    message = r"8\.5\.8, which Flowplane does not run any more"
    with pytest.raises(BackupNotUsable, match=message):
        services.create_cluster(actor=alice.actor, request=cluster_request(from_backup=backup.pk))
    with pytest.raises(BackupNotUsable, match=message):
        services.restore_backup(**owner, backup_id=backup.pk)
    with pytest.raises(BackupNotUsable, match=message):
        services.drill_backup(actor=alice.actor, backup_id=backup.pk)

    services.delete_backup(actor=alice.actor, backup_id=backup.pk)
    periodic.clean_up_regions()
    assert selectors.ref_of(backup) in region.dropped


@pytest.mark.parametrize("change", [start_on_new_engine, stop_former_engine, delete_former_data])
def test_a_cluster_without_a_former_engine_is_refused(owner: dict[str, Any], change: Callable[..., Operation]) -> None:
    with pytest.raises(errors.NoFormerEngine):
        change(**owner)


def test_console_guides_the_owner_through_the_move(
    alice: Person, bob: Person, old: Cluster, browser: Callable[[Person], WebClient]
) -> None:
    client, page = browser(alice), f"/clusters/{old.pk}"
    reconcile_fully(old)
    text = client.get(page).text
    assert all(label in text for label in ("Running", LOCATION, "Start on the new engine", "Stop the former engine"))
    assert "Delete old data" not in text
    assert "Start on the new engine" not in browser(bob).get(page).text
    assert "cannot start the former engine again" in client.get(f"{page}/start-on-new-engine").text

    client.confirm(f"{page}/start-on-new-engine", {"generation": old.spec_generation, "plan_type": "small"})
    reconcile_fully(old)
    assert all(label in client.get(page).text for label in ("Healthy", LOCATION, "Delete old data"))

    form = {"generation": old.spec_generation}
    assert client.confirm(f"{page}/delete-former-data", form).status_code == 422
    client.confirm(f"{page}/delete-former-data", {**form, "typed_name": "old"})
    reconcile_fully(old)
    assert LOCATION not in client.get(page).text


def test_deleting_old_data_never_stops_a_restarted_former_engine(
    old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    put_on_former_engine(old, former_engine_runs=False)
    deletion = delete_former_data(**owner)
    reconcile_fully(old)
    deletion.refresh_from_db()
    assert (deletion.state, deletion.error_code) == ("failed", "former_engine_is_back")
    assert (old.is_observe_only, selectors.cluster(**owner).phase, region.calls) == (True, "healthy", [])


def test_a_database_from_before_the_move_deletes_nothing(
    old: Cluster, owner: dict[str, Any], region: FakeRegion
) -> None:
    region.former_engines[old.pk] = FormerEngine(has_successor=True)
    stale_database.mark_stale()
    reconcile_fully(old)
    services.request_deletion(**owner, purge=True)
    reconcile_fully(old)
    assert (old.pause_reason, region.calls) == ("set_back", [])


@pytest.mark.usefixtures("fake_local_region")
def test_a_forced_deletion_from_before_the_upgrade_waits_for_an_operator(
    alice: Person, old: Cluster, region: FakeRegion
) -> None:
    orphans.record_force_delete(put_on_former_engine(old, deleted_at=Now()), by="Alice")
    migrate_catalogue()
    orphans.record_found(old.region, [FoundCluster(old.pk, {"release": "8.5.8"}, (LOCATION,))])
    periodic.clean_up_regions()
    assert region.calls == []

    orphans.remove(actor=alice.actor, orphan_id=Orphan.objects.get(cluster_id=old.pk).pk)
    periodic.clean_up_regions()
    assert region.verbs() == ["stop_former", "delete"]
