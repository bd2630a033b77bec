"""A model that runs away gets an incident, while real work of any size goes on."""

import json
from itertools import permutations

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.limits.memory_limits import MEGABYTE, MemoryLimits
from flowplane_engine.core.tables.instances import Incident
from tests.core.growth import PAY, each, settle, start_with_items
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

STEPS = 4000
OTHER = b.process(b.start(), PAY, process_id="other")
COUNT = b.script_task("count", "=i + 1", "i")
CALL_EACH = b.process(b.start(), b.call("call", "other", loop=each()))
LARGE = {"i": 0, "items": ["x" * 1000] * 50}


@pytest.fixture(autouse=True)
def short_runs(monkeypatch):
    monkeypatch.setattr("flowplane_engine.core.execution.execution.MAX_STEPS", 200)


def limited(*files, megabytes=0):
    scenario = Scenario(OTHER, *files, checks_each_command=False)
    scenario.do(scenario.engine.set_limits, {"chain_steps": STEPS, "instance_megabytes": megabytes})
    return scenario


def run_until_idle(scenario):
    for _ in range(300):
        scenario.engine.state.now += 10
        scenario.do(scenario.engine.process_due)
        if scenario.engine.next_due() is None:
            return
    pytest.fail("the model still runs")


def forever(*path, process_id="process"):
    return b.process(b.start(), b.exclusive("again"), *path, "again", process_id=process_id)


def echo(hears, says, process_id, **options):
    """Return a process that throws one signal whenever it gets another."""
    reply = b.subprocess("reply", b.start("r"), b.throw("say", b.signal(says)), **options)
    listener = b.event_subprocess("on", b.start("s", b.signal(hears), interrupting=False), reply)
    return b.process(b.start(), b.service_task("idle"), [listener], process_id=process_id)


def starter(hears, says, process_id="process", **options):
    reply = b.subprocess("reply", b.start("r"), b.throw("say", b.signal(says)), **options)
    return b.process(b.start(event=b.signal(hears)), reply, process_id=process_id)


LOOPS = {
    "gateway": [forever(COUNT)],
    "no variables": [forever(b.task("idle"))],
    "call": [b.process(b.start(), process_id="short"), forever(b.call("call", "short"))],
    "in a called process": [forever(COUNT, process_id="inner"), b.process(b.start(), b.call("call", "inner"))],
    "multi-instance inside": [forever(b.task("each", loop=b.loop("=[1, 2, 3]")))],
    "in each item": [
        forever(COUNT, process_id="in"),
        b.process(b.start(), b.call("call", "in", loop=b.loop("=[1, 2, 3]"))),
    ],
    "timer of no length": [forever(b.catch("pause", b.timer("PT0S")))],
    "timer in the past": [forever(b.catch("pause", b.timer(date="2020-01-01T00:00:00Z")))],
    "starting others": [starter("go", "done", "started"), forever(b.throw("go", b.signal("go")))],
    "condition": [
        b.process(
            b.start(),
            b.service_task("idle"),
            [b.event_subprocess("on", b.start("s", b.condition("=i >= 0"), interrupting=False), COUNT)],
        )
    ],
}


def test_the_incident_calls_a_process_by_its_name():
    scenario = limited(forever(COUNT).replace(b'name="process"', b'name="Web order"'))
    scenario.start({"i": 0})
    run_until_idle(scenario)
    (incident,) = scenario.incidents()
    assert incident.message.startswith("An instance of 'Web order' has done")


@pytest.mark.parametrize("name", LOOPS)
def test_an_endless_loop_gets_one_incident_each_time_that_it_is_resolved(name):
    scenario = limited(*LOOPS[name])
    key = scenario.start({"i": 0})
    for _ in range(2):
        before = len(scenario.log)
        run_until_idle(scenario)
        (incident,) = scenario.incidents()
        assert incident.owner.key == key
        assert incident.message.startswith("An instance of 'process' has done more than 4,0")
        assert STEPS / 4 < len(scenario.log) - before < 10 * STEPS
        scenario.start(process_id="other")
        scenario.complete("pay")
        scenario.restore_from_snapshot()
        scenario.resolve()
    scenario.do(scenario.engine.cancel_instance, key)
    run_until_idle(scenario)
    assert not scenario.active()
    scenario.check()


