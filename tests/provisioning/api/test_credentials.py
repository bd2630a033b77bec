"""The REST API for cluster credentials, and the env file for standard clients."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable
from typing import Any

import pytest
from django.conf import settings
from rest_framework.test import APIClient

from billing.plans import FREE
from provisioning import services, trust
from provisioning.domain import envfile
from provisioning.models import Cluster
from tenants.models import IdempotencyRecord
from tests.factories import Person
from tests.provisioning.api.conftest import CLUSTERS, set_endpoint
from tests.provisioning.conftest import cluster_request

pytestmark = pytest.mark.django_db
Api = Callable[[Person], APIClient]


def create_credential(client: APIClient, cluster: Cluster, **body: Any) -> Any:
    response = client.post(f"{CLUSTERS}/{cluster.pk}/credentials", {"name": "worker", **body}, format="json")
    assert response.status_code == 201, response.content
    return response


def test_the_secret_is_shown_once(api: Api, alice: Person, cluster: Cluster) -> None:
    set_endpoint(cluster)
    client = api(alice)
    response = create_credential(client, cluster)
    body = response.json()
    secret = body["client_secret"]
    assert secret.startswith(body["secret_prefix"])
    assert body["env"]["ZEEBE_CLIENT_SECRET"] == secret
    assert body["env"]["ZEEBE_TOKEN_AUDIENCE"] == str(cluster.pk)
    assert response["Cache-Control"] == "no-store"
    url = f"{CLUSTERS}/{cluster.pk}/credentials"
    for later in (client.get(url), client.get(f"{url}/{body['id']}"), client.get(f"{CLUSTERS}/{cluster.pk}/env-file")):
        assert secret not in later.content.decode()


def test_replayed_creation_omits_the_secret_with_a_notice(api: Api, alice: Person, cluster: Cluster) -> None:
    set_endpoint(cluster)
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}/credentials"
    headers = {"Idempotency-Key": "one"}
    first = client.post(url, {"name": "worker"}, format="json", headers=headers)
    again = client.post(url, {"name": "worker"}, format="json", headers=headers)
    assert (again.status_code, again["Idempotent-Replay"]) == (201, "true")
    assert again.json()["id"] == first.json()["id"]
    assert again.json()["client_secret"] is None
    assert again.json()["env"]["ZEEBE_CLIENT_SECRET"] is again.json()["env"]["CAMUNDA_CLIENT_SECRET"] is None
    assert "replayed response" in again.json()["notice"]
    assert len(client.get(url).json()["items"]) == 1
    stored = json.dumps(list(IdempotencyRecord.objects.values("body", "headers")))
    assert first.json()["client_secret"] not in stored


def test_credential_has_no_env_until_the_cluster_has_an_endpoint(api: Api, alice: Person, cluster: Cluster) -> None:
    client = api(alice)
    assert create_credential(client, cluster).json()["env"] is None
    early = client.get(f"{CLUSTERS}/{cluster.pk}/env-file")
    assert (early.status_code, early.json()["code"]) == (409, "no_endpoint_yet")


def test_second_secret_allows_rotation(api: Api, alice: Person, cluster: Cluster) -> None:
    client = api(alice)
    first = create_credential(client, cluster).json()
    url = f"{CLUSTERS}/{cluster.pk}/credentials/{first['id']}"
    second = client.post(f"{url}/secrets")
    assert second.status_code == 201
    assert second.json()["client_secret"] != first["client_secret"]
    third = client.post(f"{url}/secrets")
    assert (third.status_code, third.json()["code"]) == (409, "credential_limit")
    old = client.get(url).json()["secrets"][0]
    assert client.delete(f"{url}/secrets/{old['id']}").status_code == 204
    assert [secret["id"] for secret in client.get(url).json()["secrets"]] == [second.json()["id"]]


def test_a_credential_is_renamed_disabled_and_revoked(api: Api, alice: Person, cluster: Cluster) -> None:
    client = api(alice)
    url = f"{CLUSTERS}/{cluster.pk}/credentials/{create_credential(client, cluster).json()['id']}"
    changed = client.patch(url, {"name": "worker 2", "is_disabled": True}, format="json").json()
    assert (changed["name"], changed["is_disabled"]) == ("worker 2", True)
    assert client.delete(url).status_code == 204
    assert client.get(url).status_code == 404


def test_credential_is_only_found_under_its_own_cluster(api: Api, alice: Person, cluster: Cluster) -> None:
    other = services.create_cluster(actor=alice.actor, request=cluster_request(name="other")).cluster
    client = api(alice)
    credential_id = create_credential(client, cluster).json()["id"]
    wrong_url = f"{CLUSTERS}/{other.pk}/credentials/{credential_id}"
    assert client.get(wrong_url).status_code == 404
    assert client.delete(wrong_url).status_code == 404
    assert client.post(f"{wrong_url}/secrets").status_code == 404
    assert client.get(f"{CLUSTERS}/{other.pk}/env-file?credential={credential_id}").status_code in (404, 409)


def test_the_plan_limits_credentials(api: Api, alice: Person, cluster: Cluster) -> None:
    client, url = api(alice), f"{CLUSTERS}/{cluster.pk}/credentials"
    for number in range(FREE.max_credentials_per_cluster):
        create_credential(client, cluster, name=f"worker {number}")
    response = client.post(url, {"name": "one more"}, format="json")
    assert (response.status_code, response.json()["code"]) == (403, "entitlement_exceeded")


def test_a_cluster_that_is_being_deleted_gets_no_new_credential(api: Api, alice: Person, cluster: Cluster) -> None:
    client = api(alice)
    client.delete(f"{CLUSTERS}/{cluster.pk}")
    response = client.post(f"{CLUSTERS}/{cluster.pk}/credentials", {"name": "late"}, format="json")
    assert (response.status_code, response.json()["code"]) == (409, "already_deleting")


def test_env_file_sets_the_variables_that_standard_clients_read(api: Api, alice: Person, cluster: Cluster) -> None:
    set_endpoint(cluster)
    client = api(alice)
    trust.publish(settings.CA_CERT_FILE)
    credential = create_credential(client, cluster).json()
    response = client.get(f"{CLUSTERS}/{cluster.pk}/env-file?credential={credential['id']}")
    assert response["Content-Type"].startswith("text/plain")
    script = response.content.decode() + "env"
    shell = subprocess.run(["sh", "-c", script], env={}, capture_output=True, text=True, check=True)
    variables = dict(line.split("=", 1) for line in shell.stdout.splitlines())
    assert variables["ZEEBE_ADDRESS"] == "localhost:26500"
    assert variables["ZEEBE_CLIENT_ID"] == credential["client_id"]
    assert variables["ZEEBE_AUTHORIZATION_SERVER_URL"] == settings.TOKEN_URL
    assert (
        variables["SSL_CERT_FILE"]
        == variables["REQUESTS_CA_BUNDLE"]
        == str(settings.CA_CERT_FILE.with_name("flowplane-trust") / "ca-bundle.pem")
    )
    assert credential["client_secret"] not in response.content.decode()


def test_every_env_file_format_is_returned_on_creation_and_downloadable(
    api: Api, alice: Person, cluster: Cluster
) -> None:
    set_endpoint(cluster)
    client = api(alice)
    new = create_credential(client, cluster).json()
    for name, file_format in envfile.FORMATS.items():
        query = {"credential": new["id"], "format": name}
        response = client.get(f"{CLUSTERS}/{cluster.pk}/env-file", query, headers={"Accept": "text/plain"})
        assert response["Content-Disposition"] == f'attachment; filename="{file_format.file_name}"'
        filled = response.content.decode().replace(envfile.SECRET_PLACEHOLDER, new["client_secret"])
        assert filled.partition("\n")[2] == new["env_files"][name]
