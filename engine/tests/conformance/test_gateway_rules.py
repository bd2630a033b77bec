"""The documented rules of gateways.

Pages: exclusive-gateways, parallel-gateways, inclusive-gateways and event-based-gateways in components/modeler/bpmn.
"""

import pytest
from tests.conformance.elements import NEXT, WORK, assert_refused, assert_warned, begin, list_blocked, scope
from tests.languages.bpmn import build as b

A, B, C = (b.service_task(name) for name in "abc")
DECIDING = pytest.mark.parametrize("gateway", [b.exclusive, b.inclusive])


def choose(gateway, **variables):
    paths = ["choose", b.when("=a"), A], ["choose", b.when("=b"), B]
    return begin(gateway("choose", default="else"), b.flow("else"), C, *paths, variables=variables)


def race():
    return (
        b.event_gateway("race"),
        ["race", b.catch("timer", b.timer("PT1M")), A],
        ["race", b.catch("message", b.message("paid", '="key"')), B],
        ["race", b.catch("signal", b.signal("stop")), C],
    )


def test_an_exclusive_gateway_takes_the_first_flow_that_holds():
    scenario, _ = choose(b.exclusive, a=True, b=True)
    assert scenario.jobs() == ["a"]


def test_an_inclusive_gateway_takes_all_flows_that_hold():
    scenario, _ = choose(b.inclusive, a=True, b=True)
    assert scenario.jobs() == ["a", "b"]


@DECIDING
def test_the_default_flow_is_taken_if_no_condition_holds(gateway):
    scenario, _ = choose(gateway, a=False, b=False)
    assert scenario.jobs() == ["c"]


@DECIDING
def test_a_gateway_without_a_flow_to_take_raises_an_incident(gateway):
    scenario, key = begin(gateway("choose"), b.when("=a"), A, variables={"a": False})
    assert list_blocked(scenario) == ["choose"]
    scenario.set(key, a=True)
    scenario.resolve()
    assert scenario.active() == ["a"]


@DECIDING
@pytest.mark.parametrize("value", [None, 1, "true"])
def test_a_condition_must_be_a_boolean(gateway, value):
    scenario, _ = choose(gateway, a=value, b=True)
    assert (list_blocked(scenario), scenario.jobs()) == (["choose"], [])


@pytest.mark.parametrize(("gateway", "jobs"), [(b.exclusive, ["b"]), (b.inclusive, ["a", "b"])])
def test_difference_one_of_several_flows_can_lack_a_condition(gateway, jobs):
    scenario, _ = begin(gateway("choose"), A, ["choose", b.when("=true"), B])
    assert scenario.jobs() == jobs
    assert_warned(scenario, "flow to 'a' without a condition")


@DECIDING
def test_a_single_flow_needs_no_condition(gateway):
    scenario, _ = begin(gateway("choose"), A)
    assert scenario.jobs() == ["a"]


@DECIDING
def test_a_condition_may_have_white_space_around_it(gateway):
    scenario, _ = begin(gateway("choose"), b.when("\n    = 2 > 1\n  "), A)
    assert scenario.jobs() == ["a"]


@pytest.mark.parametrize(("holds", "taken"), [(True, "a"), (False, "c")])
def test_an_inclusive_gateway_ignores_the_condition_of_its_default_flow(holds, taken):
    default = ["choose", b.when("=a", "else"), C]
    scenario, _ = begin(b.inclusive("choose", default="else"), b.when("=a"), A, default, variables={"a": holds})
    assert scenario.jobs() == [taken]


def test_an_exclusive_gateway_passes_each_token_on():
    scenario, _ = begin(b.parallel("fork"), b.task("a"), b.exclusive("join"), NEXT, ["fork", "join"])
    assert scenario.jobs() == ["next", "next"]


def test_a_parallel_gateway_takes_all_flows():
    scenario, _ = begin(b.parallel("fork"), A, ["fork", B])
    assert scenario.jobs() == ["a", "b"]


@pytest.mark.parametrize("gateway", [b.parallel, b.inclusive])
def test_a_join_waits_for_each_flow_however_often_another_was_taken(gateway):
    twice = ["fork", b.task("again"), "merge"]
    scenario, _ = begin(b.parallel("fork"), b.exclusive("merge"), gateway("join"), NEXT, twice, ["fork", B, "join"])
    scenario.work("b")
    assert scenario.jobs() == ["next"] * (1 if gateway is b.parallel else 2)


def test_an_inclusive_join_does_not_wait_for_a_path_that_was_not_taken():
    other = ["fork", b.when("=false"), B, "join"]
    scenario, _ = begin(b.inclusive("fork"), b.when("=true"), A, b.inclusive("join"), NEXT, other)
    scenario.work("a", "next")


@pytest.mark.parametrize(
    "paths",
    [
        [["fork", A, b.exclusive("choose"), b.when("=false"), "join"], ["choose", b.when("=true"), b.end()]],
        [["fork", A], [b.boundary("late", "a", b.timer("PT1H")), "join"]],
        [["fork", A, b.throw("jump", b.link("on"))], [b.catch("land", b.link("on")), "join"]],
        [["fork", scope(A, b.end("failed", b.error("E"))), "join"], [b.boundary("caught", "scope", b.error("E"))]],
    ],
    ids=["gateway", "boundary event", "link", "error"],
)
def test_an_inclusive_join_waits_only_while_a_token_can_reach_it(paths):
    scenario, key = begin(b.parallel("fork"), b.inclusive("join"), NEXT, *paths)
    scenario.work("a", "next")
    assert scenario.results[key] == {}


def test_an_inclusive_join_does_not_wait_for_a_flow_that_was_already_taken():
    paths = ["fork", b.when("=true"), A, "merge"], ["fork", b.when("=false"), B, "join"]
    scenario, _ = begin(b.inclusive("fork"), b.when("=true"), b.exclusive("merge"), b.inclusive("join"), NEXT, *paths)
    assert scenario.jobs() == ["a", "next"]
    scenario.complete("a")
    assert scenario.active() == ["next", "next"]


@pytest.mark.parametrize("first", ["a", "b", "c"])
def test_only_the_first_event_of_an_event_based_gateway_counts(first):
    scenario, _ = begin(*race())
    assert scenario.active() == ["race"]
    triggers = {
        "a": lambda: scenario.wait(60),
        "b": lambda: scenario.publish("paid", "key"),
        "c": lambda: scenario.signal("stop"),
    }
    for name in (first, *triggers):
        triggers[name]()
    assert scenario.active() == [first]


def test_difference_an_event_based_gateway_can_have_one_flow():
    scenario, _ = begin(b.event_gateway("race"), b.catch("timer", b.timer("PT1M")), NEXT)
    scenario.wait(60)
    assert scenario.active() == ["next"]
    assert_warned(scenario, "only one event")


def test_an_event_based_gateway_cannot_lead_to_a_job():
    assert_refused(b.start(), *race(), ["race", WORK], reason="only catch events")


def test_difference_an_event_based_gateway_can_lead_to_a_receive_task():
    scenario, _ = begin(*race(), ["race", b.receive_task("receive", b.message("sent", '="key"')), NEXT])
    scenario.publish("sent", "key")
    assert scenario.active() == ["next"]
    assert_warned(scenario, "leads to a receive task")
