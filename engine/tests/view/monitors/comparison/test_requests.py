"""A monitor's model and comparison, on a running node."""

import base64
import json

import pytest
from flowplane_engine.view.monitors import comparison_routes as api
from tests.node.rest.client import result_of
from tests.view.client import find_view, has_ended
from tests.view.monitors.comparison.models import element, model
from tests.view.monitors.scenario import MonitorScenario

from tests.waiting import wait_until

ORDER = model("start placed paid shipped end")
PATH = "monitors/orders/model"


def send(client, key, *types):
    for second, name in enumerate(types):
        event = {"specversion": "1.0", "id": f"{key}-{name}", "source": "shop", "type": f"com.example.{name}"}
        content = json.dumps(event | {"subject": key, "time": f"2026-01-01T00:00:0{second}Z"})
        headers = {"content-type": "application/cloudevents+json"}
        result_of(client.http.post(address_of(client, "events"), content=content, headers=headers))


def address_of(client, path):
    return client.http.base_url.copy_with(path=f"/view/v1/{path}")


def as_json(content):
    return {"file_name": "orders.bpmn", "content_base64": base64.encodebytes(content).decode()}


def await_comparison(client, is_wanted):
    return wait_until(lambda: is_wanted(answer := client.ask("monitors/orders/comparison")) and answer)


def await_result(client):
    return await_comparison(client, lambda answer: answer["result"] and answer["result"]["is_current"])["result"]


@pytest.mark.faults
def test_the_result_follows_the_cases_and_survives_the_end_of_either_process(node, client):
    client.ask("monitors")
    view = find_view(node)
    monitor = {"name": "Orders", "event_types": ["*"], "end_activities": ["com.example.shipped"]}
    result_of(client.request("POST", "monitors", json=monitor))
    send(client, "1", "placed", "paid", "shipped")
    send(client, "2", "placed")
    result_of(client.http.put(address_of(client, PATH), content=ORDER))

    assert client.ask("monitors/orders/comparison")["state"] == "computing"
    wait_until(view.children)[0].kill()
    assert "monitor is not affected" in await_comparison(client, lambda it: it["state"] == "failed")["detail"]
    result = await_result(client)
    assert (result["fitting_count"], result["running_count"], find_view(node)) == (2, 1, view)

    send(client, "2", "placed", "shipped")
    (deviation,) = await_result(client)["deviations"]
    assert (deviation["sentence"], deviation["case_count"]) == ("“paid” was skipped.", 1)
    (case,) = client.ask("monitors/orders/cases", variant=deviation["variants"][0]["id"])["items"]
    assert case["key"] == "2"

    view.kill()
    wait_until(lambda: has_ended(view))
    assert await_result(client)["fitting_share"] == 0.5

    endless = model("start and1, and2 end, " + ", ".join(f"and1 t{number} and2" for number in range(30)))
    result_of(client.request("PUT", PATH, json=as_json(endless)))
    assert "too many orders" in await_comparison(client, lambda it: it["state"] != "computing")["detail"]


@pytest.fixture
def scenario(tmp_path, monkeypatch):
    """A monitor with a model, on an engine without the extra."""
    monkeypatch.setattr(api, "is_installed", lambda: False)
    scenario = MonitorScenario(tmp_path)
    scenario.define()
    scenario.change("PUT", PATH, **as_json(ORDER))
    return scenario


def test_without_the_extra_the_answer_says_how_to_get_it(scenario):
    answer = scenario.ask("monitors/orders/comparison")

    assert (answer["state"], answer["result"]) == ("not_installed", None)
    assert "flowplane-engine[conformance]" in answer["detail"]
    assert (answer["model"]["file_name"], answer["model"]["element_count"]) == ("orders.bpmn", 5)


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (as_json(model("a or", element("inclusiveGateway", "or"))), "inclusive gateway"),
        (as_json(b" " * (2**20 + 1)), "larger than 1 MiB"),
        ({"content_base64": "<definitions/>"}, "base64"),
        (None, "The file is empty"),
    ],
)
def test_a_refused_file_leaves_the_model_as_it_was(scenario, body, reason):
    response = scenario.request(PATH, method="PUT", body=body)

    assert (response.status, reason in response.detail) == (400, True), response.detail
    assert scenario.ask("monitors/orders/comparison")["model"]["element_count"] == 5


def test_a_model_is_deleted_by_itself_or_with_its_monitor(scenario):
    scenario.change("DELETE", PATH)
    assert scenario.ask("monitors/orders/comparison")["state"] == "no_model"

    scenario.change("PUT", PATH, **as_json(ORDER))
    scenario.change("DELETE", "monitors/orders")
    assert scenario.request(PATH, method="PUT", body=as_json(ORDER)).status == 404
    scenario.define()
    assert scenario.ask("monitors/orders/comparison")["state"] == "no_model"


def test_a_damaged_model_is_logged_without_its_monitor(scenario, tmp_path, caplog):
    (tmp_path / "monitor-models" / "orders.json").write_text("[")
    scenario.restart()

    assert scenario.ask("monitors/orders/comparison")["state"] == "no_model"
    assert caplog.messages == ["model_set_aside reason=file_damaged"]
    assert scenario.stalls() == [("unreadable_data", "monitor-models/orders.json", 0)]
