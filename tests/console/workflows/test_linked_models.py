"""A process is deployed with the drafts that it calls, and to another cluster with the versions that it calls."""

import ast
import hashlib
import json
from base64 import b64encode

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from embedded.http_client import wait_for
from provisioning import services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Cluster
from tenants.limits import Limits
from tenants.models import AuditEvent
from tenants.roles import Role
from tenants.services.limits import limit_member
from tests.conftest import set_role
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import MODEL, ORDER_MODEL, ViewEngine, make_webhook_model, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

_CALLER = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="{}">
  <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="call"/>
  <callActivity id="call"><extensionElements><zeebe:calledElement processId="{}"/></extensionElements></callActivity>
</process></definitions>"""


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"/clusters/{orders.row.pk}/view"


@pytest.fixture
def target(alice, orders):
    request = ClusterRequest("live", "dev", orders.row.region_id, "small", "stable")
    row = services.create_cluster(actor=alice.actor, request=request).cluster
    return make_healthy(row)


def encode(text):
    return b64encode(text.encode()).decode()


def leaf(process_id, revision=1):
    return MODEL.format(process_id=process_id, revision=revision)


def deploy(client, view, *texts):
    files = [{"name": f"{number}.bpmn", "content_base64": encode(it)} for number, it in enumerate(texts)]
    return client.post(f"/api/v1{view}/deployments", {"files": files}, format="json").json()["items"][0]["resource_key"]


def save_draft(client, view, name, text):
    body = {"name": name, "file_type": "bpmn", "content_base64": encode(text)}
    return client.put(f"/api/v1{view}/drafts/{unique('draft')}", body, format="json").json()["id"]


def upload(session, address, text, **fields):
    return session.post(address, {"files": SimpleUploadedFile("own.bpmn", text.encode()), **fields})


def test_missing_drafts_come_along_even_if_they_share_a_name(api, browser, bob, view):
    save_draft(api(bob), view, "Part", _CALLER.format("middle", "last"))
    save_draft(api(bob), view, "Part", leaf("last"))
    shown = upload(browser(bob), f"{view}/deploy", _CALLER.format("first", "middle"), with_drafts="").context
    assert (shown["new_count"], shown["warning_count"], shown["called_drafts"]) == (3, 0, [])


def test_the_editor_hears_of_an_error_in_a_called_draft(api, browser, bob, view):
    save_draft(api(bob), view, "Broken", _CALLER.format("broken", ""))
    found = upload(browser(bob), f"{view}/editor/check", _CALLER.format("first", "broken")).json()
    assert found["problems"][0]["message"].startswith("In Broken.bpmn: The call activity 'call'")


def test_the_draft_of_a_deployed_model_is_offered_only_if_it_differs(api, browser, bob, view):
    session = browser(bob)
    deploy(api(bob), view, leaf("packing"))
    for revision in (1, 2):
        draft_id = save_draft(api(bob), view, f"Packing {revision}", leaf("packing", revision))
        shown = upload(session, f"{view}/deploy", _CALLER.format("first", "packing"), with_drafts="").context
        assert len(shown["files"]) == 1
        assert [it["id"] for it in shown["called_drafts"]] == [draft_id] * (revision - 1)
    kept = {it: shown["files"][0][it] for it in ("name", "content_base64")}
    assert session.post(f"{view}/deploy", kept | {"add_draft": draft_id}).context["new_count"] == 2
    assert session.post(f"{view}/deploy", kept | {"add_draft": "gone"}).status_code == 404


def describe_edit(process_id, base_revision):
    """Return the body of a pipeline's deployment, which names the revision that its file was made from."""
    base = hashlib.sha256(leaf(process_id, base_revision).encode()).hexdigest()
    return {"files": [{"name": "own.bpmn", "content_base64": encode(leaf(process_id, "edit")), "base_sha256": base}]}


def test_a_pipeline_deploys_a_file_whose_base_is_the_latest_version(api, bob, view):
    deploy(api(bob), view, leaf("current"))

    response = api(bob).post(f"/api/v1{view}/deployments", describe_edit("current", 1), format="json")

    assert response.json()["items"][0]["version"] == 2


