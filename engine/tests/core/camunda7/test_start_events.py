"""A request or a call can start a process whose start events all have a trigger, as in Camunda 7."""

import pytest
from flowplane_engine.core.rejections import CommandRejected
from tests.core.camunda7.build import Camunda7, chain, external, line, listener, model, node, tag

TRIGGERS = {
    "message": tag("messageEventDefinition", messageRef="message"),
    "signal": tag("signalEventDefinition", signalRef="signal"),
    "timer": tag("timerEventDefinition", tag("timeCycle", "R/PT1H")),
    "condition": tag("conditionalEventDefinition", tag("condition", "${n == 5}")),
}


def path(kind, *content, **attributes):
    return chain(node("startEvent", f"on-{kind}", TRIGGERS[kind], *content, **attributes), external(f"after-{kind}"))


@pytest.mark.parametrize("kind", TRIGGERS)
def test_the_only_start_event_needs_no_trigger(kind):
    call = node("callActivity", "call", tag("c:in", variables="all"), calledElement="process")
    count = listener("start", "execution.setVariable('n', n + 1)")
    scenario = Camunda7(model(path(kind, count)), line(call, process_id="caller"))
    scenario.restore_from_snapshot()
    scenario.start({"n": 1})
    scenario.start({"n": 1}, "caller")
    assert [scenario.job_variables(job) for job in scenario.all_jobs()] == [{"n": (2, "Long")}] * 2


def test_a_timer_goes_before_other_triggers_which_all_still_work():
    scenario = Camunda7(model(path("message", c_formRef="order"), path("timer")))
    assert "'order', which is not shown" in scenario.deployed[0].warnings[0].message
    scenario.start()
    scenario.publish("paid")
    scenario.wait(3600)
    assert sorted(scenario.jobs()) == ["after-message", "after-timer", "after-timer"]


def test_among_other_triggers_none_is_chosen():
    with pytest.raises(CommandRejected, match="no start event without a trigger"):
        Camunda7(model(path("message"), path("signal"))).start()
