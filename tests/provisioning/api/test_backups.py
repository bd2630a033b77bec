"""The REST API for backups: taking, listing, scheduling, restoring, cloning, testing and deleting them."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext
from rest_framework.test import APIClient

from provisioning import services
from provisioning.domain.enums import BackupReason, BackupState, OperationState
from provisioning.models import Backup, Cluster, Operation
from tenants.models import AuditEvent
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person
from tests.provisioning.api.conftest import CLUSTERS, cluster_body
from tests.provisioning.api.responses import error_of
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import reconcile_until_idle
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = pytest.mark.django_db
Api = Callable[[Person], APIClient]
BACKUPS = "/api/v1/backups"


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    """A healthy cluster on the current release, in a channel that also has a later one."""
    request = cluster_request(channel="next", release=CURRENT_RELEASE)
    return make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster)


@pytest.fixture
def backup(healthy: Cluster) -> Backup:
    """A completed backup of the healthy cluster."""
    return make_backup(healthy)


def test_backup_is_taken_and_listed(api: Api, alice: Person, region: FakeRegion) -> None:
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    reconcile_until_idle(cluster)
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}"
    response = client.post(f"{url}/backups")
    assert response.status_code == 202, response.content
    assert [step["kind"] for step in response.json()["steps"]] == ["take_backup"]
    (pending,) = client.get(f"{url}/backups").json()["items"]
    assert (pending["state"], pending["reason"], pending["finished_at"]) == ("wanted", "asked_for", None)
    reconcile_until_idle(cluster)
    taken = client.get(f"{BACKUPS}/{pending['id']}").json()
    assert (taken["state"], taken["cluster_name"], taken["release"]) == ("completed", "orders", CURRENT_RELEASE)
    assert (taken["brokers"], taken["partitions"], taken["replication_factor"]) == (1, 1, 1)
    assert client.get(url).json()["last_backup_at"] == taken["created_at"]
    assert client.get(response["Location"]).json()["state"] == "succeeded"


def test_backup_does_not_supersede_another_operation(api: Api, alice: Person, healthy: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}"
    first = client.post(f"{url}/backups").json()
    assert error_of(client.post(f"{url}/backups")) == (409, "change_under_way", "")
    assert client.get(f"/api/v1/operations/{first['id']}").json()["state"] == "pending"
    cancelled = client.post(f"/api/v1/operations/{first['id']}/cancel").json()
    assert (cancelled["id"], cancelled["state"]) == (first["id"], "cancelled")
    resize = client.post(f"{url}/resize", {"plan_type": "small-plus"}, format="json").json()
    assert client.post(f"{url}/backups").status_code == 202
    assert client.get(f"/api/v1/operations/{resize['id']}").json()["state"] == "pending"


def test_backups_of_deleted_clusters_are_listed(api: Api, alice: Person, backup: Backup) -> None:
    Cluster.objects.filter(pk=backup.cluster_id).update(deleted_at=Now(), due_at=None)
    client = api(alice)
    assert client.get(f"{CLUSTERS}/{backup.cluster_id}/backups").status_code == 404
    (found,) = client.get(BACKUPS).json()["items"]
    assert (found["id"], found["cluster_is_gone"]) == (str(backup.pk), True)


def count_queries(client: APIClient, url: str) -> int:
    """Count a request's queries on provisioning tables. Prepared statements are captured without SQL, and all count."""
    with CaptureQueriesContext(connection) as queries:
        assert client.get(url).status_code == 200
    return sum(query["sql"] is None or "provisioning_" in query["sql"] for query in queries)


def test_backup_list_is_paged_with_a_constant_query_count(api: Api, alice: Person, healthy: Cluster) -> None:
    for age in range(3):
        row = make_backup(healthy)
        Backup.objects.filter(pk=row.pk).update(created_at=Now() - timedelta(hours=age))
    make_backup(healthy, state=BackupState.REMOVED)
    client = api(alice)
    assert [count_queries(client, f"{BACKUPS}?limit={limit}") for limit in (1, 3)] == [1, 1]
    numbers, cursor = [], ""
    for _ in range(3):
        page = client.get(f"{BACKUPS}?limit=1&cursor={cursor}").json()
        numbers += [item["number"] for item in page["items"]]
        cursor = page["next_cursor"]
    assert numbers == [1, 2, 3]
    assert cursor is None