def test_a_pipeline_undoes_no_fix_without_a_preview(api, bob, view):
    deploy(api(bob), view, leaf("fixed"))
    deploy(api(bob), view, leaf("fixed", "fix"))

    response = api(bob).post(f"/api/v1{view}/deployments", describe_edit("fixed", 1), format="json")

    assert response.status_code == 409
    assert "undoes the later work of version 2" in response.json()["detail"]


def test_a_pipeline_may_undo_a_fix_after_a_preview(api, bob, view):
    deploy(api(bob), view, leaf("overruled"))
    deploy(api(bob), view, leaf("overruled", "fix"))
    body = describe_edit("overruled", 1)
    preview = api(bob).post(f"/api/v1{view}/deployments?dry_run=true", body, format="json").json()

    response = api(bob).post(f"/api/v1{view}/deployments", body | {"preview_id": preview["preview_id"]}, format="json")

    assert response.json()["items"][0]["version"] == 3


def test_a_draft_warns_of_versions_that_have_not_come_from_it(api, browser, bob, view):
    session = browser(bob)
    key = deploy(api(bob), view, leaf("pricing"))
    opened = session.get(f"{view}/editor", {"resource": key}).context["draft"]
    fields = {it: opened[it] for it in ("name", "file_type", "base_sha256", "base_version")}

    def save_and_preview(revision):
        file = SimpleUploadedFile("draft", leaf("pricing", revision).encode())
        fields.update(session.post(f"{view}/drafts/pricing/save", fields | {"file": file}).json())
        return session.post(f"{view}/deploy", {"add_draft": "pricing"}).context

    def is_offered_as_outdated():
        return "is not based on the deployed" in upload(session, f"{view}/deploy", _CALLER.format("a", "pricing")).text

    shown = save_and_preview(2)
    assert not shown["undoes_later_work"]
    kept = {it: shown["files"][0][it] for it in ("name", "content_base64")} | shown["origins"]
    session.post(f"{view}/deploy", kept | {"preview_id": shown["preview"]["preview_id"]})
    assert not save_and_preview(3)["undoes_later_work"]
    assert not is_offered_as_outdated()

    deploy(api(bob), view, leaf("pricing", "fix"))

    (warning,) = save_and_preview(4)["files"][0]["warnings"]
    assert "based on version 2 of 'pricing'. Deploying it undoes the later work of version 3" in warning["message"]
    assert is_offered_as_outdated()
    listed = session.get(f"{view}/drafts").text
    assert f"by {bob.user.email}" in listed
    assert "Begun from version 1" in listed


def test_a_version_reaches_another_cluster_with_what_it_calls(api, browser, bob, view, target, tmp_path):
    client = api(bob)
    key = deploy(client, view, _CALLER.format("sale", "delivery"), leaf("delivery"), leaf("unrelated"))
    address = f"/api/v1{view}/resources/{key}/promotion"
    body = {"target_cluster_id": target.pk}
    listed = f"/api/v1/clusters/{target.pk}/view/resources"
    with ViewEngine(tmp_path).running() as engine:
        engine.serve(target)
        shown = browser(bob).get(f"{view}/resources/{key}/promote", {"target": target.pk}, follow=True).context
        assert (shown["cluster_id"], shown["new_count"]) == (target.pk, 2)
        body["preview_id"] = client.post(f"{address}?dry_run=true", body, format="json").json()["preview"]["preview_id"]
        assert body["preview_id"] == shown["preview"]["preview_id"]
        deploy(client, view, leaf("delivery", 2))
        assert client.post(address, body, format="json").status_code == 409
        assert client.get(listed).json()["items"] == []
        deploy(client, view, leaf("delivery"))
        assert client.post(address, body, format="json").json()["omissions"] == []
        assert {it["id"] for it in client.get(listed).json()["items"]} == {"sale", "delivery"}
        check_that_a_fix_in_the_target_is_defended(client, browser(bob), view, address, target)
    set_role("flowplane_system")
    events = AuditEvent.objects.filter(action="cluster.models_deployed", target_id=target.pk)
    assert [list(it.changes) for it in events] == [["count"], ["count"]]


