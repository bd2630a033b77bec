"""The states whose obvious reading is wrong."""

import pytest
from flowplane_engine.languages.bpmn.assignments import write_time
from tests.core.camunda7.build import chain, external, flow, line, node, tag
from tests.core.imports.sources import BEGAN, DAY, Import, activity, instance, task, variable
from tests.core.scenario import NOON

JOINED = line(
    node("parallelGateway", "split"),
    external("ship"),
    node("parallelGateway", "join"),
    external("bill"),
    beside="".join(external(it) + flow("split", it) + flow(it, "join") for it in ("pack", "pay")),
)


def stage_cycle(text, due, began=BEGAN):
    cycle = tag("timerEventDefinition", tag("timeCycle", text))
    event = node("boundaryEvent", "daily", cycle, attachedToRef="ship", cancelActivity="false")
    scenario = Import(line(external("ship"), beside=chain(event, external("remind"))))
    job = {"id": "job", "retries": 3, "executionId": "1", "activityId": "daily", "jobType": "timer-transition"}
    rows = {"externalTasks": [task("ship", "1") | {"createTime": began}], "jobs": [job | {"dueDate": write_time(due)}]}
    return scenario, scenario.stage(instance("a", activity("ship", "1"), **rows))


@pytest.mark.parametrize("offset", [0, -900, -3_600_000], ids=["exact", "whole seconds", "summer time"])
def test_a_cycle_that_began_thirty_days_ago_has_the_rest_of_its_days(offset):
    scenario, _ = stage_cycle("R33/P1D", NOON + DAY + offset)
    scenario.commit()

    for _ in range(5):
        scenario.wait(DAY / 1000)

    assert scenario.jobs().count("remind") == 3


@pytest.mark.parametrize(
    ("due", "began", "refusal"),
    [(DAY // 3, BEGAN, "does not tell how often"), (9 * DAY, BEGAN, "does not tell how often"), (DAY, None, "history")],
)
def test_a_bounded_cycle_whose_count_is_unknown_is_refused(due, began, refusal):
    assert refusal in stage_cycle("R33/P1D", NOON + due, began)[1].refusal


def test_each_parallel_item_gets_its_own_variables():
    repeats = tag("multiInstanceLoopCharacteristics", c_collection="${items}", c_elementVariable="item")
    scenario = Import(line(external("ship", repeats), external("bill")))
    loop = activity("ship#multiInstanceBody", "body", activity("ship", "x"), activity("ship", "y"))
    loop["executionIds"] += ["path0", "path2"]
    counters = {"nrOfInstances": 3, "nrOfCompletedInstances": 1, "nrOfActiveInstances": 2}
    variables = [variable(name, value, "body") for name, value in counters.items()]
    for index in range(3):
        for name, value in (("loopCounter", index), ("item", 10 + index)):
            variables.append(variable(name, value, f"path{index}", activityInstanceId=loop["id"]))
    rows = {"externalTasks": [task("ship", "x"), task("ship", "y")], "loopCounters": {"ship:x": 2, "ship:y": 0}}
    scenario.stage(instance("a", loop, variables=variables, **rows))
    scenario.commit()

    seen = [scenario.complete("ship") for _ in range(2)]

    assert [(it["item"], it["nrOfCompletedInstances"]) for it in seen] == [(10, 1), (12, 2)]
    assert scenario.jobs() == ["bill"]


def test_a_join_waits_only_for_the_flow_that_is_still_open():
    scenario = Import(JOINED)
    tokens = activity("join", "1"), activity("join", "2"), activity("pack", "3")
    scenario.stage(instance("a", *tokens, externalTasks=[task("pack", "3")]))
    scenario.commit()

    scenario.work("pack", "bill")

    assert scenario.active() == []


@pytest.mark.parametrize(
    ("tokens", "refusal"),
    [
        ([activity("join", "1"), activity("pack", "3")], "on which flows"),
        ([activity("pay", "1"), activity("pack", "3")], "for nothing that a cluster can provide"),
        ([activity("pack", "4")], "belongs to none"),
        ([activity("gone", "3")], "'gone'"),
    ],
)
def test_rows_that_do_not_fit_are_refused(tokens, refusal):
    assert refusal in Import(JOINED).stage(instance("a", *tokens, externalTasks=[task("pack", "3")])).refusal
