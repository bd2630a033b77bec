"""What the view keeps of decisions and their evaluations."""

import json

import msgspec
import pytest
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records.decision_records import MAX_RECORD_BYTES
from flowplane_engine.core.state.formats import DECISIONS_FORMAT
from flowplane_engine.view.history.retention import delete_old, free_space
from tests.languages.bpmn.build import end, process, start
from tests.languages.dmn.build import DISCOUNT, decision, decision_task, decisions, literal, table
from tests.view.scenario import ViewScenario

ORDER = process(start(), decision_task("rate", "discount"), end())


def evaluate(scenario, decision_id="discount", **variables):
    return scenario.do(scenario.engine.evaluate_decision, decision_id, 0, json.dumps(variables).encode())[2]


def test_a_tasks_failure_and_its_retry_are_recorded_without_a_later_format():
    scenario = ViewScenario(ORDER, DISCOUNT)
    key = scenario.start({"total": "150"})
    scenario.set(key, total=150)
    scenario.resolve()
    evaluate(scenario, total=1)

    failed, retried = scenario.find("decision-instances", processInstanceKey=key)
    assert (failed["state"], retried["state"], retried["result"]) == ("FAILED", "EVALUATED", "10")
    assert "cannot be evaluated" in failed["evaluationFailure"]
    assert scenario.find("decision-instances", elementInstanceKey=failed["elementInstanceKey"]) == [failed, retried]
    assert scenario.engine.state.format == DECISIONS_FORMAT
    scenario.check()


def test_a_record_of_large_values_and_many_rules_is_bounded_and_keeps_the_result():
    many = decision("many", table(["text"], ["copy"], *[["-", "text"]] * 300, policy="COLLECT"))
    scenario = ViewScenario(decisions(many, decision("top", literal("count(many)"), requires=["many"])))
    key = evaluate(scenario, "top", text="ü" * 3000)

    assert len(msgspec.msgpack.encode(scenario.log[-1])) < 1.1 * MAX_RECORD_BYTES
    assert scenario.read("GET /decision-instances/{name}", f"{key}-2")["result"] == "300"
    assert 0 < len(scenario.read("GET /decision-instances/{name}", f"{key}-1")["matchedRules"]) < 300


def test_a_shortage_answers_a_client_without_a_record():
    scenario = ViewScenario(DISCOUNT)
    scenario.engine.take_over(MemoryLimits(refusal="The disk is nearly full."))
    assert (evaluate(scenario, total=1), scenario.find("decision-instances")) == (0, [])


def test_evaluations_expire_and_free_space():
    scenario = ViewScenario(ORDER, DISCOUNT)
    for _ in range(2):
        scenario.wait(10)
        scenario.start({"total": 1})
        evaluate(scenario, total=1)
    list(delete_old(scenario.database, scenario.now, 5000))
    assert len(scenario.find("decision-instances")) == 2
    list(free_space(scenario.database, 0, scenario.now, scenario.losses))
    assert scenario.find("decision-instances") == []


def test_definitions_come_from_a_snapshot_too():
    scenario = ViewScenario(DISCOUNT)
    scenario.is_following = False
    scenario.do(scenario.engine.deploy, [("second.dmn", decisions(decision("discount", literal("1"))))])
    scenario.continue_from_snapshot()

    assert [it["version"] for it in scenario.find("decision-definitions", isLatestVersion=True)] == [2]
    assert [it["version"] for it in scenario.find("decision-requirements", resourceName="second.dmn")] == [2]
    listed = scenario.ask("resources")["items"]
    assert [(it["is_latest"], it["deployed_at"] is None) for it in listed] == [(True, True), (False, False)]


@pytest.mark.parametrize("is_following", [True, False])
def test_a_deleted_file_leaves_with_its_decisions_but_not_their_evaluations(is_following):
    scenario = ViewScenario(DISCOUNT)
    evaluate(scenario, total=1)
    scenario.is_following = is_following
    scenario.do(scenario.engine.delete_resource, *scenario.engine.state.resources.by_key)
    if not is_following:
        scenario.continue_from_snapshot()
    assert [len(scenario.find(f"decision-{it}")) for it in ("requirements", "definitions", "instances")] == [0, 0, 1]
