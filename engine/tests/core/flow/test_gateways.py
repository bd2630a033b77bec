"""Gateways: which flows tokens take, and where they join."""

import pytest
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    catch,
    end,
    event_gateway,
    exclusive,
    flow,
    inclusive,
    link,
    message,
    parallel,
    process,
    service_task,
    start,
    terminate,
    throw,
    timer,
    when,
)

SHIPPING = process(
    start(),
    exclusive("choose", default="cheap"),
    when("=price > 100"),
    service_task("insure"),
    end("insured"),
    ["choose", flow("cheap"), service_task("send"), end("sent")],
    ["choose", when("=price > 50"), service_task("register"), end("registered")],
)
# Each condition that holds gives a token; the gateway `gather` waits for all of them.
SELECTION = process(
    start(),
    inclusive("select", default="none"),
    when("=size > 1"),
    service_task("pack"),
    inclusive("gather"),
    service_task("send"),
    end(),
    ["select", when("=size > 2"), service_task("wrap"), "gather"],
    ["select", flow("none"), service_task("ask"), "gather"],
)


def test_an_exclusive_gateway_takes_the_first_flow_whose_condition_is_true():
    for price, job in ((200, "insure"), (60, "register"), (3, "send")):
        scenario = Scenario(SHIPPING)
        scenario.start({"price": price})
        assert scenario.jobs() == [job]


def test_a_gateway_without_a_true_condition_is_an_incident_until_the_variables_are_fixed():
    scenario = Scenario(process(start(), exclusive("choose"), when("=price > 100"), service_task("insure"), end()))
    key = scenario.start({"price": 3})
    assert scenario.problems() == ["No condition of the flows out of 'choose' is true, and none is the default."]
    scenario.do(scenario.engine.set_variables, key, b'{"price":101}')
    scenario.resolve()
    assert scenario.jobs() == ["insure"]


def test_a_comparison_of_different_types_names_the_expression_and_both_types():
    scenario = Scenario(SHIPPING)
    scenario.start({"price": "99"})
    (problem,) = scenario.problems()
    for part in ("=price > 100", "string", "number"):
        assert part in problem


def test_an_inclusive_gateway_waits_for_the_flows_that_were_taken():
    scenario = Scenario(SELECTION)
    scenario.start({"size": 3})
    assert scenario.jobs() == ["pack", "wrap"]
    scenario.complete("wrap")
    assert scenario.jobs() == ["pack"]
    scenario.complete("pack")
    assert scenario.jobs() == ["send"]


def test_an_inclusive_gateway_continues_with_a_single_token():
    for size, job in ((2, "pack"), (1, "ask")):
        scenario = Scenario(SELECTION)
        scenario.start({"size": size})
        scenario.complete(job)
        assert scenario.jobs() == ["send"]


def test_an_inclusive_join_continues_when_the_awaited_token_is_diverted():
    scenario = Scenario(
        process(
            start(),
            inclusive("select"),
            when("=true"),
            service_task("pack"),
            inclusive("gather"),
            service_task("send"),
            end(),
            ["select", when("=true"), service_task("wrap"), "gather"],
            [boundary("late", "wrap", timer("PT5S")), service_task("excuse"), end("excused")],
        )
    )
    scenario.start()
    scenario.complete("pack")
    assert scenario.jobs() == ["wrap"]
    scenario.wait(5)
    assert scenario.jobs() == ["excuse", "send"]


def test_two_inclusive_gateways_that_wait_for_each_other_continue():
    scenario = Scenario(
        process(
            start(),
            parallel("fork"),
            inclusive("left"),
            service_task("a"),
            exclusive("again", default="on"),
            when("=repeats"),
            inclusive("right"),
            service_task("b"),
            exclusive("back", default="out"),
            when("=repeats"),
            "left",
            ["fork", "right"],
            ["again", flow("on"), end("left-end")],
            ["back", flow("out"), end("right-end")],
        )
    )
    key = scenario.start({"repeats": False})
    scenario.complete("a")
    scenario.complete("b")
    assert scenario.results == {key: {"repeats": False}}


def test_a_parallel_gateway_waits_for_a_token_on_each_flow():
    scenario = Scenario(
        process(
            start(),
            parallel("fork"),
            service_task("a"),
            exclusive("merge"),
            parallel("join"),
            service_task("after"),
            end(),
            ["fork", service_task("b"), "merge"],
            ["fork", service_task("c"), "join"],
        )
    )
    scenario.start()
    scenario.complete("a")
    scenario.complete("b")
    assert scenario.jobs() == ["c"]
    scenario.complete("c")
    assert scenario.jobs() == ["after"]


def test_tasks_split_and_repeat_without_gateways():
    scenario = Scenario(
        process(
            start(),
            service_task("count"),
            exclusive("enough", default="again"),
            when("=n > 2"),
            end(),
            ["enough", flow("again"), "count"],
            ["count", service_task("tell"), end("told")],
        )
    )
    key = scenario.start()
    for n in (1, 2, 3):
        scenario.complete("count", {"n": n})
    assert scenario.jobs() == ["tell"] * 3
    for _ in range(3):
        scenario.complete("tell")
    assert scenario.results == {key: {"n": 3}}


def test_the_first_event_after_an_event_based_gateway_wins():
    model = process(
        start(),
        event_gateway("first"),
        catch("paid", message("paid", "=order")),
        service_task("send"),
        end("sent"),
        ["first", catch("late", timer("PT1H")), service_task("remind"), end("reminded")],
    )
    scenario = Scenario(model)
    scenario.start({"order": "o-1"})
    scenario.publish("paid", "o-1", {"amount": 5})
    scenario.wait(3600)
    assert scenario.complete("send") == {"order": "o-1", "amount": 5}
    assert not scenario.active()
    scenario.start({"order": "o-2"})
    scenario.wait(3600)
    scenario.publish("paid", "o-2")
    assert scenario.jobs() == ["remind"]


def test_a_link_continues_where_it_is_caught():
    scenario = Scenario(
        process(start(), throw("to", link("far")), [catch("from", link("far")), service_task("there"), end()])
    )
    scenario.start()
    assert scenario.jobs() == ["there"]


def test_a_terminating_end_event_ends_everything_in_its_scope():
    scenario = Scenario(
        process(
            start(),
            parallel("fork"),
            service_task("a"),
            end(),
            ["fork", service_task("b"), end("stop", terminate())],
        )
    )
    key = scenario.start({"x": 1})
    (job,) = scenario.take("a")
    scenario.complete("b")
    assert scenario.results == {key: {"x": 1}}
    assert not scenario.all_jobs()
    assert job.key not in scenario.engine.state.waits


def test_the_only_flow_without_a_condition_is_the_default():
    scenario = Scenario(process(start(), exclusive("x"), service_task("else"), ["x", when("=a"), service_task("then")]))
    scenario.start({"a": True})
    assert scenario.jobs() == ["then"]
    scenario.start({"a": False})
    assert scenario.jobs() == ["else", "then"]


@pytest.mark.parametrize("order", ["ac", "ca"])
def test_nested_inclusive_joins_in_a_cycle_produce_one_token(order):
    splits = [start(), exclusive("again"), inclusive("outer"), inclusive("inner")]
    joins = [inclusive("inner-join"), inclusive("outer-join"), service_task("review"), "again"]
    branches = ["inner", when("=false"), service_task("b"), "inner-join"], ["outer", service_task("c"), "outer-join"]
    scenario = Scenario(process(*splits, service_task("a"), *joins, *branches))
    scenario.start()
    for job in order:
        scenario.complete(job)
    assert scenario.active() == ["review"]
