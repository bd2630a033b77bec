"""A pause has the same effect on an instance's path with and without an outage."""

from contextlib import suppress
from itertools import combinations

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records.requests import Controls
from tests.core.paging import Stores, page_out
from tests.core.partitions import key_at
from tests.core.waits.races import GO, PAY, A, Outages, model
from tests.languages.bpmn import build as b

AWAY = 2
SOON = b.timer("PT4S")
_WORK = b.service_task("work"), [b.boundary("stop", "work", A)]
_LAST = [b.boundary("last", "work", b.timer("PT10S"))]
_CHECK = b.exclusive("check", default="no"), b.when("=paid = true"), b.end("paid")
_REMIND = b.boundary("remind", "work", SOON, interrupting=False)
MODELS = {
    "two deadlines": model(*_WORK, _LAST, [b.boundary("first", "work", SOON)]),
    "a decision and a deadline": model(*_WORK, _LAST, [_REMIND, *_CHECK], ["check", b.flow("no"), b.end("unpaid")]),
    "reminders": model(*_WORK, [b.boundary("remind", "work", b.timer(cycle="R3/PT4S"), interrupting=False)]),
    "timers in a row": model(*_WORK, [_REMIND, b.catch("more", b.timer("PT6S")), b.end("kill", b.terminate())]),
}
# The quick suite has the pause that begins between the two deadlines, and ends after both.
PAUSES = [pytest.param(*it, marks=() if it == (5, 13) else pytest.mark.faults) for it in combinations([1, 5, 9, 13], 2)]


def set_pause(cluster, *, is_paused):
    """Only this change gets through an outage."""
    cluster.leaders[1].set_time(cluster.now)
    cluster.leaders[1].pause_process("process", is_paused=is_paused)
    cluster.commit(1)
    cluster.carry(1, AWAY)


def pause_in_outage(*steps, down):
    """Return a cluster that was paused after a deadline of the work, behind which these steps follow."""
    cluster = Outages(model(*_WORK, [b.boundary("first", "work", SOON), *steps]))
    cluster.start(AWAY, {"id": key_at(3), "other": key_at(1)})
    cluster.run(1)
    cluster.down = set(down)
    cluster.run(20)
    set_pause(cluster, is_paused=True)
    return cluster


def walk(file, plan, *, down=(), recovery=0):
    """Return the path after some actions, each at its time in seconds."""
    cluster = Outages(file)
    cluster.start(AWAY, {"id": key_at(3)})
    cluster.run()
    (job_key,) = cluster.leaders[AWAY].state.ready_jobs["work"]
    cluster.down = set(down)
    start = cluster.now
    for seconds, action in sorted([*plan, (recovery, "recover"), *((it, "tick") for it in range(1, 26))]):
        cluster.now = start + int(1000 * seconds)
        if action == "recover":
            cluster.crash(AWAY)
            cluster.recover()
        elif action == "message":
            cluster.publish("A", key_at(3), ttl=600)
        elif action == "result":
            with suppress(CommandRejected):
                cluster.do(AWAY, "complete_job", job_key, b'{"paid": true}')
        elif action != "tick":
            set_pause(cluster, is_paused=action == "pause")
        cluster.run()
    assert not cluster.leaders[AWAY].state.holds
    return sorted(cluster.path)


@pytest.mark.parametrize("name", MODELS)
@pytest.mark.parametrize("event", ["message", "result"])
@pytest.mark.parametrize(("pause", "resume"), PAUSES)
def test_an_outage_does_not_change_what_a_pause_does(name, event, pause, resume):
    for time in (2.5, 6.5, 11.5, 14.5):
        plan = [(pause, "pause"), (resume, "resume"), (time, event)]
        expected = walk(MODELS[name], plan)
        for down, recovery in [(3, 7), (3, 17), (AWAY, pause), (AWAY, 17)]:
            path = walk(MODELS[name], plan, down={down}, recovery=recovery)

            assert path == expected, (time, down, recovery)


@pytest.mark.parametrize("name", MODELS)
@pytest.mark.parametrize("time", [4.5, 7.5, 11.5])
def test_two_pauses_within_one_outage_both_count(name, time):
    plan = [(3, "pause"), (5, "resume"), (9, "pause"), (13, "resume"), (time, "message")]

    path = walk(MODELS[name], plan, down={AWAY}, recovery=17)

    assert path == walk(MODELS[name], plan)


@pytest.mark.parametrize(("down", "is_paged"), [((), False), ((3,), False), ((3,), True), ((AWAY,), True)])
@pytest.mark.parametrize("event", [b.message("B", "=other"), GO], ids=["message", "signal"])
@pytest.mark.parametrize("step_count", [0, 30])
def test_nothing_expires_in_a_pause_behind_a_delayed_timer(tmp_path, monkeypatch, down, is_paged, event, step_count):
    monkeypatch.setattr("flowplane_engine.core.execution.execution.MAX_STEPS", 10)
    steps = [b.exclusive(f"step{number}") for number in range(step_count)]
    cluster = pause_in_outage(*steps, b.catch("reply", event), b.service_task("ship"), down=down)
    cluster.publish("B", key_at(1), ttl=5)
    cluster.do(1, "broadcast_signal", "go")
    with Stores(tmp_path) as stores:
        state = stores.attach(cluster.leaders[AWAY]).state
        if is_paged:
            page_out(state)
        cluster.recover()
        cluster.run(60)
        assert not state.ready_jobs.get("ship")
        assert not cluster.leaders[1].state.messages

        set_pause(cluster, is_paused=False)
        cluster.run(20)

    assert cluster.path[-1] == "reply"


@pytest.mark.parametrize("step", [b.exclusive("step"), b.catch("step", b.timer("PT0S"))], ids=["steps", "timers"])
def test_an_endless_loop_from_before_a_pause_gets_its_incident(monkeypatch, step):
    monkeypatch.setattr("flowplane_engine.core.execution.execution.MAX_STEPS", 500)
    again = b.exclusive("again"), step, b.exclusive("check"), b.when("=true"), "again"
    cluster = pause_in_outage(*again, down={3})
    cluster.do(1, "set_limits", {"chain_steps": 5000})

    cluster.recover()
    cluster.run(20)

    assert cluster.leaders[AWAY].state.stopped
    assert not cluster.leaders[AWAY].state.holds


def test_a_long_run_from_before_a_pause_still_gets_its_message():
    many = b.task("many", content=b.loop("=for i in 1..12000 return i", sequential=True))
    cluster = pause_in_outage(many, b.catch("reply", b.message("B", "=other")), down={3})
    cluster.publish("B", key_at(1), ttl=5)

    cluster.recover()
    cluster.run(60)

    assert "reply" in cluster.path


def test_only_the_latest_pauses_are_remembered(monkeypatch):
    monkeypatch.setattr("flowplane_engine.core.waits.pauses._MAX_ENDED", 2)
    cluster = Outages(PAY)
    start = cluster.now

    for is_paused in [True, False] * 3 + [True]:
        cluster.leaders[1].set_time(cluster.now)
        cluster.leaders[1].pause_process("process", is_paused=is_paused)
        cluster.commit(1)
        cluster.run(1)

    assert [it.began_at - start for it in cluster.leaders[AWAY].state.controls.pauses] == [2000, 4000, 6000]


def test_a_pause_has_no_time_while_a_node_could_not_read_it():
    cluster = Outages(model(b.end()))
    cluster.leaders[1].take_over(MemoryLimits(), StaticHost(common_format=6))

    cluster.do(1, "pause_process", "process")

    assert cluster.leaders[1].state.controls == Controls(paused=("process",))
