"""Conditional events: when their conditions are checked, and what they see."""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from flowplane_engine.core.flow.command_limits import MAX_STEPS
from flowplane_engine.core.tables.instances import ConditionSubscription
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    call,
    catch,
    condition,
    element,
    end,
    event_gateway,
    event_subprocess,
    exclusive,
    loop,
    message,
    parallel,
    process,
    script_task,
    service_task,
    start,
    subprocess,
    tag,
    task,
    timer,
)


def waiting_for(event):
    return process(start(), catch("ready", event), service_task("ship"), end())


def guarded(event, interrupting=True, activity=None):
    activity = activity or service_task("work")
    reaction = [boundary("changed", activity.id, event, interrupting), service_task("react"), end("reacted")]
    return process(start(), activity, service_task("next"), end(), reaction)


def on(event, *parts, interrupting=False):
    return [event_subprocess("events", start("noticed", event, interrupting), *parts, end("handled"))]


def migrate(scenario, key, file):
    (deployed,) = scenario.do(scenario.engine.deploy, [("model.bpmn", file)])
    scenario.do(scenario.engine.migrate_instance, key, deployed.model.key, {})


# When a condition holds -----------------------------------------------------------------------------------------------


def test_a_catch_event_passes_at_once_or_waits_until_its_condition_holds():
    scenario = Scenario(waiting_for(condition("=stock > 10")))
    scenario.start({"stock": 11})
    key = scenario.start({"stock": 1})
    scenario.set(key, stock=10)
    assert scenario.active() == ["ready", "ship"]
    scenario.restore_from_snapshot()
    scenario.set(key, stock=11)
    assert scenario.active() == ["ship", "ship"]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("x", True),
        ("=not(x)", False),
        ("=x.a.b >= 1", {"a": {"b": 1}}),
        ("=count(x) > 0", [1]),
        ('=contains(x, "a")', "a"),
        ("=some it in x satisfies it > 1", [2]),
        ("=x[item > 1][1] = 2", [2]),
        ("=x in (1, 2)", 2),
        ('=date(x) < date("2030-01-01")', "2020-01-01"),
        ("={x: x}.x = 1", 1),
    ],
)
def test_a_missing_or_null_variable_means_not_yet(text, value):
    scenario = Scenario(waiting_for(condition(text)))
    key = scenario.start()
    scenario.set(key, x=None)
    assert (scenario.active(), scenario.problems()) == (["ready"], [])
    scenario.set(key, x=value)
    assert scenario.active() == ["ship"]


def test_a_wrong_type_raises_an_incident_that_ends_with_the_correction():
    scenario = Scenario(guarded(condition("=x > 1"), interrupting=False))
    key = scenario.start({"x": "2"})
    scenario.resolve()
    assert scenario.problems() == ["'=x > 1': > does not work for string and number"]
    scenario.set(key, x=2)
    assert (scenario.jobs(), scenario.problems()) == (["react", "work"], [])


def test_the_first_event_behind_a_gateway_wins():
    scenario = Scenario(
        process(
            *(start(), event_gateway("race"), catch("paid", condition("=paid")), service_task("ship")),
            ["race", catch("also", condition("=paid")), service_task("never")],
            ["race", catch("late", timer("PT1M")), service_task("remind")],
        )
    )
    scenario.set(scenario.start(), paid=True)
    scenario.wait(60)
    assert scenario.active() == ["ship"]


@pytest.mark.parametrize("writer", ["job", "message", "mapping", "call", "modification"])
def test_every_way_of_writing_variables_triggers_it(writer):
    writing = {
        "message": catch("write", message("news", "k")),
        "mapping": service_task("write", outputs={"go": "=true"}),
        "call": call("write", "called"),
    }.get(writer, service_task("write"))
    scenario = Scenario(
        process(start(), service_task("write"), end(), process_id="called"),
        process(start(), parallel("fork"), catch("ready", condition("=go")), service_task("ship"), ["fork", writing]),
    )
    key = scenario.start()
    if writer == "message":
        scenario.publish("news", "k", {"go": True})
    elif writer == "modification":
        scenario.activate(key, "write", [("", b'{"go":true}')])
    else:
        scenario.complete("write", {} if writer == "mapping" else {"go": True})
    assert "ship" in scenario.jobs()


def test_a_value_that_lasts_for_one_step_is_noticed():
    flicker = script_task("on", "=true", "go"), script_task("off", "=false", "go")
    scenario = Scenario(process(start(), *flicker, end(), on(condition("=go"), service_task("react"))))
    scenario.start()
    assert scenario.jobs() == ["react"]


# Boundary events and event subprocesses -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "activity",
    [
        service_task("work"),
        task("work"),
        service_task("work", loop=loop("=[1, 2]")),
        subprocess("work", start("inner"), end("done")),
        element("businessRuleTask", "work", extensions=tag("zeebe:calledDecision", decisionId="d", resultVariable="r")),
    ],
)
def test_a_boundary_event_that_holds_interrupts_its_activity_on_entry(activity):
    scenario = Scenario(guarded(condition("=x > 1"), activity=activity))
    scenario.start({"x": 2})
    assert scenario.active() == ["react"]


