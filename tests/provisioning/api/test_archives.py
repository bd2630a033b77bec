"""The REST API for point-in-time recovery: the setting, the restorable times, restores and copies."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

import jsonschema
import pytest
from django.db import connection
from django.db.models.functions import Now
from drf_spectacular.generators import SchemaGenerator
from rest_framework.test import APIClient

from common.errors import Temporary
from config.monitoring import metrics
from provisioning import selectors, services
from provisioning.models import PINNED_NUMBERS, Backup, Cluster, Operation
from provisioning.policy import format_instant
from provisioning.services.cluster import schedules
from tenants.db_time import database_now
from tenants.models import AuditEvent, Organization
from tenants.roles import Role
from tests.architecture.conftest import fingerprint_rows
from tests.config.schemas import to_strict_schema
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person, make_person
from tests.provisioning.api.conftest import CLUSTERS, cluster_body
from tests.provisioning.api.responses import error_of
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_until_idle, reloaded
from tests.provisioning.rows import make_backup, put_on_former_engine

pytestmark = [pytest.mark.product, pytest.mark.django_db]
Api = Callable[[Person], APIClient]
Ago = Callable[..., datetime]
# A count that appears nowhere else.
INSTANCES = 918_273_645_546


@pytest.fixture
def client(api: Api, alice: Person) -> APIClient:
    put_on_plan(alice, "team")
    return api(alice)


@pytest.fixture
def ago(db: None) -> Ago:
    minute = database_now().replace(second=0, microsecond=0)
    return lambda **amount: minute - timedelta(**amount)


@pytest.fixture
def plain(alice: Person, region: FakeRegion) -> Cluster:
    return create_healthy(alice, cluster_request(name="plain"))


@pytest.fixture
def archived(alice: Person, region: FakeRegion, ago: Ago) -> Cluster:
    """A production cluster that can be restored from 10 to 8 hours ago, and from 6 to 1."""
    cluster = create_healthy(alice, cluster_request(stage="prod"))
    region.add_point(cluster.pk, ago(hours=8), since=ago(hours=10))
    counts = [(ago(hours=6), {"instances": 1}), (ago(hours=3), {"instances": INSTANCES, "jobs": 2}), (ago(hours=1), {})]
    region.add_point(cluster.pk, ago(hours=1), since=ago(hours=6), counts=counts)
    return cluster


def patch(client: APIClient, cluster: Cluster, query: str = "", **body: Any) -> Any:
    return client.patch(f"{CLUSTERS}/{cluster.pk}{query}", body, format="json")


def read(client: APIClient, cluster: Cluster, as_of: datetime | str | None = None) -> Any:
    text = format_instant(as_of) if isinstance(as_of, datetime) else as_of
    return client.get(f"{CLUSTERS}/{cluster.pk}/archive{f'?as_of={text}' if text else ''}")


def restore(client: APIClient, cluster: Cluster, as_of: datetime, query: str = "", **headers: str) -> Any:
    address = f"{CLUSTERS}/{cluster.pk}/restore-to-time{query}"
    return client.post(address, {"as_of": as_of.isoformat()}, format="json", headers=headers)


def copy(client: APIClient, cluster: Cluster, as_of: datetime, query: str = "", **fields: Any) -> Any:
    body = cluster_body(**{"name": "copy", "from_cluster": str(cluster.pk), "as_of": as_of.isoformat(), **fields})
    return client.post(f"{CLUSTERS}{query}", body, format="json")


def manifests(region: FakeRegion) -> dict[str, Any]:
    return {key: json.loads(value) for key, value in region.store.objects.items() if key.endswith("/manifest.json")}


def kinds(operation: Any) -> list[str]:
    return [step["kind"] for step in operation["steps"]]


# --- The setting -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("fields", "days"),
    [({"stage": "prod"}, 7), ({"stage": "prod", "archive_days": 0}, 0), ({}, 0), ({"archive_days": 35}, 35)],
)
def test_days_of_a_new_cluster(client: APIClient, region: FakeRegion, fields: dict[str, Any], days: int) -> None:
    created = client.post(CLUSTERS, cluster_body(**fields), format="json").json()
    assert created["cluster"]["archive_days"] == days
    assert created["operation"]["changes"].get("archive_days") == ([None, days] if days else None)
    assert (Cluster.objects.get().cleanup_due_at is not None) == bool(days)


def test_without_a_store_it_is_off_and_refused(client: APIClient, plain: Cluster, settings: Any) -> None:
    settings.BACKUP_STORE = None
    assert client.post(CLUSTERS, cluster_body(stage="prod"), format="json").json()["cluster"]["archive_days"] == 0
    asked = client.post(CLUSTERS, cluster_body(name="asked", archive_days=1), format="json")
    assert error_of(asked) == error_of(patch(client, plain, archive_days=1)) == (409, "no_archive", "archive_days")


@pytest.mark.parametrize("days", [-1, 36, 10**30])
def test_days_are_bounded(client: APIClient, plain: Cluster, days: int) -> None:
    created = client.post(CLUSTERS, cluster_body(archive_days=days), format="json")
    expected = (400, "invalid_spec", "archive_days")
    assert error_of(created) == error_of(patch(client, plain, archive_days=days)) == expected


def test_only_switching_restarts_the_engine(client: APIClient, plain: Cluster, region: FakeRegion) -> None:
    for days, kind, starts, is_reversible in (
        (7, "set_archive", 2, True),
        (14, "update", 2, True),
        (3, "update", 2, False),
        (0, "set_archive", 3, False),
    ):
        Cluster.objects.update(cleanup_due_at=None)
        preview = patch(client, plain, "?dry_run=true", archive_days=days).json()
        assert (preview["interrupts_engine"], preview["reversible"]) == (kind == "set_archive", is_reversible)
        assert ("permanently deleted" not in preview["way_back"]) == is_reversible
        operation = patch(client, plain, archive_days=days).json()
        assert (operation["kind"], kinds(operation), operation["changes"]) == (kind, kinds(preview), preview["changes"])
        assert list(operation["changes"]) == ["archive_days"]
        reconcile_until_idle(plain)
        assert (region.starts, Operation.objects.get(pk=operation["id"]).state) == (starts, "succeeded")
        assert reloaded(plain).cleanup_due_at is not None
    assert AuditEvent.objects.filter(action="cluster.set_archive_requested").count() == 2
    assert patch(client, plain, archive_days=0).json()["changes"] == {}


def test_several_nodes_switch_one_at_a_time(client: APIClient, alice: Person, region: FakeRegion) -> None:
    cluster = create_healthy(alice, cluster_request(size="resilient"))
    preview = patch(client, cluster, "?dry_run=true", archive_days=7, name="renamed").json()
    assert ("roll_brokers" in kinds(preview), preview["interrupts_engine"]) == (True, False)
    assert set(preview["changes"]) == {"archive_days", "name"}


def test_a_suspended_cluster_stays_suspended(client: APIClient, plain: Cluster, region: FakeRegion) -> None:
    client.post(f"{CLUSTERS}/{plain.pk}/suspend")
    reconcile_until_idle(plain)
    operation = patch(client, plain, archive_days=7).json()
    reconcile_until_idle(plain)
    assert (Operation.objects.get(pk=operation["id"]).state, region.is_running(plain.pk)) == ("succeeded", False)


def test_an_earlier_release_must_be_upgraded_first(client: APIClient, plain: Cluster) -> None:
    Cluster.objects.update(release="1.1.0")
    refused = patch(client, plain, archive_days=7)
    assert error_of(refused) == (409, "path_blocked", "archive_days")
    assert "Upgrade the cluster first." in refused.json()["detail"]
    put_on_former_engine(plain)
    assert error_of(patch(client, plain, archive_days=7))[1] == "unmanaged"
    assert patch(client, plain, archive_days=0, name="renamed").status_code == 202


def test_during_a_restore_only_the_days_can_change(client: APIClient, archived: Cluster, ago: Ago) -> None:
    operation = restore(client, archived, ago(hours=2)).json()
    assert error_of(patch(client, archived, archive_days=0))[1] == "change_under_way"
    assert patch(client, archived, archive_days=9).status_code == 202
    reconcile_until_idle(archived)
    assert Operation.objects.get(pk=operation["id"]).state == "succeeded"


# --- Reading ---------------------------------------------------------------------------------------------------------


def test_range_and_counts(client: APIClient, archived: Cluster, ago: Ago) -> None:
    times = read(client, archived).json()
    assert (times["earliest"], times["latest"]) == (format_instant(ago(hours=10)), format_instant(ago(hours=1)))
    assert (times["archive_days"], times["point"]) == (7, None)
    # The plus is not escaped, so the server receives a space.
    response = read(client, archived, f"{ago(hours=0):%Y-%m-%dT%H:%M}+02:00")
    point = response.json()["point"]
    assert (point["as_of"], point["release"], point["partitions"]) == (format_instant(ago(hours=2)), CURRENT_RELEASE, 1)
    assert (point["counts"]["instances"], point["counts"]["jobs"]) == (INSTANCES, 2)
    assert response["Cache-Control"] == "no-store"
    document = SchemaGenerator().get_schema(public=True)
    schema = to_strict_schema({"$ref": "#/components/schemas/ArchiveSchema", "components": document["components"]})
    jsonschema.Draft202012Validator(schema).validate(response.json())


def test_a_cluster_without_an_archive(client: APIClient, plain: Cluster, region: FakeRegion, ago: Ago) -> None:
    assert [read(client, plain).json()[name] for name in ("archive_days", "earliest", "latest")] == [0, None, None]
    for request in (read, restore, copy):
        assert error_of(request(client, plain, ago(hours=1))) == (409, "no_archive", "")
    assert region.store.requests == 0
    patch(client, plain, archive_days=1)
    assert read(client, plain, ago(hours=1)).json()["reason"] == "empty_archive"


@pytest.mark.parametrize(
    ("hours", "reason", "before", "after"),
    [
        (-1, "future", 1, None),
        (0, "after_archive", 1, None),
        (7, "gap", 8, 6),
        (11, "before_archive", None, 10),
        (7 * 24 + 1, "before_retention", None, 10),
    ],
)
def test_a_time_that_cannot_be_restored(
    client: APIClient, archived: Cluster, ago: Ago, hours: int, reason: str, before: int | None, after: int | None
) -> None:
    nearest = [other and format_instant(ago(hours=other)) for other in (before, after)]
    for request in (read, restore, copy):
        response = request(client, archived, ago(hours=hours))
        problem = response.json()
        assert error_of(response) == (409, "time_not_restorable", "as_of")
        assert [problem["reason"], problem["nearest_before"], problem["nearest_after"]] == [reason, *nearest]
        assert ("Taking a backup extends" in problem["detail"]) == (reason == "after_archive")
    for text in filter(None, nearest):
        assert text in problem["detail"]
        assert read(client, archived, text).status_code == 200


def test_the_offered_start_of_the_retention_stays_valid(
    client: APIClient, archived: Cluster, region: FakeRegion, ago: Ago
) -> None:
    region.add_point(archived.pk, ago(days=6), since=ago(days=8))
    refused = read(client, archived, ago(days=7, minutes=1)).json()
    assert refused["reason"] == "before_retention"
    for text in (refused["nearest_after"], read(client, archived).json()["earliest"]):
        assert read(client, archived, text).status_code == 200


def test_extreme_and_malformed_times(client: APIClient, archived: Cluster, ago: Ago) -> None:
    assert read(client, archived, "0001-01-01T00:00Z").json()["reason"] == "before_retention"
    assert read(client, archived, "9999-12-31T23:59:59Z").json()["reason"] == "future"
    for request in (restore, copy):
        assert error_of(request(client, archived, ago(hours=2).replace(tzinfo=None))) == (400, "invalid_time", "as_of")


def test_a_damaged_point_is_no_server_error(client: APIClient, archived: Cluster, region: FakeRegion, ago: Ago) -> None:
    region.store.objects[region.add_point(archived.pk, ago(minutes=30))] = b"{"
    assert error_of(restore(client, archived, ago(minutes=40))) == (409, "backup_not_usable", "as_of")
    assert read(client, archived, ago(hours=2)).status_code == 200


# --- Restoring and copying -------------------------------------------------------------------------------------------


def test_restore_in_place(client: APIClient, archived: Cluster, region: FakeRegion, ago: Ago) -> None:
    as_of = ago(hours=2, milliseconds=250)
    preview = restore(client, archived, as_of, "?dry_run=true").json()
    operation = restore(client, archived, as_of).json()
    assert (operation["kind"], kinds(operation)) == ("restore_backup", kinds(preview))
    assert operation["changes"]["as_of"] == preview["changes"]["as_of"] == [None, format_instant(as_of)]
    assert "data_source" not in preview["changes"]
    assert "restore a time just before" in preview["way_back"]
    (backup,) = client.get(f"{CLUSTERS}/{archived.pk}/backups?reason=point_in_time").json()["items"]
    assert (backup["state"], backup["as_of"]) == ("completed", format_instant(as_of))
    until = manifests(region)[f"{archived.pk}/1/{backup['number']}/manifest.json"]["until"]
    assert until == round(as_of.timestamp() * 1000)
    reconcile_until_idle(archived)
    assert Operation.objects.get(pk=operation["id"]).state == "succeeded"
    source = client.get(f"{CLUSTERS}/{archived.pk}").json()["data_source"]
    assert source == {"backup": backup["id"], "cluster_id": str(archived.pk)}
    assert AuditEvent.objects.get(action="cluster.restore_backup_requested").changes == operation["changes"]


def test_a_restore_can_be_cancelled(client: APIClient, archived: Cluster, ago: Ago) -> None:
    operation = restore(client, archived, ago(hours=2)).json()
    for query, status in (("?dry_run=true", 200), ("", 202)):
        assert client.post(f"/api/v1/operations/{operation['id']}/cancel{query}").status_code == status
    assert (reloaded(archived).timeline, reloaded(archived).data_source) == (0, None)


@pytest.mark.parametrize("state", ["suspended", "damaged", "undo window", "gone"])
def test_copy_of_a_cluster_in_any_state(
    client: APIClient, alice: Person, archived: Cluster, region: FakeRegion, ago: Ago, state: str
) -> None:
    if state == "damaged":
        region.damaged = 0
        region.kill(archived.pk)
    elif state == "suspended":
        client.post(f"{CLUSTERS}/{archived.pk}/suspend")
    else:
        client.delete(f"{CLUSTERS}/{archived.pk}")
    if state == "gone":
        Cluster.objects.update(delete_after=Now())
    reconcile_until_idle(archived)
    assert read(client, archived).json()["cluster_is_gone"] == (state == "gone")
    assert len(selectors.deleted_archive_sources(alice.actor)) == (state == "gone")
    created = copy(client, archived, ago(hours=2), region="").json()["cluster"]
    assert (created["region"], created["archive_days"]) == ("pretend", 0)
    assert Backup.objects.get(pk=created["data_source"]["backup"]).as_of == ago(hours=2)
    reconcile_until_idle(Cluster.objects.get(pk=created["id"]))
    assert client.get(f"{CLUSTERS}/{created['id']}").json()["phase"] == "healthy"
    assert restore(client, archived, ago(hours=2)).status_code == {"undo window": 409, "gone": 404}.get(state, 202)


def test_a_purged_cluster_has_no_archive(client: APIClient, archived: Cluster, ago: Ago) -> None:
    assert "log archive" in client.delete(f"{CLUSTERS}/{archived.pk}?purge=true&dry_run=true").json()["way_back"]
    client.delete(f"{CLUSTERS}/{archived.pk}?purge=true")
    reconcile_until_idle(archived)
    assert error_of(copy(client, archived, ago(hours=2)))[1] == "no_archive"


def test_a_copy_has_one_source(client: APIClient, archived: Cluster, ago: Ago) -> None:
    backup = str(make_backup(archived).pk)
    assert error_of(copy(client, archived, ago(hours=2), from_backup=backup)) == (400, "invalid_request", "from_backup")
    assert error_of(copy(client, archived, ago(hours=2), from_cluster=None)) == (400, "invalid_request", "from_cluster")
    without_time = client.post(CLUSTERS, cluster_body(from_cluster=str(archived.pk)), format="json")
    assert error_of(without_time) == (400, "invalid_request", "as_of")


def test_dry_runs_and_refusals_write_nothing(
    client: APIClient, api: Api, bob: Person, charlie: Person, archived: Cluster, region: FakeRegion, ago: Ago
) -> None:
    region.add_point(archived.pk, ago(minutes=50), release=LATER_RELEASE)
    region.add_point(archived.pk, ago(minutes=40), release="1.99.0")
    developer, stranger, as_of = api(bob), api(charlie), ago(hours=2)
    before = dict(region.store.objects), fingerprint_rows(archived.organization)
    assert restore(client, archived, as_of, "?dry_run=true").status_code == 200
    assert copy(developer, archived, as_of, "?dry_run=true").status_code == 200
    assert error_of(restore(developer, archived, as_of))[1] == "not_permitted"
    assert error_of(copy(stranger, archived, as_of))[1] == "not_found"
    assert error_of(restore(client, archived, ago(hours=7), **{"If-Match": '"99"'}))[1] == "stale_generation"
    assert error_of(copy(client, archived, as_of, name=archived.name))[1] == "name_taken"
    larger = {"plan_type": "resilient"}
    assert copy(client, archived, as_of, "?dry_run=true", **larger).status_code == 200
    assert error_of(restore(client, archived, ago(minutes=55))) == (409, "backup_not_usable", "release")
    assert error_of(restore(client, archived, ago(minutes=45))) == (409, "backup_not_usable", "as_of")
    assert (region.store.objects, fingerprint_rows(archived.organization)) == before


def test_a_repeated_request_pins_once_and_stores_no_counts(
    client: APIClient, archived: Cluster, region: FakeRegion, ago: Ago, caplog: pytest.LogCaptureFixture
) -> None:
    headers = {"Idempotency-Key": "once", "If-Match": f'"{archived.spec_generation}"'}
    first, second = (restore(client, archived, ago(hours=2), **headers) for _ in range(2))
    assert (first.status_code, second.json(), len(manifests(region))) == (202, first.json(), 1)
    with connection.cursor() as cursor:
        for table in connection.introspection.table_names():
            if table.startswith(("provisioning_", "tenants_audit", "tenants_idempotency")):
                cursor.execute(f"SELECT count(*) FROM {table} t WHERE t::text LIKE %s", [f"%{INSTANCES}%"])
                assert cursor.fetchone() == (0,), table
    assert str(INSTANCES) not in caplog.text


def test_a_failure_of_the_store_at_any_request_changes_nothing(
    client: APIClient, archived: Cluster, region: FakeRegion, ago: Ago
) -> None:
    before, failing = fingerprint_rows(archived.organization), 0

    def fail() -> None:
        if region.store.requests == failing:
            raise Temporary("Check FLOWPLANE_BACKUP_S3_ENDPOINT.")

    region.store.on_request = fail
    while True:
        failing, region.store.requests = failing + 1, 0
        response = restore(client, archived, ago(hours=2), **{"Idempotency-Key": "same"})
        if response.status_code == 202:
            break
        assert error_of(response) == (503, "unavailable", "")
        assert "FLOWPLANE" not in response.json()["detail"]
        assert (manifests(region), fingerprint_rows(archived.organization)) == ({}, before)
    assert failing > 3


# --- Pinned backups --------------------------------------------------------------------------------------------------


def test_a_pinned_backup_is_never_the_newest(client: APIClient, alice: Person, archived: Cluster, ago: Ago) -> None:
    copy(client, archived, ago(hours=2))
    assert client.get(f"{CLUSTERS}/{archived.pk}").json()["last_backup_at"] is None
    assert not [family for family in metrics._backups() if family.name.endswith("newest_seconds") and family.samples]
    rows = Cluster.objects.filter(pk=archived.pk)
    rows.update(backup_every_hours=1, created_at=ago(days=1), drill_every_days=1, drill_due_at=Now())
    assert (list(Cluster.objects.backup_overdue()), schedules.start_due_drills()) == ([archived], 0)
    taken = create_backup(alice, archived)
    copy(client, archived, ago(hours=3), name="second")
    assert taken.number > max(PINNED_NUMBERS[-1], *Backup.objects.exclude(as_of=None).values_list("number", flat=True))
    rows.update(drill_due_at=Now())
    assert schedules.start_due_drills() == 1
    assert Cluster.objects.exclude(drill_of=None).get().drill_of == taken


def test_a_restore_test_measures_the_loss_from_the_pinned_time(
    client: APIClient, alice: Person, archived: Cluster, ago: Ago
) -> None:
    copy(client, archived, ago(hours=2))
    temporary = services.drill_backup(actor=alice.actor, backup_id=Backup.objects.get().pk).cluster
    reconcile_until_idle(temporary)
    assert temporary.archive_days == 0
    assert Backup.objects.get().loss_seconds == (reloaded(temporary).created_at - ago(hours=2)).total_seconds()


def test_the_release_of_a_backup_decides_who_restores_it(client: APIClient, plain: Cluster) -> None:
    newer, older = make_backup(plain), make_backup(plain, release_id="1.1.0")
    Cluster.objects.update(release="1.1.0")
    address = f"{CLUSTERS}/{plain.pk}/restore-backup?dry_run=true"
    refused = client.post(address, {"backup": str(newer.pk)}, format="json")
    assert error_of(refused) == (409, "backup_not_usable", "release")
    assert client.post(address, {"backup": str(older.pk)}, format="json").status_code == 200
    # No channel has 1.1.0 any more, and a request that worked before still does.
    created = client.post(CLUSTERS, cluster_body(from_backup=str(older.pk)), format="json").json()
    assert created["cluster"]["release"] == CURRENT_RELEASE


def test_the_receipt_has_the_same_fields_for_old_and_new_deletions(client: APIClient, plain: Cluster) -> None:
    operation = Operation.objects.get()
    old = {"removed": ["Node 0"], "kept": []}
    new = old | {"archive_kept_until": None, "store_emptied_at": "2030-01-02T03:04:00+00:00", "store_error": ""}
    for stored, shown in ((old, new | {"store_emptied_at": None}), (new, new)):
        Operation.objects.update(deletion_report=stored)
        assert client.get(f"/api/v1/operations/{operation.pk}").json()["receipt"] == shown


@pytest.mark.parametrize("days", [0, 6])
def test_only_an_admin_lowers_the_days(api: Api, acorn: Organization, archived: Cluster, days: int) -> None:
    developer = api(make_person(acorn, role=Role.DEVELOPER))
    for query in ("?dry_run=true", ""):
        refused = patch(developer, archived, query, archive_days=days, name="renamed")
        assert refused.status_code == 403
        assert refused.json()["permission"] == "clusters:delete"
    assert (reloaded(archived).archive_days, reloaded(archived).name) == (7, archived.name)
    assert patch(api(make_person(acorn, role=Role.ADMIN)), archived, archive_days=days).status_code == 202


def test_a_developer_turns_the_archive_on_and_raises_its_days(api: Api, acorn: Organization, plain: Cluster) -> None:
    developer = api(make_person(acorn, role=Role.DEVELOPER))
    assert [patch(developer, plain, archive_days=days).status_code for days in (0, 7, 7, 8)] == [202] * 4
    assert reloaded(plain).archive_days == 8


def test_a_time_after_the_archive_is_restorable_only_if_the_log_still_ends_there(client, region, archived, ago):
    last = max(key for key in region.store.objects if "/points/" in key)
    position = json.loads(region.store.objects[last])["position"]
    for region.archived_ends in (None, [position + 1]):
        assert read(client, archived, ago(minutes=2)).status_code == 409
        assert read(client, archived).json()["unchanged_since"] is None

    region.archived_ends = [position]
    assert read(client, archived, ago(minutes=2)).json()["unchanged_since"] == format_instant(ago(hours=1))
    assert read(client, archived, ago(minutes=-5)).status_code == 409
