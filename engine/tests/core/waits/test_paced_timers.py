"""While the history lags, a timer waits only if that cannot change its instance's path."""

from contextlib import closing

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.waits import paced_timers
from flowplane_engine.storage.page_file import PageFile
from tests.core.paging import page_out
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

REST = b.catch("rest", b.timer("PT1M"))
AFTER = b.service_task("after")
SIGNAL = b.catch("go", b.signal("go"))
CALLED = (
    b.process(b.start(), b.task("nothing"), process_id="plain"),
    b.process(b.start(), SIGNAL, process_id="listening"),
    b.process(b.start(), REST, AFTER, process_id="resting"),
)
HARMLESS = {
    "alone": [REST, AFTER],
    "a date": [b.catch("rest", b.timer(date='=now() + duration("PT1M")')), AFTER],
    "before a call": [REST, AFTER, b.call("call", "plain")],
    "in a called process": [b.call("call", "resting")],
    "after a signal": [b.throw("tell", b.signal("go")), REST, AFTER],
}
DECIDING = {
    "a deadline": [b.service_task("pay"), [b.boundary("late", "pay", b.timer("PT1M")), AFTER]],
    "beside a job": [b.parallel("fork"), b.service_task("pay"), ["fork", REST, AFTER]],
    "before a message": [REST, AFTER, b.catch("paid", b.message("paid", '="1"'))],
    "before a signal": [b.subprocess("scope", b.start("begin"), REST, AFTER), SIGNAL],
    "before a throw": [REST, AFTER, b.throw("tell", b.signal("go"))],
    "before a date": [REST, AFTER, b.catch("day", b.timer(date="2030-01-01T00:00:00Z"))],
    "before a call that listens": [REST, AFTER, b.call("call", "listening")],
    "before an unknown call": [REST, AFTER, b.call("call", "=name")],
    "in a caller that listens": [b.call("call", "resting"), SIGNAL],
}


def begin(steps, count=1, **options):
    scenario = Scenario(*CALLED, b.process(b.start(), *steps), **options)
    scenario.host = StaticHost(has_lagging_history=True)
    scenario.engine.take_over(MemoryLimits(), scenario.host)
    for _ in range(count):
        scenario.start()
    return scenario


@pytest.mark.parametrize("name", HARMLESS)
def test_a_harmless_timer_waits_until_the_history_has_caught_up(name):
    scenario = begin(HARMLESS[name])
    scenario.wait(60)
    assert scenario.jobs() == []

    scenario.host.has_lagging_history = False
    scenario.wait(0.05)

    assert scenario.jobs() == ["after"]


@pytest.mark.parametrize("name", DECIDING)
def test_a_timer_whose_time_matters_passes_those_that_wait(name):
    scenario = begin(DECIDING[name], count=0)
    scenario.start(process_id="resting")
    key = scenario.start()

    scenario.wait(60)

    assert [job.owner.root.key for job in scenario.take("after", 2)] == [key]


def test_a_lag_that_never_ends_does_not_stop_timers():
    scenario = begin([REST, AFTER])
    scenario.wait(60)

    scenario.wait(3)

    assert scenario.jobs() == ["after"]


def test_a_new_leader_fires_the_timers_that_have_waited():
    scenario = begin([REST, AFTER])
    scenario.wait(60)

    scenario.restore_from_snapshot()
    scenario.wait(0)

    assert scenario.jobs() == ["after"]


def test_only_so_many_timers_wait(monkeypatch):
    monkeypatch.setattr(paced_timers, "_MAX_TIMERS", 3)
    scenario = begin([REST, AFTER], count=5)

    scenario.wait(60)

    assert scenario.jobs() == ["after"] * 3


def test_timers_wait_on_disk_and_each_fires_once(tmp_path):
    scenario = begin([REST, AFTER], count=5, checks_each_command=False)
    state = scenario.engine.state
    with closing(PageFile(tmp_path)) as state.pages.store:
        scenario.wait(1)
        scenario.start()
        for seconds in (59, 1, 1):
            page_out(state)
            scenario.wait(seconds)
        assert (state.pages.loaded_pages, scenario.jobs()) == (6, [])

        scenario.host.has_lagging_history = False
        scenario.wait(0.05)

        assert scenario.jobs() == ["after"] * 6
