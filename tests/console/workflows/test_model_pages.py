"""Models are previewed, deployed, downloaded and deleted by the console and by REST, with a real engine."""

import re
from base64 import b64decode, b64encode
from datetime import timedelta
from html import unescape

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.audit import record_once
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.conftest import set_role
from tests.console.pages import page, text_of
from tests.engine_releases import OLDER_RELEASE
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import DRAFT_BODY, MODEL, make_webhook_model, view_engine
from tools.scratch import free_port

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


def submit(user, view, shown=None, files=(), *, confirms=False, **fields):
    """Send the hidden fields of the page that is shown, as a browser without scripts does."""
    for name, value in re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', shown.text if shown else ""):
        fields.setdefault(name, []).append(unescape(value))
    if confirms:
        (fields["preview_id"],) = re.findall(r'name="preview_id" value="(\w+)"', shown.text)
    return user.post(f"{view}/deploy", fields | {"files": [SimpleUploadedFile(*it) for it in dict(files).items()]})


def test_a_corrected_file_is_deployed_unchanged_after_another_version_has_arrived(browser, bob, view, view_engine):
    user, process = browser(bob), unique("orders")
    old_key = view_engine.deploy(process)
    view_engine.start(process)
    text = model(process).replace('id="check"', 'id="check" name="Prüfen &lt;b>"').replace("UTF-8", "ISO-8859-1")
    content = text.replace("\n", "\r\n").encode("latin-1")
    files = {"ä.bpmn": content.replace(b'type="check"', b""), "a.form": b'{"id": "<b>"}', "empty.dmn": b""}
    shown = submit(user, view, files=files)
    assert re.search(r'data-element="check" class="[^"]*error', shown.text)
    assert "The file is empty." in shown.text
    assert "preview_id" not in shown.text
    shown = submit(user, view, submit(user, view, shown, remove=2), {"ä.bpmn": content})
    assert "1 of 1 running instance could migrate to version 2." in shown.text
    assert "Prüfen &lt;b&gt;</ins>" in shown.text
    view_engine.deploy(process)

    shown = submit(user, view, shown, confirms=True)
    assert (shown.status_code, "From version 2 to 3" in shown.text) == (409, True)
    for _click in range(2):
        done = submit(user, view, shown, confirms=True)
        assert [it["version"] for it in done.context["items"]] == [1, 3]

    form_key, key = (it["resource_key"] for it in done.context["items"])
    assert user.get(f"{view}/resources/{key}/file").content == content
    (link,) = re.findall(r'href="([^"]*)">Migrate instances', done.text)
    assert f'value="{key}" selected' in text_of(user, unescape(link))
    assert "Unchanged, stays at version 3" in submit(user, view, shown).text
    for path in ("forms", f"forms/{form_key}", "deployments"):
        assert "&lt;b&gt;" in user.get(f"{view}/{path}").text
    assert user.post(f"{view}/resources/{old_key}/delete").status_code == 409
    assert "Version 2 becomes the latest" in text_of(user, f"{view}/resources/{key}/delete")
    assert [user.post(f"{view}/resources/{it}/delete").status_code for it in (key, key, form_key)] == [302] * 3
    listed = user.get(f"{view}/deployments", {"id": process}).context["found"]["items"]
    assert [(it["version"], it["is_latest"], it["open_count"]) for it in listed] == [(2, True, 0), (1, False, 1)]
    assert "No form is deployed" in text_of(user, f"{view}/forms")


def test_the_files_outlast_a_refusal_and_an_outage(browser, bob, view):
    user = browser(bob)
    shown = submit(user, view, files={"a.form": b'{"id": "kept"}'})
    shown = submit(user, view, shown, {"large.bpmn": bytes(4 * 2**20)})
    assert "at most 100 files and 4 MB" in shown.context["refusal"].message
    set_role("flowplane_system")
    Cluster.objects.update(endpoint_grpc=f"localhost:{free_port()}")

    shown = submit(user, view, shown, confirms=True)

    assert (shown.status_code, [it["name"] for it in shown.context["files"]]) == (503, ["a.form"])


