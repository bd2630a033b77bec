"""What the comparison with Camunda 7 cannot show of compensation: order, restarts, repairs and earlier releases."""

from itertools import accumulate

from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records.events import CompensationStarted, ElementEntered, ElementLeft, Exit, JobCreated
from tests.core.camunda7.build import (
    Camunda7,
    compensate,
    external,
    line,
    node,
    parameters,
    repeat,
    subprocess,
    tag,
    undo_with,
)

TRIP = line(
    node("task", "book", repeat(False)),
    subprocess(
        "trip", node("task", "fly"), beside=undo_with("fly", external("land")), settings=[parameters({"seat": "7"})]
    ),
    node("task", "pay"),
    external("decide"),
    compensate(),
    external("after"),
    beside=undo_with("book", external("cancel")) + undo_with("pay", external("refund")),
)


def test_handlers_without_a_wait_run_in_reverse_order():
    def log(activity):
        attributes = {"c_expression": f"${{log}}{activity}", "c_resultVariable": "log"}
        return undo_with(activity, node("serviceTask", f"undo-{activity}", **attributes))

    inner = subprocess("inner", node("task", "b"), node("task", "c"), beside=log("b") + log("c"))
    elements = node("task", "a"), inner, node("task", "d"), compensate()
    scenario = Camunda7(line(*elements, beside=log("a") + log("d")))

    key = scenario.start({"log": ""})

    assert scenario.results[key] == {"log": "dcba"}


def test_handlers_end_in_any_order_across_restarts():
    scenario = Camunda7(TRIP)
    scenario.start({"items": [1, 2]})

    for topic in ("decide", "cancel", "refund", "cancel", "land"):
        scenario.restore_from_snapshot()
        scenario.complete(topic)

    assert scenario.active() == ["after"]


def test_more_items_than_one_command_has_steps_are_all_compensated():
    scenario = Camunda7(TRIP, checks_each_command=False)
    scenario.start({"items": [0] * 3000})
    while not scenario.jobs():
        scenario.wait(1)

    scenario.complete("decide")
    while scenario.engine.next_due() and not scenario.problems():
        scenario.wait(60)

    assert scenario.jobs() == ["cancel"] * 3000 + ["land", "refund"]


def test_a_compensation_that_release_1_8_has_begun_finishes_by_its_rules():
    scenario = Camunda7(TRIP)
    key = scenario.start({"items": [1, 2]})
    root = scenario.engine.state.instances[key]
    elements = root.element.process.by_id
    event = scenario.engine.state.next_key()
    begun = [
        ElementLeft(root.first_child.key, Exit.COMPLETED),
        ElementEntered(event, key, elements["compensate"].index, 0),
        *(CompensationStarted(kept, key, event) for kept in root.kept),
        ElementEntered(event + 1, max(root.kept), elements["refund"].index, -1),
        JobCreated(event + 2, event + 1, "refund", 3, b""),
    ]
    scenario.engine.apply_all(begun)
    scenario.log += begun

    scenario.work("refund")
    scenario.complete("land", {"seat": "8"})
    scenario.work("cancel", "after")

    assert scenario.results[key]["seat"] == "8"


def test_the_earlier_rules_apply_until_all_nodes_are_upgraded():
    scenario = Camunda7(TRIP)
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=6))
    scenario.start({"items": [1, 2]})

    scenario.work("decide", "refund", "land", "cancel", "after")

    assert scenario.engine.state.format == 6


def test_the_runs_for_a_large_loop_do_not_all_take_memory_at_once():
    undo = node("serviceTask", "undo", c_expression="${count + 1}", c_resultVariable="count")
    scenario = Camunda7(line(node("task", "book", repeat(True)), compensate(), beside=undo_with("book", undo)))

    key = scenario.start({"items": [0] * 250, "count": 0})
    scenario.wait(1)

    moves = (type(event) for event in scenario.log if isinstance(event, ElementEntered | ElementLeft))
    assert max(accumulate(1 if move is ElementEntered else -1 for move in moves)) < 250
    assert scenario.results[key]["count"] == 250


def test_a_used_handler_stays_used_across_a_restart_and_a_migration():
    def version(last):
        inner = undo_with("fly", external("land"))
        trip = subprocess("trip", external("fly"), beside=inner, settings=[parameters({"seat": "7"})])
        later = node("intermediateThrowEvent", "later", tag("compensateEventDefinition"))
        return line(trip, compensate("trip"), later, external(last), beside=undo_with("trip", external("cancel")))

    scenario = Camunda7(version("old"))
    key = scenario.start()
    scenario.work("fly")
    scenario.restore_from_snapshot()
    (target,) = scenario.deploy(version("new"))

    scenario.do(scenario.engine.migrate_instance, key, target.model.key, {})

    scenario.work("cancel", "land", "new")
    assert key in scenario.results