def test_drills_add_no_queries_to_lists(api: Api, alice: Person, backup: Backup, region: FakeRegion) -> None:
    client, urls = api(alice), (CLUSTERS, "/api/v1/operations", BACKUPS)
    services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    before = [count_queries(client, url) for url in urls]
    other = make_healthy(services.create_cluster(actor=alice.actor, request=cluster_request(name="other")).cluster)
    verified = make_backup(other, verified_at=Now(), recovery_seconds=40.0, loss_seconds=3600.0)
    Cluster.objects.filter(drill_of=backup).update(deleted_at=Now())  # only one restore test may run at a time
    services.drill_backup(actor=alice.actor, backup_id=verified.pk)
    assert [count_queries(client, url) for url in urls] == before == [1, 3, 1]


# --- schedule ---------------------------------------------------------------------------------------------------------


def test_a_schedule_is_set_and_shown(api: Api, alice: Person, healthy: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}"
    assert client.get(url).json()["next_backup_at"] is None
    body = {"backup_every_hours": 6, "backups_kept": 10, "drill_every_days": 7}
    response = client.patch(url, body, format="json")
    assert (response.status_code, response.json()["state"]) == (202, "succeeded"), response.content
    shown = client.get(url).json()
    assert {name: shown[name] for name in body} == body
    assert shown["next_backup_at"] is not None
    assert shown["next_drill_at"] > shown["next_backup_at"]
    client.patch(url, {"backup_every_hours": 0}, format="json")
    assert client.get(url).json()["next_backup_at"] is None


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({"backup_every_hours": 745}, "backup_every_hours"),
        ({"backup_every_hours": -1}, "backup_every_hours"),
        ({"backups_kept": 0}, "backups_kept"),
        ({"drill_every_days": 10**30}, "drill_every_days"),
        ({"drill_every_days": "often"}, "drill_every_days"),
    ],
)
def test_a_schedule_has_bounds(api: Api, alice: Person, healthy: Cluster, body: Any, field: str) -> None:
    response = error_of(api(alice).patch(f"{CLUSTERS}/{healthy.pk}", body, format="json"))
    assert (response[0], response[2]) == (400, field)


# --- restoring and copying --------------------------------------------------------------------------------------------


def test_restore_replaces_the_clusters_data(api: Api, alice: Person, backup: Backup) -> None:
    client, url = api(alice), f"{CLUSTERS}/{backup.cluster_id}"
    body = {"backup": str(backup.pk)}
    preview = client.post(f"{url}/restore-backup?dry_run=true", body, format="json").json()
    assert preview["reversible"] is False
    assert "is permanently lost" in preview["way_back"]
    assert "restore_data" in [step["kind"] for step in preview["steps"]]
    response = client.post(f"{url}/restore-backup", body, format="json")
    assert (response.status_code, response.json()["kind"]) == (202, "restore_backup"), response.content
    assert response.json()["can_cancel"] is True
    source = {"backup": str(backup.pk), "cluster_id": str(backup.cluster_id)}
    assert client.get(url).json()["data_source"] == source
    undone = client.post(f"/api/v1/operations/{response.json()['id']}/cancel").json()
    assert undone["can_cancel"] is False
    assert client.get(url).json()["data_source"] is None


def test_restore_requires_the_delete_permission(api: Api, bob: Person, backup: Backup) -> None:
    response = api(bob).post(
        f"{CLUSTERS}/{backup.cluster_id}/restore-backup", {"backup": str(backup.pk)}, format="json"
    )
    assert error_of(response) == (403, "not_permitted", "")


@pytest.mark.parametrize(
    ("overrides", "code"),
    [
        ({"state": "failed"}, "backup_not_usable"),
        ({"state": "removed"}, "backup_not_usable"),
        ({"partitions": 3}, "backup_not_usable"),
        ({"release_id": LATER_RELEASE}, "backup_not_usable"),
    ],
)
def test_unusable_backup_is_rejected(api: Api, alice: Person, healthy: Cluster, overrides: Any, code: str) -> None:
    backup = make_backup(healthy, **overrides)
    body = {"backup": str(backup.pk)}
    response = api(alice).post(f"{CLUSTERS}/{healthy.pk}/restore-backup", body, format="json")
    assert error_of(response)[:2] == (409, code)


