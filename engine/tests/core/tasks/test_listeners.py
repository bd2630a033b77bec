"""Execution listeners: when they run, what they see, and where their variables go."""

import json

import pytest
from flowplane_engine.core.commands.modification import Activation, Modification, Move
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

BOTH = {"start": "before", "end": "after"}
CALLED = b.process(b.start(), b.service_task("work"), process_id="called")


def begin(*path, variables=None, **options):
    scenario = Scenario(CALLED, b.process(b.start(), *path, **options))
    return scenario, scenario.start(variables)


@pytest.mark.parametrize(
    ("part", "inside"),
    [
        (b.service_task("work", listeners=BOTH), ["work"]),
        (b.subprocess("x", b.start("in", listeners={"end": "work"}), listeners=BOTH), ["work"]),
        (b.call("x", "called", listeners=BOTH), ["work"]),
        (b.ad_hoc("x", b.service_task("work"), active='=["work"]', listeners=BOTH), ["work"]),
        (b.task("x", listeners=BOTH), []),
        (b.throw("x", b.signal("s"), listeners=BOTH), []),
        (b.end("x", b.terminate(), listeners=BOTH), []),
    ],
)
def test_listeners_run_in_order_around_an_element(part, inside):
    scenario, key = begin(part, listeners={"start": "one two", "end": "three four", "cancel": "never"})
    scenario.work("one", "two", "before", *inside, "after", "three", "four")
    assert scenario.results[key] == {}


def test_start_listeners_write_locally_and_end_listeners_outwards():
    listeners = {"start": "before", "end": "after last"}
    task = b.service_task("x", "=kind", inputs={"own": "=1"}, outputs={"out": "=own"}, listeners=listeners)
    scenario, key = begin(task)
    assert scenario.complete("before", {"kind": "work", "own": 2}) == {"own": 1}
    scenario.work("work")
    assert scenario.complete("after", {"own": 3}) == {"own": 2, "kind": "work", "out": 2}
    assert scenario.complete("last")["own"] == 3
    assert scenario.results[key] == {"out": 2, "own": 3}


def test_a_script_reads_what_its_start_listener_wrote():
    scenario, key = begin(b.script_task("x", "=n + 1", "r", outputs={"out": "=r"}, listeners={"start": "before"}))
    scenario.complete("before", {"n": 1})
    assert scenario.results[key] == {"out": 2}


def test_a_job_has_its_own_type_retries_and_headers():
    headers = b.tag("zeebe:taskHeaders", b.tag("zeebe:header", key="b", value="listener"))
    listener = b.tag("zeebe:executionListener", headers, eventType="end", type='="log" + "s"', retries="=2 + 3")
    extensions = b.tag("zeebe:executionListeners", listener)
    scenario, _ = begin(b.task("x", extensions=extensions, headers={"a": "task", "b": "task"}))
    (job,) = scenario.take("logs")
    assert (job.kind, job.listener_event, job.retries) == (JobKind.EXECUTION_LISTENER, ListenerEvent.END, 5)
    assert json.loads(job.headers) == {"a": "task", "b": "listener"}
    with pytest.raises(CommandRejected, match="cannot throw an error"):
        scenario.do(scenario.engine.throw_error, job.key, "E")


def test_a_failed_job_is_repeated_alone_and_a_failed_expression_repeats_all():
    scenario, key = begin(b.task("x", listeners={"start": "first =kind"}))
    scenario.work("first")
    scenario.resolve()
    scenario.complete("first", {"kind": "second"})
    scenario.do(scenario.engine.fail_job, scenario.take("second")[0].key, 0)
    scenario.resolve()
    scenario.work("second")
    assert key in scenario.results


@pytest.mark.parametrize(("job_type", "listeners"), [("=kind", "before"), ("other", "before =kind")])
def test_a_failed_start_maps_its_inputs_again(job_type, listeners):
    scenario, key = begin(b.service_task("x", job_type, inputs={"kind": "=given"}, listeners={"start": listeners}))
    scenario.work("before")
    scenario.set(key, given="work")
    scenario.resolve()
    scenario.work("before", "work")


def test_a_join_starts_once_and_its_listener_chooses_the_way():
    join = b.inclusive("join", listeners={"start": "before"})
    path = b.parallel("fork"), b.service_task("slow"), join, b.when("=go"), b.service_task("chosen")
    scenario, _ = begin(*path, ["fork", "join"])
    scenario.work("slow")
    scenario.complete("before", {"go": True})
    assert scenario.jobs() == ["chosen"]


def test_events_around_an_event_based_gateway():
    gateway = b.event_gateway("race", listeners={"start": "choose"})
    scenario, key = begin(gateway, b.catch("x", b.message("m", "=id"), listeners=BOTH))
    scenario.complete("choose", {"id": "7"})
    scenario.publish("m", "7")
    scenario.work("before", "after")
    assert key in scenario.results


def test_each_item_has_its_listeners_and_keeps_its_own_result():
    loop = b.loop("=items", item="n", results="all", result="=double + more")
    scenario, key = begin(b.task("x", loop=loop, outputs={"double": "=2 * n"}, listeners={"beforeAll": "list", **BOTH}))
    scenario.complete("list", {"items": [1, 2]})
    assert [scenario.complete("before")["n"] for _ in range(2)] == [1, 2]
    scenario.complete("after", {"more": 10})
    scenario.complete("after", {"more": 20})
    assert scenario.results[key]["all"] == [12, 24]