def test_a_viewer_and_an_earlier_release_cannot_deploy(browser, bob, view):
    viewer = browser(make_person(bob.organization, role=Role.VIEWER))
    assert [viewer.post(f"{view}/{it}").status_code for it in ("deploy", "resources/1/delete")] == [403, 403]
    assert f'{view}/deploy"' not in text_of(viewer, f"{view}/deployments")
    set_role("flowplane_system")
    Cluster.objects.update(release=OLDER_RELEASE)
    assert "1.7.0" in browser(bob).get(f"{view}/deploy").text


def test_only_the_editor_has_its_libraries_and_their_policy(browser, bob, acorn, view, view_engine):
    client, key = browser(bob), view_engine.deploy(unique("orders"))
    editor, drafts = client.get(f"{view}/editor?resource={key}"), client.get(f"{view}/drafts")
    assert "BPMNShape" in editor.context["draft"]["layout"]
    for response, is_editor in ((editor, True), (drafts, False)):
        assert ("bpmn-js" in response.text) is ("unsafe-inline" in response["Content-Security-Policy"]) is is_editor
    queries = ("new=pdf", "resource=x", "resource=1", "draft=../x")
    assert [client.get(f"{view}/editor?{it}").status_code for it in queries] == [400, 400, 404, 404]
    viewer = browser(make_person(acorn, role=Role.VIEWER))
    assert viewer.get(f"{view}/editor").status_code == viewer.post(f"{view}/drafts/a/save").status_code == 403


def test_the_largest_draft_is_saved_and_not_deleted_after_an_unseen_change(browser, bob, view):
    def save(size):
        file = SimpleUploadedFile("draft", b"x" * size)
        return client.post(f"{view}/drafts/large/save", {"name": "Large", "file_type": "dmn", "file": file}).json()

    client = browser(bob)
    assert "at most 2 MB" in save(2 * 2**20 + 1)["detail"]
    saved = save(2 * 2**20)
    assert "&lt;b&gt;Mine" in client.post(f"{view}/drafts/large/rename", {"name": "<b>Mine"}, follow=True).text
    refused = client.post(f"{view}/drafts/large/delete", saved)
    assert refused.status_code == 409
    for _ in range(2):
        confirmed = {"etag": refused.context["draft"]["etag"]}
        assert "No drafts yet" in client.post(f"{view}/drafts/large/delete", confirmed, follow=True).text


def test_each_persons_saves_are_audited_once_an_hour(api, alice, bob, orders, view):
    saves = AuditEvent.objects.filter(action="cluster.draft_stored")
    address = f"/api/v1{view}/drafts/often"
    for person in (alice, alice, bob, alice):
        assert api(person).put(address, DRAFT_BODY, format="json").status_code == 200
    assert api(bob).delete(address).status_code == 204
    set_role("flowplane_system")
    assert sorted(it.actor_id for it in saves.all()) == sorted(str(it.user.pk) for it in (alice, bob))
    for _ in range(2):
        record_once(bob.actor, action="cluster.draft_stored", target=orders.row, changes={}, within=timedelta())
    assert saves.count() == 4


def test_a_renewal_chosen_in_a_deployments_preview_reaches_the_migration(browser, bob, view, view_engine):
    user, process = browser(bob), unique("orders")
    view_engine.deploy(process)
    view_engine.start(process)
    shown = submit(user, view, files={"a.bpmn": model(process).replace('name="paid"', 'name="received"').encode()})
    assert "'payment' keeps the message 'paid'" in unescape(shown.text)

    done = submit(user, view, shown, confirms=True, **{f"renew-{process}": "payment"})
    (deployed,) = done.context["items"]
    url = deployed["migration_url"]
    wait_for(lambda: 'name="renew" value="payment" checked' in text_of(user, url) or None, seconds=60, what="A notice")

    # A version that was chosen after the preview gets a preview of its own first.
    plan = {"definition_key": deployed["resource_key"], "previewed_version": ""}
    assert user.post(url, plan).status_code == 200
    assert user.post(url, plan | {"map_from": "work"}).status_code == 422
