"""The download of a cluster's workflow data, from a real engine."""

from base64 import b64decode
from unittest.mock import Mock

import pytest

from common.errors import Conflict
from provisioning.workflows import download
from tests.closing.steps import columns_with, read_download
from tests.factories import unique
from tests.views import MODEL, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.django_db, pytest.mark.engine, pytest.mark.product]


def test_it_has_every_page_and_an_error_breaks_it_off(cluster, view_engine, api, bob, monkeypatch):
    monkeypatch.setattr(download, "PAGE_ITEMS", 2)
    view_engine.serve(cluster)
    process, address = unique("orders"), f"/api/v1/clusters/{cluster.pk}/view/download"
    definitions = {view_engine.deploy(process) for _ in range(2)}
    many = {f"v{number}": number for number in range(205)}
    keys = [view_engine.start(process, **variables) for variables in ({}, {"long": "x" * 300_000}, many)]
    monitor = view_engine.add_monitor()["monitor_id"]
    view_engine.add_draft()
    view_engine.command("documents", files={"file": (process, b"content")})

    files = read_download(api(bob).get(address))

    instances = {it["key"]: it for it in files["instances"] if it["process_id"] == process}
    assert [len(instances[key]["variables"]) for key in keys] == [1, 2, 206]
    assert all(it["timeline"] for it in instances.values())
    assert definitions <= {it["definition_key"] for it in files["definitions"]}
    assert "e30=" in {it["content_base64"] for it in files["drafts"]}
    assert monitor in {it["monitor_id"] for it in files["monitor-models"]}
    assert process in {it["file_name"] for it in files["documents"]}
    assert [it["value"] for it in files["large-values"] if it["instance_key"] == keys[1]] == [f'"{"x" * 300_000}"']
    assert files["summary"][0]["cut_off_values"] == 0
    assert columns_with(process) == set()

    response = api(bob).get(address)
    monkeypatch.setattr(download, "query", Mock(side_effect=Conflict(process)))
    with pytest.raises(ConnectionAbortedError, match=r"early: conflict$"):
        response.getvalue()


def test_it_has_every_file_and_passes_what_has_no_diagram_or_model(cluster, view_engine, api, bob):
    view_engine.serve(cluster)
    process, scan = unique("large"), bytes(range(256)) * 20_000
    steps = "".join(
        f'<task id="t{it}"/><sequenceFlow id="f{it}" sourceRef="check" targetRef="t{it}"/>' for it in range(1010)
    )
    model = MODEL.format(process_id=process, revision=1).replace("</process>", f"{steps}</process>")
    view_engine.command("deployments", files={"resources": ("large.bpmn", model)})
    view_engine.deploy(process)
    result = view_engine.add_decision()["result_key"]
    view_engine.command("documents", files={"file": (process, scan)})
    view_engine.request("POST", "/view/v1/monitors", json={"name": "Bare", "event_types": ["a"]}).raise_for_status()

    files = read_download(api(bob).get(f"/api/v1/clusters/{cluster.pk}/view/download"))

    assert [bool(it["diagram"]) for it in files["definitions"] if it["process_id"] == process] == [True, False]
    models = {it["file_name"]: b64decode(it["content_base64"]) for it in files["models"]}
    assert (models["large.bpmn"], "price.dmn" in models) == (model.encode(), True)
    assert result in {it["key"] for it in files["decision-results"]}
    parts = [b64decode(it["content_base64"]) for it in files["document-parts"] if it["file_name"] == process]
    assert (len(parts), b"".join(parts)) == (2, scan)
    assert len(files["monitors"]) == len(files["monitor-models"]) + 1
    assert columns_with(process) == set()


def test_a_reader_gets_all_but_the_models_with_connectors(cluster, view_engine, bearer, alice):
    view_engine.serve(cluster)
    view_engine.deploy(plain := unique("plain"))
    model = MODEL.format(process_id=unique("calls"), revision=1).replace(' type="', ' type="io.camunda:')
    view_engine.command("deployments", files={"resources": ("calls.bpmn", model)})
    reader = bearer(alice, "clusters:read", "workflows:read", "variables:read")

    files = read_download(reader.get(f"/api/v1/clusters/{cluster.pk}/view/download"))

    assert any(plain.encode() in b64decode(it["content_base64"]) for it in files["models"])
    assert "calls.bpmn" not in {it["file_name"] for it in files["models"]}
    assert files["summary"][0]["forbidden_items"] == 1