def test_a_resolved_loop_continues_where_it_stood():
    more = b.exclusive("more", "no"), b.when("=i < 3000"), "count", ["more", b.flow("no"), b.end()]
    scenario = limited(b.process(b.start(), COUNT, *more))
    key = scenario.start({"i": 0})
    run_until_idle(scenario)
    scenario.resolve()
    run_until_idle(scenario)
    assert scenario.results[key] == {"i": 3000}


@pytest.mark.parametrize(
    "files",
    [
        [starter("a", "a")],
        [starter("a", "a", loop=b.loop("=[1, 2, 3]"))],
        [starter("a", "b"), starter("b", "a", "second")],
        [starter("a", "b"), echo("b", "a", "other")],
    ],
    ids=["itself", "three times", "each other", "by a listener"],
)
def test_a_process_that_its_own_signal_starts_is_stopped_after_few_instances(files):
    scenario = limited(*files)
    scenario.start(process_id="other")
    scenario.signal("a")
    run_until_idle(scenario)
    assert "keeps throwing the signal" in scenario.problems()[0]
    assert sum(scenario.engine.state.started_by_hour.values()) < 30


def test_two_instances_that_wake_each_other_are_stopped():
    scenario = limited(echo("a", "b", "ping"), echo("b", "a", "pong"))
    for process_id in ("ping", "pong"):
        scenario.start(process_id=process_id)
    scenario.signal("a")
    run_until_idle(scenario)
    assert "steps without waiting" in scenario.problems()[0]


@pytest.mark.parametrize("times", ["=[1]", "=[1, 2]"])
def test_a_chain_is_counted_across_partitions(times):
    cluster = Partitions(echo("a", "b", "ping", loop=b.loop(times)), echo("b", "a", "pong", loop=b.loop(times)))
    cluster.do(1, "set_limits", {"chain_steps": STEPS})
    cluster.start(2, process_id="ping")
    cluster.start(3, process_id="pong")
    cluster.do(1, "broadcast_signal", "a")
    for _ in range(30):
        for pair in permutations(cluster.ids, 2):
            cluster.carry(*pair)
        assert cluster.leaders[2].sent_requests < 50
    assert any(isinstance(wait, Incident) for it in cluster.leaders.values() for wait in it.state.waits.values())


@pytest.mark.parametrize("wait", [PAY, b.catch("pause", b.timer("PT1S"))], ids=["job", "timer"])
def test_a_loop_that_waits_may_go_on_forever(wait):
    scenario = limited(forever(b.task("each", loop=b.loop("=for i in 1..300 return i", sequential=True)), wait))
    scenario.start()
    for _ in range(60):
        scenario.wait(1)
        if scenario.jobs():
            scenario.complete("pay")
    assert len(scenario.log) > 3 * STEPS
    assert not scenario.incidents()


def test_each_receiver_of_a_signal_has_its_own_budget():
    work = b.task("each", loop=b.loop("=for i in 1..300 return i", sequential=True))
    scenario = limited(b.process(b.start(), b.catch("await", b.signal("b")), work), starter("a", "b", "relay"))
    for _ in range(15):
        scenario.start()
    scenario.signal("a")
    run_until_idle(scenario)
    assert not scenario.active()


@pytest.mark.parametrize(
    "model",
    [
        CALL_EACH,
        b.process(b.start(), b.call("call", "process")),
        b.process(b.start(), b.service_task("pay", inputs={"copy": "=items"}, loop=each())),
        b.process(b.start(), b.receive_task("await", b.message("paid", "=string(items)"), loop=each())),
        b.process(b.start(), b.service_task("pay", loop=b.loop("=for i in 1..100000 return i"))),
        forever(
            b.task("book", inputs={"copy": "=items"}),
            [b.boundary("on", "book", b.compensation(), undo="undo")],
            [b.service_task("undo", undoes=True)],
        ),
    ],
    ids=["calls", "recursion", "inputs", "correlation keys", "items", "kept for compensation"],
)
def test_a_tree_stops_at_its_budget_of_bytes(model):
    scenario = limited(model, megabytes=1)
    scenario.start(LARGE)
    run_until_idle(scenario)
    (problem,) = scenario.problems()
    assert problem.startswith("An instance of 'process' needs more than 1 MB")
    assert len(scenario.engine.snapshot()) < 1.1 * MEGABYTE
    scenario.start(process_id="other")
    assert scenario.jobs() == ["pay"]
    scenario.check()


