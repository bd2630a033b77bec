"""After an outage, an instance on a single partition takes the same path as without it."""

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from tests.core.waits.races import GO, KEY, A, Outages, limit, model, race
from tests.languages.bpmn import build as b

PAUSE = b.catch("pause", b.timer("PT10S"))
REST = b.catch("rest", b.timer("PT10S"))
WORK = b.service_task("work")
TWO_TIMERS = model(PAUSE, REST, *race("one", A))


def begin(file, **host):
    cluster = Outages(file, partitions=1)
    cluster.leaders[1].take_over(MemoryLimits(), StaticHost(**{"has_real_clock": True} | host))
    cluster.start(1, {"id": KEY})
    return cluster


def stand_still(cluster):
    cluster.now += 100_000


def complete(cluster):
    cluster.do(1, "complete_job", *cluster.leaders[1].state.ready_jobs["work"])


@pytest.mark.parametrize("between", [(), (b.throw("tell", GO),)], ids=["timers", "a thrown signal"])
def test_a_message_wins_that_would_have_been_taken_before_its_expiry(between):
    cluster = begin(model(PAUSE, *between, REST, *race("one", A)))
    cluster.publish("A", KEY, ttl=60)
    stand_still(cluster)

    cluster.run(60)

    assert "one-in-time" in cluster.path


@pytest.mark.parametrize("event", [A, GO], ids=["message", "signal"])
def test_an_event_wins_that_comes_before_the_overdue_timers_have_fired(event):
    cluster = begin(model(PAUSE, b.catch("rest", b.timer("PT85S")), *race("one", event)))
    stand_still(cluster)

    cluster.publish("A", KEY)
    cluster.do(1, "broadcast_signal", "go")
    cluster.run(60)

    assert "one-in-time" in cluster.path


def test_a_late_job_gets_the_time_that_was_left():
    work = b.subprocess("all", b.start("begin"), REST, WORK)
    cluster = begin(model(PAUSE, *limit(work), b.service_task("next")))
    stand_still(cluster)
    cluster.run(10)

    complete(cluster)

    assert cluster.path[-2:] == ["work", "all"]


@pytest.mark.parametrize("interrupting", [True, False], ids=["deadline", "reminder"])
def test_two_timers_that_fit_into_a_deadline_beat_it(interrupting):
    cluster = begin(model(*limit(b.subprocess("all", b.start("begin"), PAUSE, REST), interrupting=interrupting)))
    stand_still(cluster)

    cluster.run(20)

    assert cluster.path == ["start", "begin", "pause", "rest", "all", "process"]


def test_timers_in_parallel_branches_keep_their_order():
    ending = b.parallel("fork"), PAUSE, REST, b.parallel("join"), b.end("stop", b.terminate()), ["fork", "join"]
    cluster = begin(model(*ending, ["fork", b.catch("penalty", b.timer("PT30S"))]))
    stand_still(cluster)

    cluster.run(20)

    assert "stop" in cluster.path
    assert "penalty" not in cluster.path


def test_missed_reminders_fire_once_in_a_process_without_messages():
    reminder = b.boundary("remind", "work", b.timer(cycle="R30/PT10S"), interrupting=False)
    cluster = begin(model(WORK, [reminder], [b.boundary("deadline", "work", b.timer("P1D"))]))
    stand_still(cluster)

    cluster.run()

    assert cluster.path.count("remind") == 1


LEFT = '=date and time(began) + duration("PT150S") - now()'


@pytest.mark.parametrize(
    "steps",
    [
        (b.catch("until", b.timer(LEFT)),),
        (b.script_task("compute", LEFT, "left"), b.catch("until", b.timer("=duration(left)"))),
        (WORK, [b.boundary("until", "work", b.timer(LEFT))]),
    ],
    ids=["in the timer", "in an earlier step", "on a late job"],
)
@pytest.mark.parametrize(("seconds", "has_fired"), [(49, False), (50, True)])
def test_a_duration_that_is_computed_from_the_present_ends_at_its_time(steps, seconds, has_fired):
    cluster = begin(model(b.script_task("note", "=now()", "began"), PAUSE, *steps))
    stand_still(cluster)

    cluster.run(seconds)

    assert ("until" in cluster.path) == has_fired


