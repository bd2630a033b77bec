"""A job that is created only after its deadline gets the time that was left, and nothing else gains by that.

The oracle is one partition without an outage, whose worker takes as long for each job.
"""

from contextlib import suppress
from itertools import product

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.core.waits.races import DEADLINE, GO, HOME, KEY, A, B, Outages, handler, limit, model, race
from tests.languages.bpmn import build as b

AWAY = 2
# The work should begin in second 22, and its deadline is in second 42.
OUTAGE = range(5, 90)


def wait(name, seconds):
    return b.catch(name, b.timer(f"PT{seconds}S"))


def task(name):
    return b.service_task(name, "work")


def limit_all(*steps, **options):
    return limit(b.subprocess("all", b.start("s"), *steps), **options)


WORK = b.parallel("fork"), wait("rest", 1), task("work")
DONE = b.end("done", b.terminate())
KILL = ["fork", b.catch("limit", DEADLINE), b.end("all-late", b.terminate())]
REPLY = b.message("reply", "=id")
MODELS = {
    "a scope": limit_all(*WORK),
    "a reminder": limit_all(*WORK, interrupting=False),
    "a termination": (*WORK, DONE, KILL),
    "a termination after a further wait": (*WORK, DONE, [*KILL[:2], wait("more", 2), KILL[2]]),
    "a termination and a timer": (*WORK, DONE, KILL, ["fork", wait("after", 30)]),
    "a termination and a subscription": (*WORK, DONE, KILL, ["fork", b.catch("b", B)]),
    "two jobs in a row": limit_all(*WORK, task("more")),
    "two jobs with different delays": limit_all(*WORK, ["fork", wait("later", 11), task("more")]),
    "two deadlines": (
        b.subprocess("outer", b.start("o"), *limit_all(*WORK)[:1], task("more"), limit_all(*WORK)[1]),
        [b.boundary("outer-deadline", "outer", b.timer("PT23S"))],
    ),
    "a timer on the job": limit_all(*WORK, [b.boundary("own", "work", b.timer("PT7S"))]),
    "a long timer on the job": limit_all(*WORK, [b.boundary("own", "work", b.timer("PT23S"))]),
    "a timer after the job": limit_all(*WORK, wait("after", 10)),
    "a timer beside the job": limit_all(*WORK, ["fork", wait("after", 30)]),
    "a message after the job": limit_all(*WORK, b.catch("b", B), wait("after", 3)),
    "a signal after the job": limit_all(*WORK, b.catch("go", GO)),
    "a message beside the job": limit_all(*WORK, ["fork", b.catch("b", B)]),
    "a signal beside the job": limit_all(*WORK, ["fork", wait("soon", 2), b.catch("go", GO)]),
    "a join": limit_all(*WORK, b.parallel("join"), task("more"), ["fork", b.catch("b", B), "join"]),
    "a reply": limit_all(*WORK, b.catch("reply", REPLY), task("more")),
    "a reply with its own deadline": limit_all(*WORK, *race("reply", REPLY)),
    "a message after the deadline": (
        limit_all(*WORK)[0],
        [b.boundary("t", "all", DEADLINE), *race("b", B)[:2]],
        race("b", B)[2],
    ),
    "a called process": limit(b.call("call", "child")),
}


def begin(steps, partitions=3, partition=AWAY, *, has_handler=True):
    handlers = [handler(A, interrupting=False)] if has_handler else []
    file = model(b.catch("pause", DEADLINE), *steps, *handlers)
    cluster = Outages(model(*WORK, process_id="child"), file, partitions=partitions)
    cluster.start(partition, {"id": KEY})
    return cluster


def walk(steps, work_seconds, published_at, *, partition, partitions, reply_seconds=2, has_handler=True):
    cluster = begin(steps, partitions, partition, has_handler=has_handler)
    taken_at = {}
    for second in range(140):
        cluster.down = {partition} if partitions > 1 and second in OUTAGE else set()
        if partitions > 1 and second == OUTAGE.stop + 2:
            cluster.crash(partition)
        cluster.run()
        if second == published_at:
            cluster.publish("B", KEY, ttl=4)
            cluster.do(HOME, "broadcast_signal", "go")
        if taken_at and second == min(taken_at.values()) + work_seconds + reply_seconds:
            cluster.publish("reply", KEY, ttl=4)
        for key in [key for key, time in taken_at.items() if time + work_seconds == second]:
            with suppress(CommandRejected):
                cluster.do(partition, "complete_job", key)
        cluster.run()
        for key in cluster.leaders[partition].state.ready_jobs.get("work", ()):
            taken_at.setdefault(key, second)
        cluster.now += 1000
    assert not cluster.leaders[partition].state.holds
    return sorted(cluster.path)


def list_cases():
    for name in MODELS:
        has_event = any(word in name for word in ("message", "signal", "join"))
        yield from product([name], [3, 12, 25], [27, 40, 55] if has_event else [55])


@pytest.mark.parametrize(("name", "work_seconds", "published_at"), list(list_cases()))
def test_late_work_takes_the_same_path_as_without_the_outage(name, work_seconds, published_at):
    expected = walk(MODELS[name], work_seconds, published_at, partition=1, partitions=1)

    path = walk(MODELS[name], work_seconds, published_at, partition=AWAY, partitions=3)

    assert path == expected