def test_unknown_or_malformed_backup_id_is_rejected(api: Api, alice: Person, healthy: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}/restore-backup"
    assert error_of(client.post(url, {"backup": str(uuid4())}, format="json"))[:2] == (404, "not_found")
    assert error_of(client.post(url, {"backup": "last"}, format="json")) == (400, "invalid_request", "backup")
    assert error_of(client.post(url, {}, format="json")) == (400, "invalid_request", "backup")


def test_cluster_is_created_from_a_backup(api: Api, alice: Person, backup: Backup) -> None:
    body = cluster_body(name="copy", channel="next", from_backup=str(backup.pk))
    preview = api(alice).post(f"{CLUSTERS}?dry_run=true", body, format="json").json()
    assert preview["changes"]["data_source"] == [None, str(backup.pk)]
    response = api(alice).post(CLUSTERS, body, format="json")
    assert response.status_code == 202, response.content
    copy = response.json()["cluster"]
    assert (copy["release"], copy["data_source"]["cluster_id"]) == (CURRENT_RELEASE, str(backup.cluster_id))
    assert "restore_data" in [step["kind"] for step in response.json()["operation"]["steps"]]


@pytest.mark.parametrize(
    ("overrides", "expected"),
    [
        ({"plan_type": "small"}, (409, "backup_not_usable", "plan_type")),
        ({"from_backup": "newest"}, (400, "invalid_request", "from_backup")),
        ({"from_backup": str(uuid4())}, (404, "not_found", "")),
    ],
)
def test_invalid_clone_request_is_rejected(
    api: Api, alice: Person, backup: Backup, overrides: Any, expected: tuple[int, str, str]
) -> None:
    Backup.objects.filter(pk=backup.pk).update(partitions=3)
    body = cluster_body(**{"name": "copy", "channel": "next", "from_backup": str(backup.pk), **overrides})
    assert error_of(api(alice).post(CLUSTERS, body, format="json")) == expected


# --- restore tests ----------------------------------------------------------------------------------------------------


def test_drill_runs_as_an_operation_and_records_its_result(api: Api, alice: Person, region: FakeRegion) -> None:
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    reconcile_until_idle(cluster)
    services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    client = api(alice)
    (backup,) = client.get(BACKUPS).json()["items"]
    preview = client.post(f"{BACKUPS}/{backup['id']}/drill?dry_run=true").json()
    assert [step["kind"] for step in preview["steps"]][-1] == "await_healthy"
    response = client.post(f"{BACKUPS}/{backup['id']}/drill")
    assert response.status_code == 202, response.content
    drill = response.json()
    assert drill["drill_of"] == backup["id"]
    assert client.get(f"{BACKUPS}/{backup['id']}").json()["current_drill"] == drill["id"]
    assert drill["id"] in [item["id"] for item in client.get("/api/v1/operations").json()["items"]]
    assert [item["id"] for item in client.get(CLUSTERS).json()["items"]] == [str(cluster.pk)]
    assert error_of(client.post(f"{BACKUPS}/{backup['id']}/drill")) == (409, "change_under_way", "")
    copy = Cluster.objects.get(pk=drill["cluster_id"])
    for _ in range(3):
        reconcile_until_idle(copy)
    verified = client.get(f"{BACKUPS}/{backup['id']}").json()
    assert verified["current_drill"] is None
    assert verified["recovery_seconds"] > 0
    assert client.get(f"{CLUSTERS}/{cluster.pk}").json()["last_verified_backup"] == {
        "backup": backup["id"],
        "verified_at": verified["verified_at"],
        "recovery_seconds": verified["recovery_seconds"],
        "loss_seconds": verified["loss_seconds"],
    }


def test_temporary_copy_cannot_be_changed(api: Api, alice: Person, backup: Backup) -> None:
    client = api(alice)
    drill = client.post(f"{BACKUPS}/{backup.pk}/drill").json()
    url = f"{CLUSTERS}/{drill['cluster_id']}"
    assert client.get(url).json()["drill_of"] == str(backup.pk)
    for response in (
        client.post(f"{url}/suspend"),
        client.delete(url),
        client.patch(url, {"name": "mine"}, format="json"),
        client.post(f"{url}/backups"),
        client.post(f"{url}/credentials", {"name": "mine"}, format="json"),
    ):
        assert error_of(response) == (409, "throw_away_copy", "")


