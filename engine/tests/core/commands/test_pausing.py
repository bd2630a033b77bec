"""A paused process gives out no jobs and fires no timers, and loses nothing."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.core.growth import AWAIT, PAY
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

SHIP = b.service_task("ship")


def pause(scenario, is_paused=True):
    scenario.do(scenario.engine.pause_process, "process", is_paused=is_paused)
    scenario.wait(0.01)


def test_jobs_wait_also_those_of_new_instances():
    scenario = Scenario(b.process(b.start(), PAY, SHIP), b.process(b.start(), PAY, process_id="other"))
    scenario.start(), scenario.start()
    (taken,) = scenario.take("pay")
    pause(scenario)
    scenario.do(scenario.engine.complete_job, taken.key)
    scenario.start(), scenario.start(process_id="other")
    scenario.wait(5)
    assert scenario.jobs() == ["pay"]
    assert scenario.engine.next_due() > scenario.engine.state.now

    pause(scenario, False)

    assert scenario.jobs() == ["pay", "pay", "pay", "ship"]


def test_events_move_an_instance_to_its_next_wait_and_timers_fire_afterwards():
    events = {"signal": b.signal("go"), "timer": b.timer("PT1S"), "condition": b.condition("=paid")}
    branches = (["fork", b.catch(name, event), "ship"] for name, event in events.items())
    scenario = Scenario(b.process(b.start(), b.parallel("fork"), AWAIT, SHIP, *branches))
    scenario.start({"order": "o-1"})
    pause(scenario)
    scenario.publish("paid", "o-1", {"paid": True})
    scenario.signal("go")
    scenario.wait(5)
    assert (scenario.active(), scenario.jobs()) == (["ship", "ship", "ship", "timer"], [])

    pause(scenario, False)

    assert scenario.jobs() == ["ship"] * 4


def test_a_start_timer_waits_also_in_a_new_version():
    model = b.process(b.start(event=b.timer(cycle="R/PT1S")), PAY)
    scenario = Scenario(model)
    pause(scenario)
    scenario.do(scenario.engine.deploy, [("model.bpmn", model + b" ")])
    scenario.wait(5)
    assert not scenario.engine.state.started_by_hour
    pause(scenario, False)
    assert scenario.jobs() == ["pay"]


def test_an_instance_continues_when_it_migrates_to_another_process():
    scenario = Scenario(b.process(b.start(), PAY), b.process(b.start(), PAY, process_id="other"))
    key = scenario.start()
    pause(scenario)
    scenario.do(scenario.engine.migrate_instance, key, scenario.engine.state.latest["other"].key, {})
    assert scenario.jobs() == ["pay"]


def test_every_partition_pauses_and_a_new_leader_knows():
    cluster = Partitions(b.process(b.start(), PAY))
    cluster.do(1, "pause_process", "process")
    cluster.settle()
    for partition in cluster.ids:
        cluster.crash(partition)
        cluster.start(partition)
    cluster.wait(1)
    assert not cluster.jobs("pay")


@pytest.mark.parametrize(("arguments", "reason"), [(("proces",), "No process"), (("process", 4), "on all nodes")])
def test_a_pause_is_refused(arguments, reason):
    scenario = Scenario(b.process(b.start(), PAY))
    with pytest.raises(CommandRejected, match=reason):
        scenario.do(scenario.engine.pause_process, *arguments)
    assert scenario.engine.state.format == 1


@pytest.mark.parametrize("hold", ["pause", "budget"])
def test_results_that_arrive_meanwhile_do_not_overwrite_each_other(hold):
    each = b.loop("=[1, 2, 3]", "item", results="all", result="=[item, price]")
    scenario = Scenario(b.process(b.start(), b.service_task("pay", loop=each), SHIP, ["start", AWAIT]))
    key = scenario.start({"order": "o-1", "text": "x" * 2**20})
    jobs = scenario.take("pay", 3)
    if hold == "pause":
        pause(scenario)
    else:
        scenario.do(scenario.engine.set_limits, {"instance_megabytes": 1})
        scenario.publish("paid", "o-1")
    for price, job in enumerate(jobs, 10):
        scenario.do(scenario.engine.complete_job, job.key, b'{"price": %d}' % price)
    assert (scenario.variables(key)["all"], scenario.jobs()) == ([[1, 10], [2, 11], [3, 12]], [])


def test_the_jobs_of_called_processes_wait_too():
    scenario = Scenario(b.process(b.start(), b.call("call", "other")), b.process(b.start(), PAY, process_id="other"))
    scenario.start(), scenario.start(process_id="other")
    pause(scenario)
    assert scenario.jobs() == ["pay"]
    pause(scenario, False)
    assert scenario.jobs() == ["pay", "pay"]


def test_a_process_that_starts_itself_stops_at_once():
    scenario = Scenario(b.process(b.start(event=b.signal("go")), b.throw("again", b.signal("go"))))
    pause(scenario)
    scenario.signal("go")
    scenario.wait(1)
    assert sum(scenario.engine.state.started_by_hour.values()) == 2