def test_a_large_tree_finishes_once_a_person_has_allowed_it():
    scenario = limited(CALL_EACH, megabytes=2)
    key = scenario.start(LARGE)
    scenario.resolve()
    scenario.restore_from_snapshot()
    scenario.engine.take_over(MemoryLimits())
    run_until_idle(scenario)
    for _ in LARGE["items"]:
        scenario.complete("pay")
    assert scenario.results[key]


def test_a_tree_that_was_above_the_budget_before_an_upgrade_goes_on():
    scenario = limited(CALL_EACH)
    key = scenario.start(LARGE)
    run_until_idle(scenario)
    scenario.engine.take_over(MemoryLimits(3 * MEGABYTE))
    for _ in LARGE["items"]:
        scenario.complete("pay")
    assert scenario.results[key]


@pytest.mark.parametrize(("limit", "expected"), [(64, 10), (77, 12), (80, 13), (128, 42)])
def test_the_default_budget_is_at_least_a_sixth_of_the_memory(limit, expected):
    assert MemoryLimits(limit * MEGABYTE).default_limits.instance_megabytes == expected


@pytest.mark.parametrize("limit", [96, 128, 144, 192, 1024])
def test_the_default_budget_fits_between_an_idle_node_and_a_shortage(limit):
    idle_megabytes = 56
    assert idle_megabytes + MemoryLimits(limit * MEGABYTE).default_limits.instance_megabytes < 0.8 * limit


@pytest.mark.product
def test_fifty_thousand_items_fit_the_default_of_the_smallest_size():
    engine, _ = start_with_items(0, b.service_task("pay", loop=each()))
    engine.take_over(MemoryLimits(128 * MEGABYTE))
    engine.create_instance("process", json.dumps({"items": ["x" * 70] * 50_000}).encode())
    settle(engine)
    assert len(engine.state.ready_jobs["pay"]) == 50_000


def test_a_state_shares_no_large_value_that_a_restart_would_multiply():
    called = b.process(
        b.start(), b.receive_task("await", b.message("paid", "=text"), loop=b.loop("=[1, 2]")), process_id="other"
    )
    scenario = limited(called, b.process(b.start(), b.call("call", "other")))
    scenario.start({"text": "x" * 500})

    def count_values(state):
        values = [
            *(it.stored_variables for it in state.instances.values()),
            *(it.correlation_key for it in state.waits.values()),
        ]
        return len({id(value) for value in values if len(value) >= 500})

    assert count_values(scenario.engine.state) == count_values(Engine.restore(scenario.engine.snapshot()).state) == 4


def test_the_instances_that_a_loop_starts_count_against_its_bytes():
    started = b.process(b.start(event=b.signal("go")), PAY, process_id="started")
    scenario = limited(started, forever(b.throw("go", b.signal("go"), inputs={"copy": "=items"})), megabytes=1)
    scenario.start(LARGE)
    run_until_idle(scenario)
    assert "starts instances of more than 1 MB" in scenario.problems()[0]
    assert len(scenario.jobs()) == 21


def test_the_instances_that_a_runaway_starts_get_no_incident():
    pauses = (b.catch(name, b.timer("PT0S")) for name in ("first", "second"))
    started = b.process(b.start(event=b.signal("go")), *pauses, process_id="started")
    scenario = limited(started, forever(b.throw("go", b.signal("go"))))
    key = scenario.start()
    run_until_idle(scenario)
    assert [it.owner.key for it in scenario.incidents()] == [key]


def test_a_tree_that_workers_keep_busy_is_not_stopped():
    pauses = [b.catch(name, b.timer("PT0.01S")) for name in ("first", "second")]
    inner = forever(PAY, pauses[0], b.task("each", loop=b.loop("=for i in 1..30 return i")), pauses[1], process_id="in")
    scenario = limited(inner, b.process(b.start(), b.call("call", "in", loop=b.loop("=[1, 2, 3]"))))
    scenario.start()
    for _ in range(200):
        scenario.complete("pay")
        scenario.wait(0.01)
    assert not scenario.incidents()