def test_cancelling_a_drill_deletes_its_copy(api: Api, alice: Person, bob: Person, backup: Backup) -> None:
    client = api(bob)
    drill = client.post(f"{BACKUPS}/{backup.pk}/drill").json()
    assert drill["can_cancel"] is True
    removal = client.post(f"/api/v1/operations/{drill['id']}/cancel").json()
    assert (removal["kind"], removal["drill_of"], removal["can_cancel"]) == ("delete", str(backup.pk), False)
    ended = client.get(f"/api/v1/operations/{drill['id']}").json()
    assert (ended["state"], ended["error"]["code"]) == ("cancelled", "cancelled")
    reconcile_until_idle(Cluster.objects.get(pk=drill["cluster_id"]))
    assert client.get(f"{CLUSTERS}/{drill['cluster_id']}").status_code == 404


@pytest.mark.parametrize("state", [BackupState.PENDING, BackupState.FAILED, BackupState.REMOVED])
def test_drill_requires_a_completed_backup(api: Api, alice: Person, healthy: Cluster, state: BackupState) -> None:
    backup = make_backup(healthy, state=state)
    assert error_of(api(alice).post(f"{BACKUPS}/{backup.pk}/drill")) == (409, "backup_not_usable", "")


# --- deleting ---------------------------------------------------------------------------------------------------------


def test_a_backup_is_deleted(api: Api, alice: Person, backup: Backup) -> None:
    client, url = api(alice), f"{BACKUPS}/{backup.pk}"
    preview = client.delete(f"{url}?dry_run=true")
    assert preview.status_code == 200, preview.content
    assert (preview.json()["reversible"], preview.json()["changes"]) == (False, {"backup": [backup.number, None]})
    assert client.get(url).json()["state"] == "completed"
    response = client.delete(url)
    assert (response.status_code, response.json()["state"]) == (202, "removing")
    assert AuditEvent.objects.filter(action="backup.deletion_requested", target_id=str(backup.pk)).exists()
    assert error_of(client.delete(url)) == (409, "backup_not_usable", "")
    Backup.objects.filter(pk=backup.pk).update(state=BackupState.REMOVED)
    assert client.get(url).json()["state"] == "removed"
    assert client.get(BACKUPS).json()["items"] == []


def test_backup_in_use_cannot_be_deleted(api: Api, alice: Person, backup: Backup) -> None:
    client = api(alice)
    client.post(CLUSTERS, cluster_body(name="copy", channel="next", from_backup=str(backup.pk)), format="json")
    response = client.delete(f"{BACKUPS}/{backup.pk}")
    assert error_of(response) == (409, "backup_not_usable", "")
    assert "is being restored from this backup" in response.json()["detail"]


def test_developer_can_take_and_test_backups_but_not_delete_them(api: Api, bob: Person, backup: Backup) -> None:
    client = api(bob)
    assert client.post(f"{CLUSTERS}/{backup.cluster_id}/backups").status_code == 202
    assert client.post(f"{BACKUPS}/{backup.pk}/drill").status_code == 202
    assert error_of(client.delete(f"{BACKUPS}/{backup.pk}")) == (403, "not_permitted", "")


def test_another_organizations_backup_is_not_found(api: Api, charlie: Person, backup: Backup) -> None:
    client = api(charlie)
    for response in (
        client.get(f"{BACKUPS}/{backup.pk}"),
        client.delete(f"{BACKUPS}/{backup.pk}"),
        client.post(f"{BACKUPS}/{backup.pk}/drill"),
        client.get(f"{CLUSTERS}/{backup.cluster_id}/backups"),
        client.post(CLUSTERS, cluster_body(from_backup=str(backup.pk)), format="json"),
    ):
        assert error_of(response)[:2] == (404, "not_found")
    assert client.get(BACKUPS).json()["items"] == []


def test_failed_backup_reports_its_error(api: Api, alice: Person, healthy: Cluster) -> None:
    backup = make_backup(
        healthy, state=BackupState.FAILED, reason=BackupReason.SCHEDULED, error_message="The store is unreachable."
    )
    shown = api(alice).get(f"{BACKUPS}/{backup.pk}").json()
    assert (shown["state"], shown["error_message"]) == ("failed", "The store is unreachable.")
    assert Operation.objects.filter(cluster=healthy, state=OperationState.FAILED).count() == 0
