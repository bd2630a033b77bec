"""All problems of a model are reported together, each with its element id."""

import pytest
from flowplane_engine.languages.bpmn.reader import ModelError
from tests.languages.bpmn.build import (
    ad_hoc,
    boundary,
    call,
    catch,
    compensation,
    condition,
    definition,
    element,
    end,
    error,
    escalation,
    event_gateway,
    event_subprocess,
    exclusive,
    extension,
    flow,
    link,
    loop,
    message,
    parallel,
    process,
    read_resource,
    receive_task,
    resource,
    script_task,
    service_task,
    signal,
    start,
    subprocess,
    tag,
    task,
    terminate,
    throw,
    timer,
    user_task,
    when,
)


def problems(file):
    with pytest.raises(ModelError) as refused:
        read_resource(file)
    return refused.value.problems


def test_all_problems_of_a_file_are_reported_together():
    first = definition(start(), service_task("pay", ""), element("complexGateway", "mix"), end(), process_id="first")
    second = definition(task("think"), call("ask", ""), process_id="second")
    assert problems(resource(first, second)) == [
        "The service task 'pay' has no job type.",
        "The complex gateway 'mix' is not supported yet.",
        "The call activity 'ask' does not specify which process it calls.",
        "The process 'second' has no start event.",
    ]


def test_two_start_events_cannot_have_the_same_condition():
    file = process([start("a", condition("=go"))], [start("b", condition("= go"))])
    assert problems(file) == ["The start event 'b' has the same condition as 'a'."]


@pytest.mark.parametrize(
    ("part", "problem"),
    [
        (element("transaction", "x", content=tag("task", id="a")), "The transaction 'x' is not supported yet."),
        (ad_hoc("x", throw("a")), "The ad hoc subprocess 'x' has no activity."),
        (ad_hoc("x", start("s"), task("a")), "The start event 's' cannot be in an ad hoc subprocess."),
        (ad_hoc("x", task("a"), end("e")), "The end event 'e' cannot be in an ad hoc subprocess."),
        (
            ad_hoc("x", task("a"), worker="agent", until="=true"),
            "The ad hoc subprocess 'x' has a job worker, so it cannot have active elements or a completion condition.",
        ),
        (
            ad_hoc("x", task("a"), ordering="Sequential"),
            "The ad hoc subprocess 'x' has 'Sequential' as its ordering; only 'Parallel' is supported yet.",
        ),
        (
            ad_hoc("x", task("a"), results="all"),
            "The ad hoc subprocess 'x' needs both an output collection and an output element, or neither.",
        ),
        (
            ad_hoc("x", [task("a"), task("c"), parallel("join")], [task("b"), "join"]),
            "The parallel gateway 'join' joins 'a' and 'b', which are activated separately: "
            "put a parallel gateway before them.",
        ),
        (element("servicetask", "x"), "The servicetask 'x' is not supported yet."),
        (
            task("x", loop=tag("standardLoopCharacteristics")),
            "The task 'x' repeats as a standard loop, which is not supported yet: use multi-instance instead.",
        ),
        (
            task("x", completionQuantity=2),
            "The task 'x' has '2' as its completionQuantity; only '1' is supported yet.",
        ),
        (
            service_task("x", kind="businessRuleTask", extensions=tag("zeebe:calledDecision", decisionId="price")),
            "The business rule task 'x' needs a decision id and a result variable.",
        ),
        (
            element(
                "callActivity", "x", extensions=tag("zeebe:calledElement", processId="a", bindingType="versionTag")
            ),
            "The call activity 'x' has the binding versionTag, but no tag.",
        ),
        (
            catch("x", element("conditionalEventDefinition", "c")),
            "The intermediate catch event 'x' has a conditional event without a condition.",
        ),
        (
            catch("x", condition("=go", events="create, delete")),
            "The intermediate catch event 'x' has the variable event 'delete'; only 'create' and 'update' exist.",
        ),
        (throw("x", condition("=go")), "The intermediate throw event 'x' cannot have a conditional event."),
        (
            catch("x", timer("PT1S"), content=tag("signalEventDefinition")),
            "The intermediate catch event 'x' has several events, which is not supported yet.",
        ),
        (
            catch("x", timer(cycle="0 9 * * MON")),
            "The intermediate catch event 'x' has the timer '0 9 * * MON', which never matches, or is no supported "
            "cron expression (second minute hour day month weekday).",
        ),
        (
            throw("x", element("compensateEventDefinition", "c", waitForCompletion=False)),
            "The intermediate throw event 'x' does not wait for what it compensates, which is not supported yet.",
        ),
    ],
)
def test_unsupported_features_are_refused(part, problem):
    assert problem in problems(process(start(), part, task("next")))


