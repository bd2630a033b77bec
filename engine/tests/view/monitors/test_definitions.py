"""Creating, changing and deleting monitors."""

import json
import shutil

import pytest
from flowplane_engine.view.monitors.definition import MAX_MONITORS
from tests.view.monitors.scenario import MonitorScenario


def refusal(scenario, method="POST", path="monitors", scopes=None, **body):
    response = scenario.request(path, scopes, method, body)
    return response.status, response.detail


def test_a_cluster_without_monitors_opens_no_file(tmp_path):
    scenario = MonitorScenario(tmp_path)
    assert (scenario.ask("monitors")["items"], scenario.ask("stalls")["items"]) == ([], [])
    assert scenario.request("monitors/orders/graph").status == 404
    assert list(tmp_path.iterdir()) == []


def test_a_definition_is_taken_as_people_type_it(scenario):
    monitor = scenario.define(
        name=" Größere  Aufträge! ",
        event_types=[" a.* ", "a.*", ""],
        event_key="",
        processes=["p"],
        variable_key="= a.b",
    )
    members = [monitor[it] for it in ("id", "name", "event_types", "event_key", "variable_key")]
    assert members == ["grossere-auftrage", "Größere Aufträge!", ["a.*"], "subject", "a.b"]
    assert [it["id"] for it in scenario.ask("monitors")["items"]] == ["orders", "grossere-auftrage"]


@pytest.mark.parametrize(
    ("members", "status", "words"),
    [
        ({"name": " "}, 400, "needs a name"),
        ({"id": "注文"}, 400, "Give the monitor an id"),
        ({"id": "a/b"}, 400, "Give the monitor an id"),
        ({"event_types": [" "]}, 400, "needs event types"),
        ({"processes": ["p"]}, 400, "Name the variable"),
        ({"event_key": "order.id"}, 400, "write data.order.id"),
        ({"event_key": "data..id"}, 400, "not a name, or a path"),
        ({"colour": "red"}, 400, "colour"),
        ({"name": "ORDERS"}, 409, "exists"),
    ],
)
def test_a_wrong_definition_is_refused(scenario, members, status, words):
    answer = refusal(scenario, **{"name": "Other", "event_types": ["*"], **members})
    assert answer[0] == status
    assert words in answer[1]


def test_limits_and_a_full_disk_are_explained(scenario, tmp_path):
    assert refusal(scenario, "PUT", "monitors/orders", id="new", name="New", event_types=["*"])[0] == 400
    (tmp_path / "monitors.new").mkdir()
    assert "cannot be stored" in refusal(scenario, name="New", event_types=["*"])[1]
    (tmp_path / "monitors.new").rmdir()
    scenario.view.follower.progress.spare_bytes = 0
    assert refusal(scenario, name="New", event_types=["*"])[0] == 507
    scenario.view.follower.progress.spare_bytes = 2**40
    for number in range(MAX_MONITORS - 1):
        scenario.define(name=str(number))
    assert "at most 20" in refusal(scenario, name="New", event_types=["*"])[1]


def test_business_keys_need_the_scope_for_variables(scenario):
    scenario.send_cases(["secret"], "placed", "paid", ago=10)
    reader = {"workflows:read"}
    for path in ("monitors", "monitors/orders", "monitors/orders/graph", "monitors/orders/variants"):
        assert "secret" not in json.dumps(scenario.ask(path, scopes=reader))
    assert scenario.request("monitors/orders/cases", reader).status == 403
    assert scenario.request("monitors/orders/steps", reader, key="secret").status == 403
    assert scenario.request("monitors/orders/steps", key="other").status == 404
    assert refusal(scenario, "DELETE", "monitors/orders", reader)[0] == 403


def test_only_a_change_of_its_steps_makes_a_monitor_begin_again(scenario):
    scenario.send_cases([1], "placed", "paid", ago=10)
    scenario.catch_up()
    scenario.view.events.database.execute("DELETE FROM events WHERE type = 'placed'")
    renamed = scenario.change("PUT", "monitors/orders", name="Sales", event_types=["*"], end_activities=["paid"])
    assert (renamed["id"], renamed["name"], scenario.path(1)) == ("orders", "Sales", ["placed", "paid"])
    scenario.change("PUT", "monitors/orders", name="Sales", event_types=["p*"])
    assert scenario.path(1) == ["paid"]


def test_a_deleted_monitor_leaves_nothing(scenario, tmp_path):
    scenario.send(*(scenario.event(1, "a", 10 - place, it) for place, it in enumerate("ABA")))
    scenario.change("DELETE", "monitors/orders")
    scenario.restart()
    scenario.catch_up()
    database = scenario.view.events.database
    tables = database.execute("SELECT name FROM sqlite_master WHERE type = 'table' AND name LIKE 'monitor%'").fetchall()
    assert {database.execute(f"SELECT count(*) FROM {name}").fetchone() for (name,) in tables} == {(0,)}
    assert not (tmp_path / "monitors.json").exists()


def test_a_definition_outlives_the_file_of_events(scenario, tmp_path):
    shutil.rmtree(tmp_path / "events")
    scenario.restart()
    scenario.send_cases([1], "placed", ago=0)
    assert scenario.path(1) == ["placed"]