@pytest.mark.parametrize(
    "steps",
    [
        (b.catch("until", b.timer('=date and time(began) + duration("PT15S") - now()')),),
        (b.catch("until", b.timer(date='=now() + duration("PT5S")')),),
        (b.script_task("stamp", "=now()", "paused_at"), b.catch("until", b.timer('=duration("PT5S")'))),
        (b.exclusive("check"), b.when('=now() < date and time(began) + duration("PT15S")'), b.task("in-time")),
    ],
    ids=["a duration", "a date", "another variable", "a condition"],
)
def test_steps_that_read_the_clock_stay_within_their_deadline(steps):
    limited = b.subprocess("all", b.start("begin"), PAUSE, *steps)
    cluster = begin(model(b.script_task("note", "=now()", "began"), *limit(limited)))
    stand_still(cluster)

    cluster.run()

    assert cluster.path[-2:] == ["all", "process"]


@pytest.mark.parametrize(("seconds", "has_fired"), [(94, False), (95, True)])
def test_a_date_that_is_computed_from_the_present_gives_a_late_job_its_whole_time(seconds, has_fired):
    cluster = begin(model(PAUSE, WORK, [b.boundary("until", "work", b.timer(date='=now() + duration("PT95S")'))]))
    stand_still(cluster)

    cluster.run(seconds)

    assert ("until" in cluster.path) == has_fired


def test_a_loop_around_a_computed_date_skips_the_rounds_of_a_long_outage():
    plan = b.script_task("plan", '=now() + duration("PT1S")', "next")
    wait = b.catch("wait", b.timer(date="=date and time(next)"))
    cluster = begin(model(PAUSE, b.exclusive("again"), plan, wait, "again"))
    cluster.now += 2_000_000

    cluster.run()

    assert cluster.path.count("wait") == 1


def test_the_inputs_of_a_late_job_get_the_present_time():
    work = b.service_task("work", inputs={"age": "=now() - date and time(began)"})
    cluster = begin(model(b.script_task("note", "=now()", "began"), PAUSE, REST, work))
    stand_still(cluster)

    cluster.run()

    ((_, variables),) = cluster.jobs("work")
    assert variables["age"] == "PT1M40S"


def test_a_changed_limit_does_not_end_catching_up():
    cluster = begin(TWO_TIMERS)
    cluster.publish("A", KEY, ttl=60)
    stand_still(cluster)

    cluster.do(1, "set_limits", {"chain_steps": 50_000})
    cluster.run(60)

    assert "one-in-time" in cluster.path


@pytest.mark.parametrize(
    "steps",
    [
        (b.parallel("fork"), PAUSE, b.parallel("join"), ["fork", WORK, "join"]),
        (b.subprocess("both", b.start("begin"), b.parallel("fork"), PAUSE, ["fork", WORK]),),
    ],
    ids=["a join", "a scope"],
)
def test_a_deadline_begins_with_a_result_that_comes_before_an_overdue_timer_has_fired(steps):
    cluster = begin(model(*steps, *race("one", A)))
    stand_still(cluster)

    complete(cluster)
    cluster.run(20)

    assert "one-late" not in cluster.path


@pytest.mark.parametrize("host", [{"has_real_clock": False}, {"common_format": 6}], ids=["moved clock", "upgrade"])
def test_a_host_that_cannot_catch_up_counts_the_next_timer_from_the_present(host):
    cluster = begin(TWO_TIMERS, **host)
    stand_still(cluster)

    cluster.run(9)

    assert cluster.path == ["start", "pause"]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_pause_is_no_outage(restarts):
    cluster = begin(TWO_TIMERS)
    cluster.do(1, "pause_process", "process")
    cluster.run(100)

    cluster.leaders[1].set_time(cluster.now)
    cluster.leaders[1].pause_process("process", is_paused=False)
    cluster.commit(1)
    if restarts:
        cluster.crash(1)
        cluster.leaders[1].take_over(MemoryLimits(), StaticHost(has_real_clock=True))
    cluster.run(9)

    assert cluster.path == ["start", "pause"]


def test_an_overdue_timer_alone_keeps_the_data_format():
    cluster = begin(model(b.parallel("fork"), PAUSE, b.parallel("join"), ["fork", b.catch("a", A), "join"]))
    stand_still(cluster)

    cluster.run()

    assert cluster.leaders[1].state.format < OUTAGES_FORMAT
