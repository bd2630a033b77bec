"""Clients from OpenAPI Generator create a cluster, page through instances and read usage."""

import json
from base64 import b64encode

import pytest
import requests

from embedded.http_client import wait_for
from tests.e2e.client_builds import COMPILERS, build_client, run
from tests.views import MODEL

pytestmark = [pytest.mark.servers, pytest.mark.engine]

# The manual recommends these, so that a client survives the fields and choices of a later release.
TOLERANT = "--additional-properties=disallowAdditionalPropertiesIfNotPresent=false,enumUnknownDefaultCase=true"
STORE_A_GIB_IN_NOVEMBER = """
INSERT INTO billing_usagespan (organization_id, resource_id, meter, size, level, since, until)
SELECT organization_id, id, 'storage', '', 1024, '2024-11-01Z', '2024-12-01Z' FROM billing_resource WHERE id = %s
"""


@pytest.fixture(scope="module")
def customer(stack):
    return stack.customer()


@pytest.fixture(scope="module")
def cluster_id(stack, customer):
    cluster_id = customer.create_cluster(plan_type="micro")["cluster"]["id"]
    customer.wait_for_phase(cluster_id, "healthy")
    with stack.superuser() as database:
        database.execute(STORE_A_GIB_IN_NOVEMBER, [cluster_id])
    yield cluster_id
    customer.delete_cluster(cluster_id)


@pytest.fixture(scope="module")
def keys(customer, cluster_id):
    """Start three instances, and return their keys in the order of the list."""
    view = f"/clusters/{cluster_id}/view"
    wait_for(lambda: customer.request("GET", f"{view}/instances").ok or None, seconds=120, what="The view")
    model = b64encode(MODEL.format(process_id="order", revision=1).encode()).decode()
    customer.api("POST", f"{view}/deployments", {"files": [{"name": "order.bpmn", "content_base64": model}]})
    for number in range(3):
        customer.api("POST", f"{view}/instances", {"process_id": "order", "variables": {"order": str(number)}})

    def list_all():
        items = customer.api("GET", f"{view}/instances")["items"]
        return [it["key"] for it in items] if len(items) == 3 else None

    return wait_for(list_all, seconds=120, what="The instances")


@pytest.fixture(autouse=True)
def without_new_clusters(customer, cluster_id):
    yield
    for cluster in customer.api("GET", "/clusters")["items"]:
        if cluster["id"] != cluster_id:
            customer.delete_cluster(cluster["id"])


def get_token(stack, customer, name):
    scopes = ["clusters:read", "clusters:write", "workflows:read", "billing:read"]
    created = customer.api("POST", "/api-credentials", {"name": name, "scopes": scopes})
    form = {"grant_type": "client_credentials"} | {key: created[key] for key in ("client_id", "client_secret")}
    return requests.post(f"{stack.public_url}/oauth/token", form, timeout=60).json()["access_token"]


@pytest.mark.parametrize("language", COMPILERS)
@pytest.mark.parametrize(
    "options", [[], pytest.param([TOLERANT], marks=pytest.mark.chaos)], ids=["default", "tolerant"]
)
def test_an_unedited_client_works(stack, customer, cluster_id, keys, tmp_path, language, options):
    document = tmp_path / "openapi.json"
    document.write_text(json.dumps(customer.api("GET", "/openapi.json")))
    program = build_client(language, document, tmp_path, *options)
    token = get_token(stack, customer, tmp_path.name)

    output = run(program, tmp_path, API_URL=stack.public_url, TOKEN=token, CLUSTER=cluster_id)

    (created,) = customer.api("GET", "/clusters?name=renamed")["items"]
    assert created["tags"] == {"team": "payments"}
    assert output.splitlines() == [
        "previewed true",
        f"created {created['id']}",
        f"page {keys[0]},{keys[1]}",
        f"page {keys[2]}",
        f"quantity {1024 * 30 * 86_400}",  # more than a signed 32-bit number holds
        "tax 0.00",
    ]
