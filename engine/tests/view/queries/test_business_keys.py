"""Instances are shown and found by their business key, also by people who do not recall a variable's name."""

import pytest
from flowplane_engine.protocol.messages import ViewSettings
from tests.languages.bpmn.build import call, process, service_task, start
from tests.view.scenario import ViewScenario

CHOICE = "processes/process/business-key"


@pytest.fixture
def scenario(tmp_path):
    return ViewScenario(process(start(), service_task("pay")), settings=ViewSettings(str(tmp_path)))


@pytest.mark.parametrize(("path", "key"), [("orderId", "Ä-1"), ("= order.lines[0].id", "17"), ("number", "4711")])
def test_a_chosen_variable_names_the_instances_that_exist(scenario, path, key):
    wanted = scenario.start({"orderId": "Ä-1", "order": {"lines": [{"id": 17}]}, "number": 4711})
    other = scenario.start({"order": [17]}, business_id="B-2")
    samples = scenario.ask("key-samples", processes="process", variable_key=path)["items"]
    assert [it["business_key"] for it in samples] == [None, key]
    scenario.ask(CHOICE, method="PUT", body={"variable": path})
    scenario.view.reload()

    for listed in ("instances", "jobs"):
        assert [it["business_key"] for it in scenario.ask(listed, order="asc")["items"]] == [key, "B-2"]
        assert b"business_key" not in scenario.request(listed, {"workflows:read"}).body
    assert (scenario.keys(business_key=key), scenario.keys(business_key="B-2")) == ([wanted], [other])
    preview = scenario.ask("erasures", method="POST", body={"business_key": key, "dry_run": True})
    assert preview["samples"] == [str(wanted)]
    scenario.ask(CHOICE, method="PUT", body={"variable": ""})
    assert scenario.keys(business_key=key) == []


def test_names_values_and_columns_are_found(scenario):
    key = scenario.start({"orderId": "A-1", "customer": {"city": "Köln"}, "big": {"a": "x" * 70_000}})
    assert scenario.ask("variable-names")["items"] == ["big", "customer", "orderId", "customer.city"]
    (row,) = scenario.ask("instances", column=["customer.city", "orderId.x", "big.a"])["items"]
    assert [(it["value"], it["is_cut_off"]) for it in row["columns"]] == [
        ('"Köln"', False),
        (None, False),
        (None, True),
    ]
    for _ in range(20):
        scenario.start()
    assert scenario.ask("variable-names", process="process", like="orderid")["items"] == ["orderId"]
    (match,) = scenario.ask("value-matches", value="a-1")["items"]
    assert (match["instance_key"], match["variable"], match["value"]) == (str(key), "orderId", "A-1")
    for name in ("column", "business_key"):
        assert scenario.request("instances", {"workflows:read"}, **{name: "orderId"}).status == 403
    assert scenario.request(CHOICE, method="PUT", body={"variable": "a..b"}).status == 400


def test_the_history_has_late_ids_and_those_of_calls(scenario):
    calls = [call("early", "process"), call("late", "process"), call("own", "process", business_id="B-2")]
    caller = process(start(), *calls, call("none", "process", business_id=""), process_id="caller")
    scenario.do(scenario.engine.deploy, [("caller.bpmn", caller)])
    key = scenario.start(process_id="caller")
    scenario.do(scenario.engine.assign_business_id, key, "A-1")
    scenario.work("pay", "pay", "pay")

    listed = scenario.ask("instances", order="asc")["items"]

    assert [it["business_id"] for it in listed] == ["A-1", None, "A-1", "B-2", None]
    assert len(scenario.keys(business_key="A-1")) == 2


def test_an_erasure_finds_a_message_by_its_business_id(scenario):
    for business_id in ("A-1", "B-2"):
        scenario.do(scenario.engine.publish_message, "order", "shop", ttl_ms=60_000, business_id=business_id)

    preview = scenario.ask("erasures", method="POST", body={"business_key": "A-1", "dry_run": True})

    assert preview["message_count"] == 1