def check_that_a_fix_in_the_target_is_defended(client, session, view, address, target):
    def list_warnings():
        preview = client.post(f"{address}?dry_run=true", {"target_cluster_id": target.pk}, format="json").json()
        return [it["message"] for file in preview["preview"]["files"] for it in file["warnings"]]

    live = f"/clusters/{target.pk}/view"
    assert ", from orders" in session.get(f"{live}/deployments").text
    deploy(client, view, leaf("delivery", 3))
    assert list_warnings() == []
    deploy(client, live, leaf("delivery", "fix"))
    (warning,) = list_warnings()
    assert "undoes the later work of version 2" in warning


def test_a_member_needs_access_to_both_clusters(api, browser, alice, orders, view, target):
    # The preview refuses a target without an address before it looks at the source.
    Cluster.objects.filter(pk=target.pk).update(endpoint_grpc=orders.row.endpoint_grpc)
    key = deploy(api(alice), view, leaf(unique("orders")))
    for only in (orders.row, target):
        set_role("flowplane_system")
        person = make_person(alice.organization, role=Role.DEVELOPER)
        limit_member(actor=alice.actor, membership_id=person.membership.pk, limits=Limits(frozenset({only.pk})))
        session = browser(person)
        body = {"target_cluster_id": target.pk}
        responses = (
            api(person).post(f"/api/v1{view}/resources/{key}/promotion", body, format="json"),
            session.get(f"{view}/resources/{key}/promote", {"target": target.pk}),
            session.get(f"/clusters/{target.pk}/view/deploy", {"source": orders.row.pk, "resource": key}),
        )
        assert [it.status_code for it in responses] == [404, 404, 404]


def test_a_file_keeps_a_dialect_that_only_its_deployment_has_named(api, browser, bob, orders, view):
    body = {"files": [{"name": "plain.bpmn", "content_base64": b64encode(ORDER_MODEL).decode()}], "dialect": "camunda7"}
    key = api(bob).post(f"/api/v1{view}/deployments", body, format="json").json()["items"][0]["resource_key"]
    shown = browser(bob).get(f"{view}/deploy", {"source": orders.row.pk, "resource": key})
    assert shown.context["files"][0]["models"][0]["is_camunda7"]
    assert 'name="dialect" value="camunda7"' in shown.text
    assert browser(bob).get(f"{view}/editor", {"resource": key}).context["draft"]["is_camunda7"]


def test_a_viewer_gets_no_webhook_path_through_its_caller(api, alice, view):
    viewer = api(make_person(alice.organization, role=Role.VIEWER))
    key = deploy(api(alice), view, _CALLER.format("outer", "hook"), make_webhook_model("hook", {"context": "hidden"}))
    assert viewer.get(f"/api/v1{view}/resources/{key}/bundle").status_code == 403


def test_a_job_type_stays_a_text_in_its_workers_code(browser, bob, view):
    job_type = 'größe "</pre>\\\n'
    response = browser(bob).get(f"{view}/worker-code", {"type": job_type})
    programs = [it["sources"][0]["text"] for it in response.context["samples"]]
    assert job_type in [it.value for it in ast.walk(ast.parse(programs[0])) if isinstance(it, ast.Constant)]
    assert [json.dumps(job_type, ensure_ascii=False) in it for it in programs] == [True] * 4
    assert "&lt;/pre&gt;" in response.text


def test_a_batch_operation_names_its_step_and_its_instances(api, browser, bob, view, view_engine):
    session = browser(bob)
    deploy(api(bob), view, leaf("named").replace('id="work"', 'id="work" name="Pack the box"'))
    body = {"processDefinitionId": "named", "businessId": "B-1517", "variables": {"order": "1"}}
    view_engine.command("process-instances", body)
    assert "At the step Pack the box" in session.get(f"{view}/repairs/new/cancel?process=named&element=work").text
    body = {"action": {"type": "cancel"}, "filter": {"process": "named"}}
    started = api(bob).post(f"/api/v1{view}/repairs", body, format="json").json()
    wait_for(
        lambda: "B-1517" in session.get(f"{view}/repairs/{started['id']}").text or None, seconds=60, what="The key"
    )
