"""Drafts are bounded, and no request overwrites work that its sender has not seen."""

import json
from base64 import b64encode

import pytest
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.drafts import routes, schemas
from flowplane_engine.view.settings.replication.files import Files
from flowplane_engine.view.settings.replication.part import Origin
from tests.view.scenario import ViewScenario


@pytest.fixture
def scenario(tmp_path):
    return ViewScenario(settings=ViewSettings(str(tmp_path)))


def store(scenario, content, draft_id="a", etag=None, **others):
    body = {"name": "Order", "file_type": "bpmn", "content_base64": b64encode(content).decode()} | others
    return scenario.request(f"drafts/{draft_id}", method="PUT", body=body, if_match=etag)


def test_only_the_holder_of_the_last_etag_replaces_or_deletes(scenario):
    first = store(scenario, b"\xff<unfinished").etag
    second = store(scenario, b"two", etag=first).etag
    assert store(scenario, b"two", etag=first).etag == second != first
    assert [store(scenario, b"three", etag=it).status for it in (first, None)] == [412, 412]
    assert scenario.request("drafts/a", method="DELETE", if_match=first).status == 412
    assert json.loads(scenario.request("drafts/a", method="PATCH", body={"name": "Ü"}).body)["name"] == "Ü"
    assert scenario.ask("drafts/a")["content_base64"] == "dHdv"
    assert scenario.request("drafts/a", scopes=frozenset({"workflows:read"})).status == 403
    assert scenario.request("drafts/a", method="DELETE").status == 200
    assert (scenario.ask("drafts")["items"], store(scenario, b"three", etag=second).status) == ([], 412)


def test_bad_input_and_too_much_are_refused(scenario, monkeypatch):
    for wrong in ({"draft_id": "..%2Fa"}, {"name": " "}, {"file_type": "pdf"}, {"content_base64": "ü"}):
        assert store(scenario, b"x", **wrong).status == 400
    assert store(scenario, b"x" * (schemas.MAX_DRAFT_BYTES + 1)).status == 400
    monkeypatch.setattr(routes, "MAX_DRAFTS", 2)
    monkeypatch.setattr(routes, "MAX_TOTAL_BYTES", 5)
    assert [store(scenario, b"x", it).status for it in "abc"] == [200, 200, 409]
    assert [store(scenario, it, etag="*").status for it in (b"four", b"fives")] == [200, 409]


def test_a_standby_lists_what_was_replicated_and_damage_costs_one_draft(scenario, tmp_path):
    (other := tmp_path / "standby").mkdir()
    standby = ViewScenario(settings=ViewSettings(str(other)))
    assert standby.ask("drafts")["total"] == 0
    for draft_id in "ab":
        store(scenario, b"x", draft_id)
    for name in Files(tmp_path).list_ids():
        Files(other).write(name, Files(tmp_path).read(name), Origin.NEWER_REPLICA)
    standby.view.reload()
    assert standby.ask("drafts")["items"] == scenario.ask("drafts")["items"]
    (other / "drafts" / "a.json").write_text("[")
    assert (standby.request("drafts/a").status, standby.ask("drafts")["total"]) == (404, 1)
    assert standby.stalls() == [("unreadable_data", "drafts/a.json", 0)]