def test_flows_to_unsupported_elements_are_not_reported():
    inside = definition(start("begin"), task("think"), boundary("late", "think", timer("PT1S"))).xml
    model = process(start(), element("transaction", "both", content=inside), end(), [boundary("off", "both", error())])
    assert problems(model) == ["The transaction 'both' is not supported yet."]


@pytest.mark.parametrize(
    ("part", "problem"),
    [
        (service_task("x", retries="many"), "The service task 'x' has 'many' retries, which is not a whole number."),
        (script_task("x", "", "sum"), "The script task 'x' needs an expression and a result variable for its script."),
        (
            task("x", inputs={"a..b": "=1"}),
            "The task 'x' has an input mapping to 'a..b', which is not a variable name.",
        ),
        (task("x", loop=loop("")), "The task 'x' repeats, but has no input collection."),
        (task("x", loop=loop("=a", results="b")), "The task 'x' has an output collection, but no output element."),
        (
            receive_task("x", message("paid")),
            "The receive task 'x' needs a correlation key for the message 'paid'.",
        ),
        (element("receiveTask", "x"), "The receive task 'x' has no message."),
        (
            element("receiveTask", "x", messageRef="lost"),
            "The receive task 'x' refers to 'lost', which does not exist.",
        ),
        (catch("x", None), "The intermediate catch event 'x' does not specify which event it waits for."),
        (catch("x", error("E")), "The intermediate catch event 'x' cannot have an error event."),
        (catch("x", compensation()), "The intermediate catch event 'x' cannot have a compensation event."),
        (catch("x", signal("")), "The intermediate catch event 'x' has a signal without a name."),
        (catch("x", timer()), "The intermediate catch event 'x' has a timer without a time."),
        (
            catch("x", timer("soon")),
            "The intermediate catch event 'x' has the timer 'soon', which is not a duration: write one such as PT5M.",
        ),
        (
            catch("x", timer(date="2030")),
            "The intermediate catch event 'x' has the timer '2030', which is not a date: "
            "write one such as 2030-01-31T09:00:00Z.",
        ),
        (
            catch("x", timer(cycle="R3/PT1H")),
            "The intermediate catch event 'x' has a time cycle, but can happen only once: use a duration or a date.",
        ),
        (throw("x", message("paid")), "The intermediate throw event 'x' has no job type."),
        (throw("x", escalation()), "The intermediate throw event 'x' has no escalation."),
        (throw("x", terminate()), "The intermediate throw event 'x' cannot have a terminate event."),
        (
            throw("x", compensation("lost")),
            "The intermediate throw event 'x' compensates 'lost', which does not exist in this process.",
        ),
        (
            throw("x", link("A")),
            "The intermediate throw event 'x' goes to the link 'A', which no event in the same scope catches.",
        ),
        (
            subprocess("x", start("a", timer("PT1S"))),
            "The start event 'a' cannot wait for an event: a subprocess starts when a token arrives.",
        ),
        (
            exclusive("x", default="lost"),
            "The exclusive gateway 'x' has the default flow 'lost', which does not start there.",
        ),
        (
            event_gateway("x"),
            "The event based gateway 'x' leads to the task 'next'; only catch events and receive tasks can follow.",
        ),
        (
            element("task", "a b"),
            "The task 'a b' has an id with characters other than letters, digits, '_', '-' and '.'.",
        ),
        (element("task", "start"), "The task 'start' shares its id with 1 other."),
        (element("task", None), "The task in line 1, which has no id, needs one."),
    ],
)
def test_invalid_elements_are_refused(part, problem):
    assert problem in problems(process(start(), part, task("next")))


