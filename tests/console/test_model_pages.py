"""Models are previewed, deployed, downloaded and deleted by the console and by REST, with a real engine."""

from base64 import b64decode, b64encode

import pytest

from tenants.models import AuditEvent
from tenants.roles import Role
from tests.conftest import set_role
from tests.console.pages import page
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import MODEL, make_webhook_model, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"{page('cluster', orders.row.pk)}/view"


def model(process_id, revision=1):
    return MODEL.format(process_id=process_id, revision=revision)


def send(client, view, content, query="", **members):
    body = {"files": [{"name": "a.bpmn", "content_base64": b64encode(content).decode()}], **members}
    return client.post(f"/api/v1{view}/deployments{query}", body, format="json")


def test_rest_deploys_up_to_the_limit_and_audits_only_a_count(api, bob, view):
    client, process = api(bob), unique("orders")
    content = model(process).encode().ljust(4 * 2**20)
    assert "at most 4,194,304" in send(client, view, content + b" ").json()["detail"]
    preview = send(client, view, content, "?dry_run=true").json()
    assert client.get(f"/api/v1{view}/resources", {"id": process}).json()["items"] == []
    assert send(client, view, content.strip(), preview_id=preview["preview_id"]).status_code == 409

    (deployed,) = send(client, view, content, preview_id=preview["preview_id"]).json()["items"]

    (listed,) = client.get(f"/api/v1{view}/resources", {"id": process}).json()["items"]
    assert (listed["resource_key"], listed["is_latest"]) == (deployed["resource_key"], True)
    address = f"/api/v1{view}/resources/{deployed['resource_key']}"
    assert b64decode(client.get(address).json()["content_base64"]) == content
    assert [it(address).status_code for it in (client.delete, client.delete, client.get)] == [200, 404, 404]
    set_role("flowplane_system")
    events = AuditEvent.objects.filter(action__contains="model").values_list("action", "changes")
    assert {action: list(it) for action, it in events} == {
        "cluster.models_deployed": ["count"],
        "cluster.model_deleted": [],
    }


def test_a_credential_for_repairs_cannot_change_models_and_a_viewer_gets_no_webhook_path(api, bearer, alice, view):
    scopes = "clusters:read", "workflows:read", "workflows:write"
    repairer, deployer = bearer(alice, *scopes), bearer(alice, *scopes, "models:write")
    viewer = api(make_person(alice.organization, role=Role.VIEWER))
    for text, status in ((model(unique("orders")), 200), (make_webhook_model("hook", {"context": "hidden"}), 403)):
        assert send(repairer, view, text.encode()).status_code == 403
        (deployed,) = send(deployer, view, text.encode("utf-16")).json()["items"]
        address = f"/api/v1{view}/resources/{deployed['resource_key']}"
        assert [it(address).status_code for it in (viewer.get, repairer.get, repairer.delete)] == [status, 200, 403]
