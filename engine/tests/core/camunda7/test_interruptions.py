"""An interrupted element evaluates its output parameters, and a failure of those is never passed over."""

import pytest
from flowplane_engine.core.rejections import CommandRejected
from tests.core.camunda7.build import Camunda7, chain, external, flow, line, listener, node, parameters, tag
from tests.core.camunda7.walks import LAST, inside, loop

FAILING = external("a", parameters({}, {"out": "${result}"}))
PAID = tag("messageEventDefinition", messageRef="message")
BOUNDARY = chain(node("boundaryEvent", "paid", PAID, attachedToRef="a"), LAST)
HANDLER = node("subProcess", "handler", chain(node("startEvent", "paid", PAID), LAST), triggeredByEvent="true")
TERMINATION = inside(
    node("parallelGateway", "fork"),
    node("intermediateCatchEvent", "paid", PAID),
    node("endEvent", "stop", tag("terminateEventDefinition")),
)


def assert_held_until_retry(scenario):
    (problem,) = scenario.problems()
    assert "'a'" in problem
    assert "no variable 'result'" in problem
    assert scenario.jobs() == []
    scenario.restore_from_snapshot()
    scenario.resolve()
    scenario.work("last")
    assert scenario.active() == []


@pytest.mark.parametrize(
    "file",
    [
        line(FAILING, beside=BOUNDARY),
        line(FAILING, beside=HANDLER),
        line(node("subProcess", "sub", TERMINATION, flow("fork", "a"), FAILING), LAST),
    ],
    ids=["boundary event", "event subprocess", "terminate end event"],
)
def test_a_failing_output_holds_what_follows_the_interruption(file):
    scenario = Camunda7(file)
    scenario.start(business_id="order-1")
    scenario.publish("paid", "order-1")
    assert_held_until_retry(scenario)


def test_a_failing_listener_of_an_interrupted_item_holds_its_loop():
    repeat = loop(tag("loopCardinality", "2"), tag("completionCondition", "${true}"))
    scenario = Camunda7(line(external("a", listener("end", "loopCounter == 0 or result"), repeat), LAST))
    scenario.start()
    scenario.complete("a")
    assert_held_until_retry(scenario)


def test_an_uncaught_error_is_refused_if_the_output_fails():
    scenario = Camunda7(line(FAILING))
    scenario.start()
    (job,) = scenario.take("a")
    with pytest.raises(CommandRejected, match="no variable 'result'"):
        scenario.do(scenario.engine.throw_error, job.key, "E1", "", b"{}")
    assert scenario.all_jobs() == [job]


@pytest.mark.parametrize("catcher", [BOUNDARY, HANDLER], ids=["boundary event", "event subprocess"])
def test_an_output_sees_the_variables_of_the_interrupting_message(catcher):
    scenario = Camunda7(line(FAILING, beside=catcher))
    scenario.start(business_id="order-1")
    scenario.publish("paid", "order-1", {"result": 1})
    assert scenario.complete("last") == {"result": 1, "out": 1}