def test_an_item_keeps_what_its_worker_has_sent_while_its_end_listener_runs():
    loop = b.loop("=[1, 2]", item="n", results="all", result="=[n, price]")
    scenario, key = begin(b.service_task("work", loop=loop, listeners={"end": "after"}))
    for price in (10, 20):
        scenario.complete("work", {"price": price})
    assert [scenario.complete("after")["price"] for _ in range(2)] == [10, 20]
    assert scenario.results[key] == {"all": [[1, 10], [2, 20]], "price": 20}


def test_only_the_events_of_an_outer_scope_interrupt_listeners():
    inner = b.start("in"), b.service_task("work", listeners=BOTH), [b.boundary("own", "work", b.signal("own"))]
    outer = b.boundary("outer", "scope", b.signal("outer"), listeners={"end": "interrupted"})
    scenario, _ = begin(b.subprocess("scope", *inner, listeners={"end": "never"}), [outer])
    scenario.signal("own")
    scenario.work("before", "work")
    scenario.signal("own")
    assert scenario.jobs() == ["after"]
    scenario.signal("outer")
    assert scenario.jobs() == ["interrupted"]


@pytest.mark.parametrize("event", [None, b.message("go")])
def test_a_start_event_maps_after_the_listeners_and_before_event_subprocesses_wait(event):
    handler = b.event_subprocess("handler", b.start("in", b.message("m", "=id")), b.service_task("handle"))
    path = b.start("start", event, outputs={"id": "=given"}), b.service_task("work"), [handler]
    scenario = Scenario(b.process(*path, listeners={"start": "before"}))
    scenario.publish("go") if event else scenario.start()
    scenario.complete("before", {"given": "7"})
    scenario.publish("m", "7")
    assert scenario.jobs() == ["handle"]


def test_cancel_listeners_run_from_the_inside_out_and_a_repeated_request_skips_none():
    called = b.process(b.start(), b.service_task("work"), process_id="called", listeners={"cancel": "inner"})
    scenario = Scenario(called, b.process(b.start(), b.call("x", "called"), listeners={"cancel": "one two"}))
    key = scenario.start()
    for _ in range(2):
        scenario.do(scenario.engine.cancel_instance, key)
    scenario.work("inner")
    scenario.complete("one", {"n": 1})
    assert not scenario.results
    assert scenario.complete("two") == {"n": 1}
    assert scenario.results == {key: None}


def test_an_operator_can_end_a_cancellation_that_has_no_worker():
    scenario, first = begin(b.service_task("work"), listeners={"cancel": "nobody"})
    second = scenario.start()
    for expected in (["nobody"] * 2, []):
        scenario.do(scenario.engine.modify_instance, first, Modification(terminations=[first]))
        scenario.do(scenario.engine.cancel_instances, [second])
        assert scenario.jobs() == expected
    assert scenario.results == {first: None, second: None}


def test_a_migrated_element_keeps_its_job_and_continues_with_the_new_listeners():
    scenario, key = begin(b.service_task("work", listeners={"start": "one two"}))
    path = b.start(), b.service_task("work", listeners={"start": "uno due"}), [b.boundary("e", "work", b.signal("s"))]
    (deployed,) = scenario.do(scenario.engine.deploy, [("new.bpmn", b.process(*path))])
    scenario.do(scenario.engine.migrate_instance, key, deployed.model.key, {})
    scenario.signal("s")
    scenario.work("one", "due", "work")


def test_a_moved_token_skips_the_start_of_the_scopes_around_its_target():
    scope = b.subprocess("scope", b.start("in"), b.task("y", listeners={"start": "target"}), listeners=BOTH)
    scenario, key = begin(b.task("x", listeners=BOTH), scope, listeners={"start": "first"})
    with pytest.raises(CommandRejected, match="waits for listeners"):
        scenario.activate(key, "y")
    scenario.work("first")
    scenario.do(scenario.engine.modify_instance, key, Modification(moves=[Move("x", Activation("y"))]))
    scenario.work("target", "after")


@pytest.mark.parametrize(
    ("part", "problem"),
    [
        (b.task("x", listeners={"take": "a"}), "use one of beforeAll, start"),
        (b.task("x", listeners={"start": ""}), "without a job type"),
        (b.task("x", listeners={"start": "a a"}), "two listeners"),
        (b.task("x", listeners={"start": "=("}), "cannot be read"),
        (b.task("x", listeners={"beforeAll": "a"}), "only a multi-instance"),
        (b.task("x", listeners={"cancel": "a"}), "only a process"),
        (b.user_task("x", listeners={"creating": "a"}), "with zeebe:userTask"),
        (b.exclusive("x", listeners=BOTH), "gateways"),
        (b.end("x", b.error("E"), listeners=BOTH), "error end events"),
        (b.subprocess("x", b.start("in", listeners=BOTH)), "start events"),
        (b.ad_hoc("x", b.task("a", inputs={"n": "=fromAi(1)"})), "needs a variable"),
        (b.ad_hoc("x", b.task("a", inputs={"n": "=fromAi(n, text)"})), "needs a constant as its description"),
        (b.ad_hoc("x", b.task("a", inputs={"n": "=fromAi(value: n, schema: 1)"})), "needs a context as its schema"),
    ],
)
def test_a_deployment_names_what_cannot_run(part, problem):
    with pytest.raises(CommandRejected, match=problem):
        begin(part)


@pytest.mark.parametrize(
    "part", [b.task("x", listeners=BOTH), b.ad_hoc("x", b.task("a"), worker="w"), b.script_task("x", "=fromAi(a)", "r")]
)
def test_these_models_need_format_5(part):
    engine, files = Scenario().engine, [("model.bpmn", b.process(b.start(), part))]
    with pytest.raises(CommandRejected, match=r"(Listeners|job worker|newer functions).* need release 1\.7\.0"):
        engine.deploy(files, 4)
    engine.deploy(files)
    assert engine.state.format == 5