def test_a_boundary_event_sees_the_inputs_of_its_activity_but_not_its_results():
    scenario = Scenario(guarded(condition("=x > 1 or y > 1"), activity=service_task("work", inputs={"x": "=given"})))
    scenario.start({"given": 2})
    assert scenario.jobs() == ["react"]
    scenario.start({"given": 1})
    scenario.complete("work", {"x": 2, "y": 2})
    assert scenario.jobs() == ["next", "react"]


def test_a_non_interrupting_event_happens_once_for_each_change_of_its_variables():
    scenario = Scenario(guarded(condition("=x.a > 1 or y > 1 or (some z in [] satisfies z)"), interrupting=False))
    key = scenario.start()
    scenario.set(key, x={"a": 2, "b": 1}, y=2)
    scenario.set(key, other=1, z=1)
    scenario.do(scenario.engine.set_variables, key, b'{"x": {"b":1.0,"a":2}, "y":2}')
    assert scenario.jobs() == ["react", "work"]
    scenario.set(key, y=3)
    assert scenario.jobs() == ["react", "react", "work"]


@pytest.mark.parametrize(
    ("options", "counts"),
    [
        ({"events": "create"}, [1, 1, 1]),
        ({"events": "update"}, [0, 1, 1]),
        ({"events": "create, update"}, [1, 2, 2]),
        ({"names": "y, z"}, [0, 0, 1]),
    ],
)
def test_a_filter_selects_the_changes(options, counts):
    scenario = Scenario(guarded(condition("=x > 0", **options), interrupting=False))
    key = scenario.start()
    for change, count in zip([{"x": 1}, {"x": 2}, {"y": 1}], counts, strict=True):
        scenario.set(key, **change)
        assert scenario.jobs().count("react") == count


def test_a_change_reaches_only_the_events_that_see_the_variable():
    work = service_task("work", inputs={"x": "=1"})
    scenario = Scenario(
        guarded(condition("=x > 0"), False, work), process(start(), call("c", "process"), process_id="top")
    )
    top = scenario.start(process_id="top")
    job, _ = scenario.all_jobs()
    scenario.set(top, x=2)
    scenario.set(job.process_instance.key, x=2)
    assert scenario.jobs() == ["react", "work"]
    scenario.set(job.owner.key, x=2)
    assert scenario.jobs() == ["react", "react", "work"]


def test_each_item_of_a_loop_has_its_own_condition():
    inner = subprocess("each", start("s"), catch("ready", condition("=level >= item")), loop=loop("=[1, 2, 3]", "item"))
    scenario = Scenario(process(start(), inner, end()))
    scenario.set(scenario.start(), level=2)
    assert scenario.active().count("ready") == 1


def test_the_outer_event_comes_first_and_an_interrupting_subprocess_starts_once():
    inner = [boundary("changed", "work", condition("=x > 0")), service_task("never")]
    outer = on(condition("=x > 0"), service_task("undo"), interrupting=True)
    scenario = Scenario(process(start(), service_task("work"), end(), inner, outer))
    key = scenario.start()
    scenario.set(key, x=1)
    (job,) = scenario.all_jobs()
    scenario.set(key, x=2)
    assert (job.type, scenario.all_jobs()) == ("undo", [job])


def test_the_result_of_the_last_task_still_starts_an_event_subprocess():
    scenario = Scenario(process(start(), service_task("work"), on(condition("=failed"), service_task("react"))))
    key = scenario.start()
    scenario.complete("work", {"failed": True})
    scenario.complete("react")
    assert scenario.results == {key: {"failed": True}}


# Limits ---------------------------------------------------------------------------------------------------------------


def test_an_event_that_triggers_itself_leaves_time_for_others():
    again = on(condition("=x > 0"), script_task("count", "=x + 1", "x"))
    scenario = Scenario(process(start(), service_task("work"), again), checks_each_command=False)
    key = scenario.start({"x": 1})
    for _ in range(3):
        before = scenario.variables(key)["x"]
        scenario.wait(0.01)
        assert 0 < scenario.variables(key)["x"] - before < 2 * MAX_STEPS
    scenario.check()
    scenario.do(scenario.engine.cancel_instance, key)
    assert not scenario.engine.state.waits


def test_an_event_that_multiplies_stops_with_an_incident(monkeypatch):
    monkeypatch.setattr("flowplane_engine.core.waits.conditions.MAX_TOKENS_IN_A_SCOPE", 50)
    twice = on(condition("=x > 0"), script_task("one", "=x + 1", "x"), script_task("two", "=x + 1", "x"))
    scenario = Scenario(process(start(), service_task("work"), twice))
    scenario.start({"x": 1})
    assert scenario.active() == ["work"]
    assert "'events' would create more than 50 parallel tokens" in scenario.problems()[0]


