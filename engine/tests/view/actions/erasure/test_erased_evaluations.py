"""A business key also erases the evaluations that clients have requested directly."""

import asyncio
import json

import pytest
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import clear_tables
from tests.languages.dmn.build import decision, decisions, literal, table
from tests.view.monitors.scenario import MonitorScenario

ANN = "änn.o'neil@example.org"
MODEL = decisions(
    decision("risk", table(["customer"], ["risk"], ["-", "1"])),
    decision("price", literal("risk * 2"), requires=["risk"]),
    decision("echo", literal("{of: customer}")),
    decision("broken", literal("date(customer)")),
)


@pytest.fixture
def scenario(tmp_path):
    scenario = MonitorScenario(tmp_path)
    scenario.do(scenario.engine.deploy, [("risk.dmn", MODEL)])
    return scenario


def evaluate(scenario, customer, decision_id="price"):
    variables = json.dumps({"customer": customer}).encode()
    return scenario.do(scenario.engine.evaluate_decision, decision_id, 0, variables)[-1]


def list_remaining(scenario):
    scenario.catch_up()
    scenario.view.erasures.is_active = True
    asyncio.run(scenario.view.erasures.apply())
    return {key for (key,) in scenario.database.execute("SELECT evaluation FROM decision_instances")}


@pytest.mark.parametrize(
    ("key", "customer", "decision_id"),
    [
        (ANN, ANN, "price"),
        (ANN, {"mails": [ANN]}, "price"),
        (ANN, [ANN, "cut off" * 5000], "price"),
        ("4711", 4711, "price"),
        ("4711", 4711.0, "price"),
        (ANN, ANN, "echo"),
        (ANN, ANN, "broken"),
        ("Ann Lee", "Ann Lee", "broken"),
    ],
)
def test_an_evaluation_with_the_key_is_erased_as_a_whole(scenario, key, customer, decision_id):
    evaluate(scenario, customer, decision_id)
    others = {evaluate(scenario, it) for it in (f"{key}0", f"not {key}", 47110)}
    scenario.catch_up()
    report = scenario.change(path="erasures", business_key=key)
    assert list_remaining(scenario) == others
    assert report["evaluation_count"] == 1


def test_a_rebuilt_history_loses_it_again_and_keeps_a_later_one(scenario):
    evaluate(scenario, ANN)
    scenario.catch_up()
    scenario.change(path="erasures", business_key=ANN)
    assert list_remaining(scenario) == set()
    clear_tables(scenario.database)
    scenario.projection = Projection(scenario.database)
    scenario.projection.store_batches([StoredBatch(scenario.now, scenario.log)], scenario.position)
    scenario.wait(1)
    later = evaluate(scenario, ANN)
    assert list_remaining(scenario) == {later}


def test_an_erasure_can_keep_the_evaluations_that_have_its_key_by_chance(scenario):
    kept = evaluate(scenario, "somebody")
    evaluate(scenario, ANN)
    scenario.catch_up()
    scenario.view.follower.progress.common_format = 7
    scenario.change(path="erasures", business_key=ANN)
    report = scenario.change(path="erasures", business_key="2", keep_evaluations=True)
    assert report["evaluation_count"] == 0
    assert list_remaining(scenario) == {kept}


def test_keeping_them_is_refused_beside_a_release_that_would_erase_them(scenario):
    scenario.view.follower.progress.common_format = 6
    response = scenario.request("erasures", method="POST", body={"business_key": "2", "keep_evaluations": True})
    assert response.status == 409
