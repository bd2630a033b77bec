"""The editor's test run, on a real engine."""

import json
from base64 import b64encode
from html import unescape

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.utils.html import strip_tags

from provisioning.models import Cluster
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.conftest import set_role
from tests.editor_models import END, LONG, ORDER, START, write_call, write_chain
from tests.engine_releases import PREVIOUS_RELEASE
from tests.factories import make_person
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = pytest.mark.engine

_CHARGE = {"kind": "complete", "element_id": "charge"}


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"/clusters/{orders.row.pk}/view"


def send(session, view, run, model=ORDER):
    content = run if isinstance(run, bytes) else json.dumps(run).encode()
    files = {"files": SimpleUploadedFile("own.bpmn", model.encode()), "run": SimpleUploadedFile("run", content)}
    return session.post(f"{view}/editor/run", files)


def read_text(html):
    return " ".join(unescape(strip_tags(html)).split())


def test_a_run_keeps_digits_and_texts_and_leaves_no_trace(browser, bob, view):
    session = browser(bob)
    set_role("flowplane_system")
    event_count = AuditEvent.objects.count()
    start = {"label": "<u>start</u>", "variables": f"serial = {LONG}"}
    inputs = [_CHARGE | {"variables": '{"<s>": 0.1234567890123456789012}'}, _CHARGE | {"label": "<u>again</u>"}]

    response = send(session, view, {"start": start, "inputs": inputs, "started_at": "2030-01-02T03:04:05Z"})

    shown = response.json()
    assert [it["outcome"] for it in shown["inputs"]] == ["played", "skipped"]
    assert shown["started_at"] == "2030-01-02T03:04:05Z"
    for text in (str(LONG), "0.1234567890123456789012", "Charge <b>card</b>", "with <s>.", "<u>start", "<u>again"):
        assert text in read_text(shown["trail_html"])
    assert not any(tag in shown["trail_html"] for tag in ("<b>", "<s>", "<u>"))
    assert response["Cache-Control"] == "no-store"
    set_role("flowplane_system")
    assert AuditEvent.objects.count() == event_count


def test_each_called_model_says_where_it_comes_from(api, browser, bob, view, view_engine):
    view_engine.deploy("from_cluster")
    content = b64encode(write_chain("from_draft", [START, END]).encode()).decode()
    api(bob).put(f"/api/v1{view}/drafts/called", {"name": "A", "file_type": "bpmn", "content_base64": content}, "json")
    calls = [write_call(name, name, name) for name in ("from_cluster", "from_draft", "from_nowhere")]

    shown = send(browser(bob), view, {"inputs": []}, write_chain("caller", [START, *calls])).json()

    text = read_text(shown["cards_html"])
    assert "from_cluster comes from the cluster, which has version 1." in text
    assert "from_draft comes from its draft." in text
    assert "from_nowhere is missing." in text


def test_a_camunda7_model_runs_in_its_dialect(browser, bob, view):
    task = '<serviceTask id="bill" camunda:type="external" camunda:topic="${region}-bill"/>'
    model = write_chain("billing", [START, task], prefix="camunda")

    shown = send(browser(bob), view, {"start": {"variables": "region = north"}, "inputs": []}, model).json()

    assert "a worker of north-bill" in read_text(shown["cards_html"])


def test_bad_input_is_explained(browser, bob, view):
    session = browser(bob)
    unreadable = [b"", b"\xff", b"[" * 100_000, [], {}, {"inputs": [1]}, {"start": [], "inputs": []}]
    refusals = [(run, "cannot be read") for run in unreadable]
    refusals += [
        ({"start": {"variables": {}}, "inputs": []}, "cannot be read"),
        ({"start": {"variables": "amount 5!"}, "inputs": []}, "name = value"),
        ({"start": {"element_id": "gone"}, "inputs": []}, "no start event 'gone'"),
        ({"start": {}, "inputs": [], "started_at": "soon"}, "started_at"),
        ({"start": {}, "inputs": [{"kind": "jump"}]}, "kind"),
        ({"start": {}, "inputs": [{"kind": "wait", "duration": "long"}]}, "Enter a duration"),
        ({"start": {}, "inputs": [_CHARGE] * 501}, "at most 500 inputs"),
        ({"start": {"variables": "x" * 2**20}, "inputs": []}, "at most 1 MB"),
    ]
    for run, reason in refusals:
        response = send(session, view, run)
        assert (response.status_code, reason in response.json()["detail"]) == (400, True), response.text
    assert "at most 2 MB" in send(session, view, {"inputs": []}, ORDER.ljust(2**21 + 1)).json()["detail"]
    assert "needs a file" in session.post(f"{view}/editor/run").json()["detail"]


def test_a_viewer_may_not_run_a_model(browser, alice, view):
    viewer = make_person(alice.organization, role=Role.VIEWER)

    assert send(browser(viewer), view, {"inputs": []}).status_code == 403


def test_an_earlier_engine_says_which_release_it_needs(browser, bob, orders, view):
    Cluster.objects.filter(pk=orders.row.pk).update(release=PREVIOUS_RELEASE)

    detail = send(browser(bob), view, {"inputs": []}).json()["detail"]

    assert "cannot try a model before it is deployed. Upgrade the cluster to 1.10.0 or later." in detail