def test_checks_beyond_the_budget_are_postponed_and_survive_a_snapshot_and_a_migration(monkeypatch):
    inner = subprocess("each", start("s"), catch("ready", condition("=go")), loop=loop("=for i in 1..20 return i"))
    file = process(start(), inner, end())
    scenario = Scenario(file)
    first, second = scenario.start(), scenario.start()
    monkeypatch.setattr("flowplane_engine.core.execution.execution.MAX_STEPS", 5)
    for key in first, second:
        scenario.set(key, go=True)
    waits = scenario.engine.state.waits.values()
    assert sum(isinstance(wait, ConditionSubscription) and wait.due > 0 for wait in waits) == 30
    scenario.restore_from_snapshot()
    migrate(scenario, second, file + b" ")
    for _ in range(3):
        scenario.wait(0.01)
    assert scenario.results == {first: {"go": True}, second: {"go": True}}


def test_an_endless_writer_beside_many_conditions_does_little_in_one_call():
    inner = subprocess("each", start("s"), catch("ready", condition("=x < 0")), loop=loop("=for i in 1..300 return i"))
    writer = ["fork", catch("later", timer("PT1S")), exclusive("again"), script_task("count", "=x + 1", "x"), "again"]
    scenario = Scenario(process(start(), parallel("fork"), inner, writer), checks_each_command=False)
    key = scenario.start({"x": 0})
    scenario.wait(0.01)
    scenario.wait(1)
    assert 0 < scenario.variables(key)["x"] <= 1 + MAX_STEPS / 300


# Migration ------------------------------------------------------------------------------------------------------------


def test_a_migration_checks_only_new_and_changed_conditions():
    scenario = Scenario(process(start(), service_task("work"), end()))
    key = scenario.start({"x": 5})
    for text, reactions, suffix in [("=x > 1", 1, b""), ("=x > 1", 1, b" "), ("=x > 2", 2, b""), ("=y", 2, b"")]:
        migrate(scenario, key, guarded(condition(text), interrupting=False) + suffix)
        assert scenario.jobs().count("react") == reactions
    scenario.set(key, x=6)
    scenario.set(key, y=True)
    assert scenario.jobs().count("react") == 3


def test_a_migration_corrects_a_condition_that_has_an_incident():
    scenario = Scenario(guarded(condition("=x")))
    key = scenario.start({"x": 5})
    assert scenario.problems()
    migrate(scenario, key, guarded(condition("=x > 5")))
    assert (scenario.active(), scenario.problems()) == (["work"], [])


# Start events ---------------------------------------------------------------------------------------------------------


def starting(*texts, process_id="process"):
    paths = [[start(f"start{n}", condition(text)), service_task(f"{process_id}{n}")] for n, text in enumerate(texts)]
    return process(*paths, process_id=process_id)


def evaluate(scenario, variables, process_key=0):
    return scenario.do(scenario.engine.evaluate_conditions, json.dumps(variables).encode(), process_key)


def test_each_start_event_that_holds_starts_an_instance():
    scenario = Scenario(
        starting("=x > 1", "=x > 2", "=x > 3", "=y"), starting('=x > "a"', "=x = 3", process_id="other")
    )
    assert evaluate(scenario, {}) == []
    instances = evaluate(scenario, {"x": 3})
    assert [instance.element.id for instance in instances] == ["process", "process", "other"]
    assert scenario.jobs() == ["other1", "process0", "process1"]
    assert scenario.complete("other1") == {"x": 3}


def test_an_earlier_version_starts_only_by_its_key():
    scenario = Scenario(starting("=old"), starting("=new"), starting("=old", process_id="other"))
    first = next(iter(scenario.engine.state.processes))
    assert [it.element.process.id for it in evaluate(scenario, {"old": True})] == ["other"]
    assert [it.element.process.key for it in evaluate(scenario, {"old": True}, first)] == [first]
    with pytest.raises(CommandRejected) as rejected:
        evaluate(scenario, {}, 17)
    assert rejected.value.code is RejectionCode.NOT_FOUND


def test_an_evaluation_that_is_too_large_changes_nothing():
    scenario = Scenario(starting(*(f"={n} >= 0" for n in range(7))))
    before = scenario.engine.snapshot()
    with pytest.raises(CommandRejected, match="for 7 receivers"):
        evaluate(scenario, {"large": "x" * 3_000_000})
    assert scenario.engine.snapshot() == before


def test_any_partition_starts_instances():
    cluster = Partitions(starting("=go"))
    (instance,) = cluster.do(3, "evaluate_conditions", b'{"go":true}')
    cluster.settle()
    assert cluster.jobs("process0") == [(instance.key, {"go": True})]
    assert instance.key in cluster.leaders[3].state.instances


@pytest.mark.parametrize("file", [starting("=go"), waiting_for(condition("=go"))])
def test_a_deployment_needs_format_4(file):
    scenario = Scenario()
    with pytest.raises(CommandRejected, match=r"need release 1\.3\.0"):
        scenario.do(scenario.engine.deploy, [("model.bpmn", file)], 3)
    scenario.do(scenario.engine.deploy, [("model.bpmn", file)])
    assert scenario.engine.state.format == 4
