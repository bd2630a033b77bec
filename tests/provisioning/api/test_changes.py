"""The REST API for resizing, upgrading and force deleting clusters."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from django.db.models import F
from rest_framework.test import APIClient

from provisioning import services
from provisioning.domain.enums import OperationState, OrphanState
from provisioning.domain.releases import RELEASES
from provisioning.models import Channel, Cluster, Operation, Release, Size
from tenants.models import AuditEvent
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, patch_release
from tests.factories import Person
from tests.provisioning.api.conftest import CLUSTERS
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = pytest.mark.django_db
Api = Callable[[Person], APIClient]


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    """A healthy cluster on the current release, in a channel that also has a later one."""
    request = cluster_request(channel="next", release=CURRENT_RELEASE)
    return make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster)


def post_for_error(client: APIClient, url: str, body: Any = None) -> tuple[int, str, str]:
    response = client.post(url, body, format="json")
    assert response.json()["detail"].endswith("."), response.content
    return response.status_code, response.json()["code"], response.json().get("field", "")


@pytest.mark.usefixtures("region")
def test_three_nodes_are_resized_to_five_without_interruption(api: Api, alice: Person) -> None:
    request = cluster_request(size="resilient")
    url = f"{CLUSTERS}/{make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster).pk}/resize"
    body = {"plan_type": "resilient-plus"}
    assert api(alice).post(f"{url}?dry_run=true", body, format="json").json()["interrupts_engine"] is False
    assert api(alice).post(url, body, format="json").json()["changes"] == {"plan_type": ["resilient", "resilient-plus"]}
    assert post_for_error(api(alice), url, {"plan_type": "small"}) == (409, "path_blocked", "plan_type")


def test_resize_is_accepted(api: Api, alice: Person, healthy: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}"
    response = client.post(f"{url}/resize", {"plan_type": "small-plus"}, format="json")
    assert response.status_code == 202, response.content
    assert (response.json()["kind"], response.json()["changes"]) == ("resize", {"plan_type": ["small", "small-plus"]})
    assert response.json()["can_cancel"] is True
    assert client.get(url).json()["size"]["memory_mib"] == Size.objects.get(pk="small-plus").memory_mib
    again = client.post(f"{url}/resize", {"plan_type": "small-plus"}, format="json")
    assert again.json()["id"] == response.json()["id"], "repeating the request must not create another operation"


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ({"plan_type": "huge"}, (400, "invalid_spec", "plan_type")),
        ({"plan_type": "a\0b"}, (400, "invalid_request", "plan_type")),
        ({}, (400, "invalid_request", "plan_type")),
        ({"size": "small"}, (400, "invalid_request", "size")),
    ],
)
def test_invalid_size_is_rejected(
    api: Api, alice: Person, healthy: Cluster, body: Any, expected: tuple[int, str, str]
) -> None:
    assert post_for_error(api(alice), f"{CLUSTERS}/{healthy.pk}/resize", body) == expected


def test_upgrade_preview_shows_the_backup_and_how_to_undo(api: Api, alice: Person, healthy: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}"
    assert client.get(url).json()["upgrades"] == [LATER_RELEASE]
    preview = client.post(f"{url}/upgrade?dry_run=true", {"release": LATER_RELEASE}, format="json").json()
    assert [step["kind"] for step in preview["steps"]][:2] == ["take_backup", "prepare_release"]
    assert preview["interrupts_engine"] is True
    assert preview["reversible"] is False
    assert "rolls back automatically to the previous release" in preview["way_back"]
    assert "from the backup taken before the upgrade" in preview["way_back"]
    bare = {"release": LATER_RELEASE, "without_backup": True}
    preview = client.post(f"{url}/upgrade?dry_run=true", bare, format="json").json()
    assert "take_backup" not in [step["kind"] for step in preview["steps"]]
    assert "from the backup taken before the upgrade" not in preview["way_back"]
    assert client.get(url).json()["release"] == CURRENT_RELEASE


def test_rolling_upgrade_preview_promises_no_interruption_and_a_rollback(
    api: Api, alice: Person, region: FakeRegion
) -> None:
    Release.objects.filter(pk=LATER_RELEASE).update(rolls_from=[CURRENT_RELEASE])
    request = cluster_request(name="three", size="resilient", channel="next", release=CURRENT_RELEASE)
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster)
    url = f"{CLUSTERS}/{cluster.pk}/upgrade?dry_run=true"
    preview = api(alice).post(url, {"release": LATER_RELEASE}, format="json").json()
    assert "roll_brokers" in [step["kind"] for step in preview["steps"]]
    assert preview["interrupts_engine"] is False
    assert "rolls back automatically, one node at a time" in preview["way_back"]


def test_purge_cannot_be_cancelled(api: Api, alice: Person, healthy: Cluster) -> None:
    client = api(alice)
    purge = client.delete(f"{CLUSTERS}/{healthy.pk}?purge=true").json()
    assert purge["can_cancel"] is False
    assert post_for_error(client, f"/api/v1/operations/{purge['id']}/cancel") == (409, "not_cancellable", "")


def test_rollback_of_a_cancelled_upgrade_cannot_be_cancelled(api: Api, alice: Person, healthy: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}"
    upgrade = client.post(f"{url}/upgrade", {"release": LATER_RELEASE}, format="json").json()
    assert upgrade["can_cancel"] is True
    assert client.get(url).json()["upgrades"] == [], "only one upgrade may run at a time"
    undone = client.post(f"/api/v1/operations/{upgrade['id']}/cancel").json()
    assert undone["changes"] == {"release": [LATER_RELEASE, CURRENT_RELEASE]}
    assert undone["can_cancel"] is False
    assert client.get(url).json()["release"] == CURRENT_RELEASE
    assert [item["state"] for item in client.get(f"{url}/backups").json()["items"]] == ["failed"]


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ({"release": "9.9.9"}, (400, "invalid_spec", "release")),
        ({"release": ""}, (400, "invalid_request", "release")),
        ({"release": LATER_RELEASE, "without_backup": "perhaps"}, (400, "invalid_request", "without_backup")),
    ],
)
def test_invalid_upgrade_request_is_rejected(
    api: Api, alice: Person, healthy: Cluster, body: Any, expected: tuple[int, str, str]
) -> None:
    assert post_for_error(api(alice), f"{CLUSTERS}/{healthy.pk}/upgrade", body) == expected


def test_unsupported_upgrade_path_is_rejected(api: Api, alice: Person, healthy: Cluster) -> None:
    later = Release.objects.get(pk=LATER_RELEASE)
    later.pk, later.upgrades_from = patch_release(10), [LATER_RELEASE]
    later.save(force_insert=True)
    Channel.objects.get(pk="next").releases.add(later)
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}"
    assert post_for_error(client, f"{url}/upgrade", {"release": patch_release(10)}) == (409, "path_blocked", "release")
    assert client.get(url).json()["upgrades"] == [LATER_RELEASE]
    Release.objects.filter(pk=patch_release(10)).update(upgrades_from=[CURRENT_RELEASE])
    assert client.get(url).json()["upgrades"] == [LATER_RELEASE, patch_release(10)]
    Release.objects.filter(pk=LATER_RELEASE).update(is_offered=False)
    assert client.get(url).json()["upgrades"] == [patch_release(10)]


def test_only_a_healthy_engine_is_upgraded(api: Api, alice: Person, cluster: Cluster) -> None:
    Channel.objects.get(pk="stable").releases.add(Release.objects.get(pk=LATER_RELEASE))
    response = post_for_error(api(alice), f"{CLUSTERS}/{cluster.pk}/upgrade", {"release": LATER_RELEASE})
    assert response == (409, "not_available", "")


@pytest.mark.parametrize(
    ("path", "body"),
    [("resize", {"plan_type": "small-plus"}), ("upgrade", {"release": LATER_RELEASE}), ("backups", None)],
)
def test_every_change_has_a_dry_run_and_a_precondition(
    api: Api, alice: Person, healthy: Cluster, path: str, body: Any
) -> None:
    client, url = api(alice), f"{CLUSTERS}/{healthy.pk}/{path}"
    assert client.post(url, body, format="json", headers={"If-Match": '"7"'}).status_code == 412
    dry = client.post(f"{url}?dry_run=true", body, format="json", headers={"If-Match": '"1"'})
    assert dry.status_code == 200, dry.content
    assert dry.json()["way_back"].endswith(".")
    assert Operation.objects.filter(cluster=healthy).count() == 1
    key = {"If-Match": '"1"', "Idempotency-Key": "once"}
    first = client.post(url, body, format="json", headers=key)
    assert first.status_code == 202, first.content
    assert first["Location"] == f"/api/v1/operations/{first.json()['id']}"
    again = client.post(url, body, format="json", headers=key)
    assert (again.json()["id"], again["Idempotent-Replay"]) == (first.json()["id"], "true")
    assert Operation.objects.filter(cluster=healthy).count() == 2


def test_catalogue_lists_upgrade_paths(api: Api, alice: Person, region: FakeRegion) -> None:
    catalogue = api(alice).get("/api/v1/catalogue").json()
    next_channel = next(channel for channel in catalogue["channels"] if channel["slug"] == "next")
    assert {release["version"]: release["upgrades_from"] for release in next_channel["releases"]} == {
        CURRENT_RELEASE: [release.version for release in RELEASES[:-1]],
        LATER_RELEASE: [CURRENT_RELEASE],
    }


# --- force ------------------------------------------------------------------------------------------------------------


def test_stuck_deletion_can_be_forced(api: Api, alice: Person, healthy: Cluster) -> None:
    backup = make_backup(healthy)
    client = api(alice)
    operation = client.delete(f"{CLUSTERS}/{healthy.pk}?purge=true").json()
    assert operation["can_force"] is False
    assert post_for_error(client, f"/api/v1/operations/{operation['id']}/force") == (409, "not_forceable", "")
    Operation.objects.filter(pk=operation["id"]).update(error_code="region_unreachable", error_message="No response.")
    assert client.get(f"/api/v1/operations/{operation['id']}").json()["can_force"] is True
    forced = client.post(f"/api/v1/operations/{operation['id']}/force")
    assert forced.status_code == 202, forced.content
    assert (forced.json()["state"], forced.json()["error"]["code"]) == ("succeeded", "forced")
    assert "recorded, and removed" in forced.json()["error"]["message"]
    assert client.get(f"{CLUSTERS}/{healthy.pk}").status_code == 404
    entry = healthy.region.orphans.get(cluster_id=healthy.pk)
    assert (entry.state, alice.user.email in entry.reason) == (OrphanState.REMOVING, True)
    assert AuditEvent.objects.filter(action="cluster.deletion_forced", target_id=str(healthy.pk)).exists()
    backup.refresh_from_db()
    assert backup.state == "removing", "a forced purge must also delete the backups"


def test_force_requires_the_delete_permission(api: Api, alice: Person, bob: Person, healthy: Cluster) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    Operation.objects.filter(pk=operation.pk).update(state=OperationState.FAILED, error_code="internal")
    assert post_for_error(api(bob), f"/api/v1/operations/{operation.pk}/force") == (403, "not_permitted", "")
    assert api(alice).post(f"/api/v1/operations/{operation.pk}/force").status_code == 202


def test_only_a_deletion_can_be_forced(api: Api, alice: Person, healthy: Cluster) -> None:
    operation = services.resize_cluster(actor=alice.actor, cluster_id=healthy.pk, size="small-plus")
    Operation.objects.filter(pk=operation.pk).update(error_code="no_capacity")
    Cluster.objects.filter(pk=healthy.pk).update(failures=F("failures") + 1)
    assert api(alice).get(f"/api/v1/operations/{operation.pk}").json()["can_force"] is False
    assert post_for_error(api(alice), f"/api/v1/operations/{operation.pk}/force") == (409, "not_forceable", "")


def test_retry_and_force_reject_dry_run(api: Api, alice: Person, healthy: Cluster) -> None:
    client = api(alice)
    operation = Operation.objects.filter(cluster=healthy).latest("created_at")
    for verb in ("retry", "force"):
        error = post_for_error(client, f"/api/v1/operations/{operation.pk}/{verb}?dry_run=true")
        assert error == (400, "invalid_request", "dry_run")


def test_cancel_supports_dry_run(api: Api, alice: Person, healthy: Cluster) -> None:
    client = api(alice)
    operation = client.post(f"{CLUSTERS}/{healthy.pk}/resize", {"plan_type": "small-plus"}, format="json").json()
    preview = client.post(f"/api/v1/operations/{operation['id']}/cancel?dry_run=true")
    assert preview.status_code == 200, preview.content
    assert preview.json()["changes"] == {"plan_type": ["small-plus", "small"]}
    assert client.get(f"/api/v1/operations/{operation['id']}").json()["state"] == "pending"


def test_writes_without_dry_run_support_reject_the_parameter(api: Api, alice: Person, healthy: Cluster) -> None:
    client = api(alice)
    for url in (f"{CLUSTERS}/{healthy.pk}/credentials", "/api/v1/api-credentials", "/api/v1/invitations"):
        body = {"name": "x", "email": "x@example.com", "role": "viewer", "scopes": []}
        assert post_for_error(client, f"{url}?dry_run=true", body) == (400, "invalid_request", "dry_run")