@pytest.mark.parametrize("name", ["a scope", "a reminder", "a termination", "two deadlines", "a timer after the job"])
@pytest.mark.parametrize("work_seconds", [3, 25])
def test_late_work_keeps_its_path_in_a_process_without_messages(name, work_seconds):
    expected = walk(MODELS[name], work_seconds, None, partition=1, partitions=1, has_handler=False)

    path = walk(MODELS[name], work_seconds, None, partition=AWAY, partitions=3, has_handler=False)

    assert path == expected


@pytest.mark.parametrize("partition", [HOME, AWAY])
def test_a_reply_that_comes_before_its_jobs_result_is_in_time(partition):
    path = walk(MODELS["a reply"], 5, None, partition=partition, partitions=3, reply_seconds=-2)

    assert "all" in path


def test_a_message_that_has_missed_the_deadline_does_not_interrupt_the_job():
    path = walk(limit_all(*WORK, [b.boundary("stop", "work", B)]), 25, 55, partition=AWAY, partitions=3)

    assert "stop" not in path
    assert "all-late" in path


def make_late(steps, seconds=90):
    cluster = begin(steps)
    cluster.now += seconds * 1000
    cluster.run()
    return cluster


def complete(cluster):
    cluster.do(AWAY, "complete_job", max(cluster.leaders[AWAY].state.ready_jobs["work"]))
    cluster.run()


@pytest.mark.parametrize(("seconds", "has_fired"), [(19, False), (20, True)])
def test_the_deadline_fires_when_the_time_that_was_left_has_passed(seconds, has_fired):
    cluster = make_late(MODELS["a scope"])

    cluster.run(seconds)

    assert ("all-late" in cluster.path) == has_fired


def test_the_deadline_fires_as_soon_as_the_late_work_is_done():
    cluster = make_late(MODELS["a message beside the job"])

    complete(cluster)

    assert "all-late" in cluster.path


@pytest.mark.parametrize(("seconds", "has_fired"), [(3599, False), (3600, True)])
def test_a_deadline_waits_for_an_hour_at_most(seconds, has_fired):
    cluster = make_late((limit_all(*WORK)[0], [b.boundary("t", "all", b.timer("PT2H"))]), seconds=3 * 3600)

    cluster.now += seconds * 1000
    cluster.run()

    assert ("t" in cluster.path) == has_fired


def test_the_jobs_of_missed_reminders_hold_a_deadline_for_one_hour_in_all():
    reminder = b.event_subprocess("remind", b.start("r", b.timer(cycle="R20/PT1H"), interrupting=False), task("mail"))
    cluster = begin((b.service_task("main"), [b.boundary("t", "main", b.timer("PT10H"))], [reminder]))
    cluster.run(22)
    cluster.now += 12 * 3_600_000
    cluster.run()

    cluster.now += 3_600_000
    cluster.run(2)

    assert "t" in cluster.path


def test_a_job_that_began_in_time_gains_nothing():
    steps = limit_all(b.parallel("fork"), wait("rest", 5), task("work"), ["fork", b.service_task("early")])
    cluster = begin(steps)
    cluster.run(22)
    cluster.now += 70_000
    cluster.run()

    with pytest.raises(CommandRejected, match="missed a deadline"):
        cluster.do(AWAY, "complete_job", *cluster.leaders[AWAY].state.ready_jobs["early"])

    complete(cluster)
    assert cluster.path[-4:] == ["work", "all-deadline", "all-late", "process"]


def test_a_reply_may_be_correlated_directly():
    cluster = make_late(limit_all(*WORK, b.catch("reply", REPLY)))
    complete(cluster)

    cluster.do(AWAY, "deliver_message", *cluster.leaders[AWAY].state.message_subscriptions["reply", KEY], b"{}", 0)

    assert cluster.path[-3:] == ["reply", "all", "process"]


def test_a_reply_in_time_wins_through_a_second_outage():
    cluster = make_late(limit_all(*WORK, b.catch("reply", REPLY)))
    complete(cluster)
    cluster.run(5)
    cluster.cut_off = {HOME}
    cluster.publish("reply", KEY)
    cluster.run(60)

    cluster.recover()

    assert cluster.path[-3:] == ["reply", "all", "process"]


@pytest.mark.parametrize("partition", [HOME, AWAY])
@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(("second", "path"), [(35, ["b", "reply", "all"]), (55, ["reply", "all"])])
def test_a_reply_overtakes_only_a_message_that_has_missed_the_deadline(partition, order, second, path):
    branches = ["choose", b.catch("reply", REPLY)], ["choose", b.catch("b", B), "choose"]
    cluster = begin(limit_all(*WORK, b.event_gateway("choose"), *branches[::order]), partition=partition)
    cluster.now += second * 1000
    cluster.publish("B", KEY, ttl=600)
    cluster.now += (90 - second) * 1000
    cluster.run()
    cluster.publish("reply", KEY, ttl=600)

    cluster.do(partition, "complete_job", *cluster.leaders[partition].state.ready_jobs["work"])
    cluster.run(1)

    assert [it for it in cluster.path if it in {"b", "reply", "all"}] == path


def test_an_error_of_a_late_job_is_in_time():
    cluster = make_late(limit_all(*WORK, [b.boundary("failed", "work", b.error("declined"))]))

    cluster.do(AWAY, "throw_error", *cluster.leaders[AWAY].state.ready_jobs["work"], "declined")

    assert cluster.path[-3:] == ["failed", "all", "process"]
