"""A request with an idempotency key is executed once, however often it is sent."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta

import pytest
from django.db.models.functions import Now
from rest_framework.test import APIClient

from provisioning.models import Cluster, Operation
from tenants import idempotency
from tenants.models import IdempotencyRecord
from tests.factories import Person
from tests.provisioning.api.conftest import CLUSTERS, cluster_body
from tests.provisioning.fake_region import FakeRegion

pytestmark = pytest.mark.django_db
Api = Callable[[Person], APIClient]
KEY = {"Idempotency-Key": "order-7"}


def test_repeated_request_is_replayed_not_executed(api: Api, alice: Person, region: FakeRegion) -> None:
    client = api(alice)
    first = client.post(CLUSTERS, cluster_body(), format="json", headers=KEY)
    again = client.post(CLUSTERS, cluster_body(), format="json", headers=KEY)
    assert (first.status_code, again.status_code) == (202, 202)
    assert again.content == first.content
    assert (again["Location"], again["ETag"]) == (first["Location"], first["ETag"])
    assert "Idempotent-Replay" not in first
    assert again["Idempotent-Replay"] == "true"
    assert Cluster.objects.filter(organization=alice.organization).count() == 1


def test_field_order_in_the_body_does_not_matter(api: Api, alice: Person, region: FakeRegion) -> None:
    client = api(alice)
    client.post(CLUSTERS, cluster_body(), format="json", headers=KEY)
    reordered = dict(reversed(cluster_body().items()))
    assert client.post(CLUSTERS, reordered, format="json", headers=KEY)["Idempotent-Replay"] == "true"


@pytest.mark.parametrize("path", [CLUSTERS, f"{CLUSTERS}?dry_run=false"])
def test_key_reused_for_another_request_is_rejected(api: Api, alice: Person, region: FakeRegion, path: str) -> None:
    client = api(alice)
    client.post(CLUSTERS, cluster_body(), format="json", headers=KEY)
    other = cluster_body(name="other") if path == CLUSTERS else cluster_body()
    response = client.post(path, other, format="json", headers=KEY)
    assert (response.status_code, response.json()["code"]) == (422, "idempotency_key_reused")
    assert Cluster.objects.filter(organization=alice.organization).count() == 1


def test_failed_request_can_be_corrected_with_the_same_key(api: Api, alice: Person, region: FakeRegion) -> None:
    client = api(alice)
    assert client.post(CLUSTERS, cluster_body(region="mars"), format="json", headers=KEY).status_code == 400
    assert not IdempotencyRecord.objects.filter(principal_id=str(alice.user.pk)).exists()
    assert client.post(CLUSTERS, cluster_body(), format="json", headers=KEY).status_code == 202


def test_dry_run_does_not_consume_the_key(api: Api, alice: Person, region: FakeRegion) -> None:
    client = api(alice)
    assert client.post(f"{CLUSTERS}?dry_run=true", cluster_body(), format="json", headers=KEY).status_code == 200
    assert client.post(CLUSTERS, cluster_body(), format="json", headers=KEY).status_code == 202


def test_repeated_deletion_gets_the_same_response(api: Api, alice: Person, cluster: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}"
    first = client.delete(url, headers=KEY)
    again = client.delete(url, headers=KEY)
    assert (again.status_code, again.content) == (first.status_code, first.content)
    assert Operation.objects.filter(cluster=cluster, kind="delete").count() == 1


def test_keys_of_different_users_do_not_collide(api: Api, alice: Person, charlie: Person, region: FakeRegion) -> None:
    first = api(alice).post(CLUSTERS, cluster_body(), format="json", headers=KEY)
    theirs = api(charlie).post(CLUSTERS, cluster_body(), format="json", headers=KEY)
    assert theirs.status_code == 202
    assert theirs.json()["cluster"]["id"] != first.json()["cluster"]["id"]


@pytest.mark.parametrize("key", ["", "x" * 256, "naïve", "a\tb"])
def test_malformed_key_is_rejected(api: Api, alice: Person, region: FakeRegion, key: str) -> None:
    response = api(alice).post(CLUSTERS, cluster_body(), format="json", headers={"Idempotency-Key": key})
    assert (response.status_code, response.json()["field"]) == (400, "Idempotency-Key")


def test_expired_keys_are_deleted(api: Api, alice: Person, region: FakeRegion) -> None:
    api(alice).post(CLUSTERS, cluster_body(), format="json", headers=KEY)
    records = IdempotencyRecord.objects.filter(principal_id=str(alice.user.pk))
    idempotency.delete_expired()
    assert records.count() == 1
    records.update(created_at=Now() - idempotency.KEEP_FOR - timedelta(minutes=1))
    assert idempotency.delete_expired() >= 1
    assert not records.exists()


def test_the_spelling_of_a_number_does_not_matter() -> None:
    whole, equal, other = (idempotency.fingerprint("PATCH", CLUSTERS, {"backups_kept": it}) for it in (3, 3.0, 3.5))
    assert whole == equal != other
