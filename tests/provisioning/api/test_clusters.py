"""The REST API for clusters: changes, previews, preconditions, paging and validation."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from rest_framework.test import APIClient

from provisioning import services
from provisioning.models import Cluster, Operation, Region, Size
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person, make_person
from tests.provisioning.api.conftest import CLUSTERS, PROBLEM, cluster_body
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import reconcile_until_idle
from tests.provisioning.rows import make_backup

pytestmark = pytest.mark.django_db
Api = Callable[[Person], APIClient]


def test_create_returns_the_operation_and_its_location(api: Api, alice: Person, region: FakeRegion) -> None:
    response = api(alice).post(CLUSTERS, cluster_body(), format="json")
    assert response.status_code == 202, response.content
    cluster, operation = response.json()["cluster"], response.json()["operation"]
    assert cluster["phase"] == "creating"
    assert cluster["release"] == CURRENT_RELEASE
    assert cluster["current_operation"] == operation["id"]
    assert [step["kind"] for step in operation["steps"]] == ["prepare_release", "start_engine", "await_healthy"]
    assert response["Location"] == f"/api/v1/operations/{operation['id']}"
    assert response["ETag"] == '"1"'
    assert api(alice).get(response["Location"]).json()["cluster_id"] == cluster["id"]


def test_dry_run_returns_a_preview_and_writes_nothing(api: Api, alice: Person, region: FakeRegion) -> None:
    response = api(alice).post(f"{CLUSTERS}?dry_run=true", cluster_body(), format="json")
    assert response.status_code == 200
    assert [step["kind"] for step in response.json()["steps"]][-1] == "await_healthy"
    assert response.json()["changes"]["name"] == [None, "orders"]
    assert not Cluster.objects.filter(organization=alice.organization).exists()
    assert not AuditEvent.objects.filter(organization=alice.organization, target_kind="cluster").exists()


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("patch", "", {"name": "renamed"}),
        ("post", "/suspend", None),
        ("post", "/revoke-access", None),
        ("delete", "", None),
    ],
)
def test_every_change_has_a_dry_run_and_a_precondition(
    api: Api, alice: Person, cluster: Cluster, method: str, path: str, body: Any
) -> None:
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}{path}"
    call = getattr(client, method)
    stale = call(url, body, format="json", headers={"If-Match": '"7"'})
    assert (stale.status_code, stale.json()["code"]) == (412, "stale_generation")
    assert stale.json()["spec_generation"] == 1
    dry = call(f"{url}?dry_run=true", body, format="json", headers={"If-Match": '"1"'})
    assert dry.status_code == 200, dry.content
    fields = {"steps", "changes", "reversible", "way_back", "expected_seconds", "waits_for", "interrupts_engine"}
    assert set(dry.json()) == fields | {"cost", "warnings", "backups_deleted"}
    assert Operation.objects.filter(cluster=cluster).count() == 1
    real = call(url, body, format="json", headers={"If-Match": '"1"'})
    assert real.status_code == 202, real.content
    assert real["Location"] == f"/api/v1/operations/{real.json()['id']}"
    cluster.refresh_from_db()
    assert cluster.spec_generation == 2


def test_the_etag_of_a_cluster_is_its_generation(api: Api, alice: Person, cluster: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}"
    assert client.get(url)["ETag"] == '"1"'
    client.patch(url, {"is_protected": True}, format="json", headers={"If-Match": client.get(url)["ETag"]})
    assert client.get(url)["ETag"] == '"2"'


@pytest.mark.parametrize("given", ["W/1", "1", '"one"', '"1", "2"', '"99999999999"'])
def test_malformed_etag_is_rejected(api: Api, alice: Person, cluster: Cluster, given: str) -> None:
    response = api(alice).patch(f"{CLUSTERS}/{cluster.pk}", {"name": "x"}, format="json", headers={"If-Match": given})
    assert (response.status_code, response.json()["field"]) == (400, "If-Match")


def test_deletion_can_be_undone_and_a_purge_cannot(api: Api, alice: Person, cluster: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}"
    deleted = client.delete(url)
    assert "undo_window" in [step["kind"] for step in deleted.json()["steps"]]
    assert client.get(url).json()["phase"] == "deletion_scheduled"
    assert client.post(f"{url}/restore").status_code == 202
    purged = client.delete(f"{url}?purge=true")
    assert "undo_window" not in [step["kind"] for step in purged.json()["steps"]]
    again = client.post(f"{url}/restore")
    assert (again.status_code, again.json()["code"]) == (409, "already_deleting")


def test_a_poll_that_overlaps_the_first_step_is_not_settled_yet(api, alice, cluster):
    reconcile_until_idle(cluster)
    accepted = api(alice).delete(f"{CLUSTERS}/{cluster.pk}")
    reconcile_until_idle(cluster)
    Operation.objects.filter(pk=accepted.json()["id"]).update(state="pending")
    poll = api(alice).get(accepted["Location"])
    assert (poll.json()["is_settled"], "Retry-After" in poll) == (False, True)


def test_a_deletion_settles_can_be_repeated_and_a_purge_ends_its_window(api, alice, cluster):
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}"
    reconcile_until_idle(cluster)
    backup = make_backup(cluster)
    first = client.delete(url)
    assert not first.json()["is_settled"]
    reconcile_until_idle(cluster)
    poll = client.get(first["Location"])
    assert (poll.json()["state"], poll.json()["is_settled"], poll.get("Retry-After")) == ("running", True, None)
    assert client.delete(url)["Location"] == first["Location"]
    assert "is being deleted" in client.get(f"/clusters/{cluster.pk}/delete").text
    preview = client.delete(f"{url}?purge=true&dry_run=true").json()
    assert (preview["reversible"], preview["backups_deleted"]) == (False, 1)
    purge = client.delete(f"{url}?purge=true")["Location"]
    assert client.delete(f"{url}?purge=true")["Location"] == client.delete(url)["Location"] == purge
    reconcile_until_idle(cluster)
    assert client.get(purge).json()["state"] == "succeeded"
    assert client.delete(url).status_code == 404
    assert client.get(f"/api/v1/backups/{backup.pk}").json()["state"] == "removing"


def test_a_purge_after_the_undo_window_does_not_claim_to_delete_the_backups(api, alice, cluster):
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    Cluster.objects.update(delete_after=cluster.created_at)
    assert api(alice).delete(f"{CLUSTERS}/{cluster.pk}?purge=true").json()["code"] == "already_deleting"


def test_deletion_reports_what_it_removed(api: Api, alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    client = api(alice)
    reconcile_until_idle(cluster)
    deletion = client.delete(f"{CLUSTERS}/{cluster.pk}?purge=true").json()
    assert deletion["receipt"] is None
    reconcile_until_idle(cluster)
    ended = client.get(f"/api/v1/operations/{deletion['id']}").json()
    store = {"archive_kept_until": None, "store_emptied_at": None, "store_error": ""}
    assert (ended["state"], ended["receipt"]) == ("succeeded", {"removed": ["Node 0"], "kept": [], **store})


def test_a_protected_cluster_is_not_deleted(api: Api, alice: Person, cluster: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}"
    client.patch(url, {"is_protected": True}, format="json")
    response = client.delete(url)
    assert (response.status_code, response.json()["code"]) == (409, "deletion_protected")
    assert "protection" in response.json()["detail"]


def test_deleting_during_creation_cancels_the_creation(api: Api, alice: Person, cluster: Cluster) -> None:
    client = api(alice)
    deletion = client.delete(f"{CLUSTERS}/{cluster.pk}?purge=true").json()
    creation = client.get(f"{CLUSTERS}/{cluster.pk}/operations").json()["items"][1]
    assert (creation["kind"], creation["state"]) == ("create", "cancelled")
    assert deletion["kind"] == "delete"


@pytest.mark.parametrize(
    ("overrides", "status", "code", "field"),
    [
        ({"name": ""}, 400, "invalid_request", "name"),
        ({"name": "x" * 51}, 400, "invalid_name", "name"),
        ({"name": "a\u202eb"}, 400, "invalid_name", "name"),
        ({"name": "a\nb"}, 400, "invalid_name", "name"),
        ({"name": "a\0b"}, 400, "invalid_request", "name"),
        ({"name": ["a"]}, 400, "invalid_request", "name"),
        ({"stage": "production"}, 400, "invalid_spec", "stage"),
        ({"region": "mars"}, 400, "invalid_spec", "region"),
        ({"region": "a\0b"}, 400, "invalid_request", "region"),
        ({"plan_type": "huge"}, 400, "invalid_spec", "plan_type"),
        ({"channel": "beta"}, 400, "invalid_spec", "channel"),
        ({"release": "9.9.9"}, 400, "invalid_spec", "release"),
        ({"nmae": "orders"}, 400, "invalid_request", "nmae"),
        ({"spec_generation": 7}, 400, "invalid_request", "spec_generation"),
    ],
)
def test_invalid_request_is_rejected_with_a_message_and_creates_nothing(
    api: Api,
    alice: Person,
    region: FakeRegion,
    overrides: dict[str, Any],
    status: int,
    code: str,
    field: str | None,
) -> None:
    response = api(alice).post(CLUSTERS, cluster_body(**overrides), format="json")
    assert (response.status_code, response.json()["code"]) == (status, code), response.content
    assert response["Content-Type"] == PROBLEM
    assert response.json().get("field") == field
    assert response.json()["detail"].endswith((".", "!"))
    assert not Cluster.objects.filter(organization=alice.organization).exists()


def test_missing_field_is_named_in_the_error(api: Api, alice: Person, region: FakeRegion) -> None:
    body = cluster_body()
    del body["plan_type"]
    response = api(alice).post(CLUSTERS, body, format="json")
    assert (response.status_code, response.json()["field"]) == (400, "plan_type")


def test_labels_select_the_region_when_none_is_named(api: Api, alice: Person, region: FakeRegion) -> None:
    Region.objects.exclude(slug="pretend").update(is_open=False)
    Region.objects.filter(slug="pretend").update(labels=["country=de"], max_clusters=1)
    body = cluster_body(labels=["country=de"])
    del body["region"]
    created = api(alice).post(CLUSTERS, body, format="json")
    assert (created.status_code, created.json()["cluster"]["region"]) == (202, "pretend")
    refused = api(alice).post(CLUSTERS, {**body, "name": "next"}, format="json")
    assert (refused.status_code, refused.json()["code"], refused.json()["field"]) == (409, "no_place", "region")
    assert "pretend: it is full" in refused.json()["detail"]
    for labels in (["gold"], [f"a=b{number}" for number in range(21)]):
        response = api(alice).post(CLUSTERS, {**body, "labels": labels}, format="json")
        assert (response.status_code, response.json()["field"]) == (400, "labels")


def test_more_clusters_than_the_plan_allows_are_refused(api: Api, alice: Person, region: FakeRegion) -> None:
    client = api(alice)
    codes = [client.post(CLUSTERS, cluster_body(name=f"c{n}"), format="json").status_code for n in range(3)]
    assert codes == [202, 202, 403]
    refused = client.post(CLUSTERS, cluster_body(name="c3"), format="json").json()
    assert (refused["code"], refused["limit"], refused["used"]) == ("entitlement_exceeded", 2, 2)


def test_cluster_list_is_paged(api: Api, alice: Person, region: FakeRegion) -> None:
    for name in ("one", "two"):
        services.create_cluster(actor=alice.actor, request=cluster_request(name=name))
    client = api(alice)
    first = client.get(f"{CLUSTERS}?limit=1").json()
    second = client.get(f"{CLUSTERS}?limit=1&cursor={first['next_cursor']}").json()
    assert {first["items"][0]["name"], second["items"][0]["name"]} == {"one", "two"}
    assert second["next_cursor"] is None


@pytest.mark.parametrize("query", ["limit=0", "limit=101", "limit=x", "cursor=x", "cursor=%00", "limit=%F0%9F%92%A9"])
def test_invalid_paging_parameters_are_rejected(api: Api, alice: Person, query: str) -> None:
    response = api(alice).get(f"{CLUSTERS}?{query}")
    assert (response.status_code, response.json()["field"]) == (400, query.split("=")[0])


def test_pending_operation_can_be_cancelled_but_not_retried(api: Api, alice: Person, cluster: Cluster) -> None:
    client = api(alice)
    operation = client.get(f"{CLUSTERS}/{cluster.pk}/operations").json()["items"][0]
    retry = client.post(f"/api/v1/operations/{operation['id']}/retry")
    assert (retry.status_code, retry.json()["code"]) == (409, "not_retryable")
    assert operation["can_cancel"] is True
    cancelled = client.post(f"/api/v1/operations/{operation['id']}/cancel")
    assert (cancelled.status_code, cancelled.json()["kind"]) == (202, "delete")
    assert client.get(f"/api/v1/operations/{operation['id']}").json()["state"] == "cancelled"


def test_viewer_can_read_but_not_change(api: Api, alice: Person, cluster: Cluster) -> None:
    viewer = api(make_person(alice.organization, role=Role.VIEWER))
    assert viewer.get(f"{CLUSTERS}/{cluster.pk}").status_code == 200
    response = viewer.post(f"{CLUSTERS}/{cluster.pk}/suspend")
    assert (response.status_code, response.json()["code"]) == (403, "not_permitted")


def test_developer_cannot_delete(api: Api, alice: Person, bob: Person, cluster: Cluster) -> None:
    assert api(bob).delete(f"{CLUSTERS}/{cluster.pk}").status_code == 403
    assert api(bob).post(f"{CLUSTERS}/{cluster.pk}/suspend").status_code == 202


def test_token_is_limited_to_its_scopes(bearer: Callable[..., APIClient], alice: Person, cluster: Cluster) -> None:
    reader = bearer(alice, "clusters:read")
    assert reader.get(f"{CLUSTERS}/{cluster.pk}").status_code == 200
    assert reader.post(f"{CLUSTERS}/{cluster.pk}/suspend").status_code == 403


def test_anonymous_request_is_rejected(anonymous: APIClient, cluster: Cluster) -> None:
    response = anonymous.get(f"{CLUSTERS}/{cluster.pk}")
    assert (response.status_code, response.json()["code"]) == (401, "not_authenticated")
    assert response["WWW-Authenticate"].startswith("Bearer")


def test_catalogue_lists_the_available_options(api: Api, alice: Person, region: FakeRegion) -> None:
    catalogue = api(alice).get("/api/v1/catalogue").json()
    entry = next(entry for entry in catalogue["regions"] if entry["slug"] == "pretend")
    assert entry == {
        "slug": "pretend", "name": "Pretend", "labels": [], "maintenance_since": None, "silent_since": None,
        "releases": None,
        "unverified_releases": [],
    }  # fmt: skip
    stable = next(channel for channel in catalogue["channels"] if channel["slug"] == "stable")
    assert stable["default_release"] == CURRENT_RELEASE
    assert stable["releases"][0]["licence"] == "apache-2.0"
    assert all(size["is_available"] for size in catalogue["plan_types"])
    assert catalogue["stages"] == ["dev", "test", "stage", "prod"]


@pytest.mark.usefixtures("region")
def test_a_size_that_the_engine_cannot_run_is_marked_unavailable_and_rejected(api: Api, alice: Person) -> None:
    client = api(alice)
    Size.objects.filter(slug="large").update(replication_factor=2)
    sizes = {size["slug"]: size["is_available"] for size in client.get("/api/v1/catalogue").json()["plan_types"]}
    assert (sizes["resilient"], sizes["large"]) == (True, False)
    body = {"name": "orders", "stage": "dev", "region": "local", "plan_type": "large", "channel": "stable"}
    response = client.post("/api/v1/clusters", body, format="json")
    assert (response.status_code, response.json()["code"]) == (400, "invalid_spec")
    assert "The replication factor must be 1, 3 or 5." in response.json()["detail"]
    assert client.post("/api/v1/clusters", body | {"plan_type": "resilient"}, format="json").status_code == 202


def test_operations_are_filtered_by_several_states_and_by_time(api, alice, cluster):
    client = api(alice)
    renamed_at = client.patch(f"{CLUSTERS}/{cluster.pk}", {"name": "new"}, format="json").json()["created_at"]

    def kinds(**filters):
        return [it["kind"] for it in client.get("/api/v1/operations", filters).json()["items"]]

    assert kinds(state=["pending", "succeeded"]) == ["update", "create"]
    assert kinds(state=["failed", "succeeded"]) == kinds(created_after=renamed_at) == ["update"]
    assert kinds(created_before=renamed_at) == ["create"]
    assert client.get("/api/v1/operations?state=odd").json()["field"] == "state"
    for path in "backups", "billing/invoices", "billing/payments":
        assert client.get(f"/api/v1/{path}", {"created_after": renamed_at}).json()["items"] == []