@pytest.mark.parametrize(
    ("path", "problem"),
    [
        (
            [boundary("x", "pay", error("E"), interrupting=False)],
            "The boundary event 'x' must interrupt: an activity cannot continue after an error.",
        ),
        ([boundary("x", "start", error("E"))], "The boundary event 'x' cannot be attached to the start event 'start'."),
        (
            [boundary("x", "lost", error("E"))],
            "The boundary event 'x' is attached to 'lost', which does not exist in this process.",
        ),
        (
            [boundary("x", "inner", error("E"))],
            "The boundary event 'x' is attached to 'inner', which is in another subprocess.",
        ),
        (
            [boundary("x", "pay", compensation())],
            "The boundary event 'x' needs an association that leads to a compensation handler.",
        ),
        (
            [boundary("x", "pay", compensation(), undo="inner")],
            "The boundary event 'x' leads to 'inner', which is not marked as a compensation handler.",
        ),
        (
            ["pay", flow("x"), "inner"],
            "The sequence flow 'x' crosses the boundary of a subprocess, from 'pay' to 'inner'.",
        ),
        (["end", flow("x"), "pay"], "The sequence flow 'x' cannot start at the end event 'end'."),
        (["pay", flow("x"), "start"], "The sequence flow 'x' cannot end at the start event 'start'."),
        (
            ["pay", flow("x"), "lost"],
            "The sequence flow 'x' ends at 'lost', which does not exist in this process.",
        ),
        ([start("x")], "The start event 'x' is a second start event of 'process', after 'start'."),
        (
            [event_subprocess("x", start("a"))],
            "The start event 'a' does not specify which event starts its event subprocess.",
        ),
        (
            [event_subprocess("x", start("a", signal("s")), loop=loop("=b"))],
            "The subprocess 'x' cannot repeat, since an event starts it.",
        ),
        (
            [exclusive("x", default="x-to-pay"), "pay", ["x", "end"]],
            "The exclusive gateway 'x' has a flow to 'end' that has no condition and is not the default flow.",
        ),
    ],
)
def test_invalid_connections_are_refused(path, problem):
    paths = [[item for item in path if not isinstance(item, list)], *(item for item in path if isinstance(item, list))]
    work = subprocess("work", start("begin"), task("inner"))
    assert problems(process(start(), service_task("pay"), work, end(), *paths)) == [problem]


@pytest.mark.parametrize("cycle", ["R0/PT1H", "R/PT0S", "R/2030-01-01T00:00:00Z", "R3/soon/PT1H", "PT1H", "R/"])
def test_a_cycle_must_be_able_to_repeat(cycle):
    expected = f"The start event 'start' has the timer {cycle!r}, which is not a cycle: write one such as R3/PT10M."
    assert problems(process(start("start", timer(cycle=cycle)))) == [expected]


@pytest.mark.parametrize("cycle", ["R/PT1H", "R3/P1M", "R12/2030-01-01T00:00:00Z/P1D", "=interval"])
def test_a_cycle_may_have_a_count_and_a_start_date(cycle):
    (found,) = read_resource(process(start("start", timer(cycle=cycle))))
    assert found.start_events[0].event.timer.text == cycle


def test_a_flow_with_a_wrong_condition_is_named_by_its_target():
    (found,) = problems(process(start(), exclusive("x"), when("=amount >"), end("rejected")))
    assert "has a condition for going to 'rejected' that cannot be read" in found


def test_a_syntax_error_is_reported_with_its_position():
    (found,) = problems(process(start(), user_task("x", assignment={"assignee": "=owner of("}), end()))
    assert found.startswith("The user task 'x' has a value for assignee that cannot be read: 'owner of(', character ")


@pytest.mark.parametrize(
    ("namespace", "product"),
    [
        ("http://camunda.org/schema/1.0/bpmn", "Camunda 7"),
        ("http://activiti.org/bpmn", "Activiti"),
        ("http://flowable.org/bpmn", "Flowable"),
    ],
)
def test_a_file_for_another_product_is_reported_first(namespace, product):
    model = process(start(), element("serviceTask", "pay"), end())
    other = f'<definitions xmlns:other="{namespace}" '.encode()
    if product == "Camunda 7":
        # Only a file that claims to be for Camunda 8 is not read as Camunda 7.
        other += b'xmlns:m="http://camunda.org/schema/modeler/1.0" m:executionPlatform="Camunda Cloud" '
    assert problems(
        model.replace(b'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"', b"").replace(b"<definitions ", other)
    ) == [
        f"The file was made for {product}, whose settings are not read: change it to Camunda 8 in a modeller.",
        "The service task 'pay' has no job type.",
    ]
    assert read_resource(process(start(), end()).replace(b"<definitions ", other))


def test_empty_extensions_are_accepted():
    empty = extension(tag("zeebe:executionListeners") + tag("zeebe:properties"))
    (found,) = read_resource(process(start(), element("task", "think", content=empty, startQuantity=1), end()))
    assert [item.target.id for item in found.by_id["think"].outgoing] == ["end"]
