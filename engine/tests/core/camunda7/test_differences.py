"""A deployment names each element that may run differently than in Camunda 7."""

import re

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.bpmn.camunda7.difference_table import Difference, Events, Unwarned, Warned
from tests.core.camunda7.build import (
    Camunda7,
    chain,
    compensate,
    decisions,
    external,
    line,
    listener,
    literal,
    node,
    parameters,
    repeat,
    subprocess,
    table,
    tag,
    undo_with,
)
from tests.core.camunda7.differences import CONDITION, ERROR, EXAMPLES, UNDO, handle, script, timer, trip, with_input

ONE_ERROR = tag("errorEventDefinition", errorRef="error")
ROWS = [row for section in Difference.__subclasses__() for row in section]


@pytest.mark.parametrize("row", [it for it in ROWS if isinstance(it.value, Warned)], ids=str)
def test_a_difference_that_a_model_reveals_gets_its_warning_at_the_element(row):
    template = re.sub(r"\\{\w+\\}", ".+", re.escape(row.value.warning))
    assert EXAMPLES[row]
    for file in EXAMPLES[row]:
        (warning,) = [it for it in Camunda7(file).deployed[0].warnings if it.code == row.value.code]

        assert warning.element_id == "it"
        assert re.fullmatch(rf"The [\w -]+ 'it' {template}\.", warning.message)


def test_a_difference_without_a_warning_says_why():
    unwarned = [it for it in ROWS if not isinstance(it.value, Warned)]

    assert [it for it in unwarned if not (isinstance(it.value, Unwarned) and it.value.reason)] == []
    assert EXAMPLES.keys().isdisjoint(unwarned)


COPYING = 'execution.setVariable("b", a)'
ALIKE = {
    "a script's copy": line(node("scriptTask", "it", tag("script", COPYING), scriptFormat="javascript")),
    "a script's own list": script("var all = []; all.push(order.id == 1); execution.setVariable('all', all)"),
    "an error's own code": line(external("a"), beside=node("boundaryEvent", "b", ONE_ERROR, attachedToRef="a")),
    "the id of the instance": with_input("${execution.processInstanceId} ${order.id == order.executionId}"),
    "a task's own variable": line(
        node("userTask", "it", listener("create", "task.setVariableLocal('a', 1)", "task"), repeat(False))
    ),
    "a list of texts": with_input(tag("c:list", tag("c:value", "a"), tag("c:value", "No. ${number}"))),
    "a local input": line(
        node(
            "callActivity",
            "it",
            parameters({"a": "1"}),
            tag("c:in", sourceExpression="${a}", target="b", local="true"),
            calledElement="process",
        )
    ),
    "a cycle without a last date": timer("R/2030-01-01T00:00:00Z/PT1H"),
    "a date in numbers": with_input("${dateTime().toString(&quot;yyyy-MM-dd 'END'&quot;).length()}"),
    "a part of a text": with_input("${name.split(',')[0]}"),
    "a loop that writes contexts": decisions(literal("it", "all", "for id in ids return {id: id}")),
    "a search in parentheses": decisions(literal("it", "valid", "(a in all) and b in (1, 2) and c in [1..3] and d")),
    "independent lists of a loop": decisions(literal("it", "all", "for a in all, b in 1..3 return a + b")),
    "ranges as tests and arguments": decisions(
        table("it", "a", {"b": "integer"}, [["not([a..3], < b)", "1"], ["during(?, [1..3]) and count(?) > 1", "2"]])
    ),
    "a whole number as a text": decisions(literal("it", "text", "string(count(all))")),
    "a whole power": decisions(literal("it", "area", "side ** 2")),
    "an annotation": decisions(table("it", "a", {"b": "integer"}, [["1", "1"]])).replace(
        b"</rule>", b"<annotationEntry><text>Large orders</text></annotationEntry></rule>"
    ),
    "a function that sorts": decisions(literal("it", "all", "sort(`gross income`, function(a, b) a < b)")),
    "a pattern with escapes": decisions(literal("it", "found", r'matches(name, "\\b\\w+\.\n")')),
    "an output of another type": decisions(table("it", "a", {"b": "integer"}, [["", "1"]])),
    "a typed value that is passed on": with_input("${execution.getVariableTyped('v')}"),
    "the value of a typed value": with_input("It is ${execution.getVariableTyped('v').value}"),
    "a day or FEEL's own text in a column of texts": decisions(
        table("it", "a", {"b": "string"}, [["1", "date(a)"], ["2", 'string(time("10:00:00"))']])
    ),
    "a time that FEEL makes in a column of dates": decisions(
        table("it", "date and time(a)", {"b": "integer"}, [["", "1"]], source_type="date")
    ),
    "a comparison of times": decisions(literal("it", "late", 'date("2030-01-01") < today()')),
}


@pytest.mark.parametrize("case", ALIKE)
def test_a_similar_model_that_runs_alike_gets_none(case):
    warnings = Camunda7(ALIKE[case]).deployed[0].warnings

    assert [it for it in warnings if it.code == "RUNS_DIFFERENTLY"] == []


@pytest.mark.parametrize("file", EXAMPLES[Events.TIME_ZONE], ids=lambda _: "")
def test_a_chosen_zone_ends_each_warning_about_it(file):
    scenario = Camunda7(line(external("a")))
    scenario.do(scenario.engine.set_time_zone, "UTC")

    assert [it for it in scenario.deploy(file)[0].warnings if it.code == "NO_TIME_ZONE"] == []


@pytest.mark.parametrize(
    "file",
    [
        timer("${pause}").replace(b"timeCycle", b"timeDuration"),
        with_input("${now()}"),
        decisions(literal("it", "late", 'date(due) < date("2030-01-01")')),
    ],
    ids=["a computed duration", "an instant", "days"],
)
def test_what_is_the_same_in_each_zone_gets_no_warning_about_it(file):
    assert [it for it in Camunda7(file).deployed[0].warnings if it.code == "NO_TIME_ZONE"] == []


def test_a_loop_that_is_too_deep_to_check_is_refused():
    file = decisions(literal("it", "all", f"for a in all, b in {'+'.join('x' * 1500)} return 1"))

    with pytest.raises(CommandRejected, match="too many nested parts"):
        Camunda7(file)


def test_other_warnings_do_not_crowd_out_a_difference():
    delegates = [node("serviceTask", f"step{n}", c_class="a.Step") for n in range(120)]

    warnings = Camunda7(line(*delegates, external("it", repeat(True)))).deployed[0].warnings

    assert (len(warnings), warnings[0].element_id, warnings[-1].code) == (101, "it", "MORE_WARNINGS")


@pytest.mark.parametrize(("number", "count"), [("2", 0), ("${wanted}", 1)])
def test_a_form_gets_a_warning_if_its_version_is_computed(number, count):
    file = line(node("userTask", "it", c_formRef="check", c_formRefBinding="version", c_formRefVersion=number))

    warnings = Camunda7(file).deployed[0].warnings

    assert sum("computes its form once" in it.message for it in warnings) == count


def test_an_ordinary_compensation_gets_none():
    beside = undo_with("a", external("b")) + handle(ERROR, "failed", "true")
    file = line(trip(), external("a", repeat(False)), compensate(), beside=beside)

    assert Camunda7(file).deployed[0].warnings == []


def undo_after_error(*elements, beside=""):
    path = chain(node("startEvent", "failed", ERROR), *elements, compensate())
    return node("subProcess", "handler", path, beside, triggeredByEvent="true")


BOOK = external("book")
UNDO_BOOK = undo_with("book", UNDO)
MAY_HANG = {
    "worker": line(BOOK, compensate(), beside=UNDO_BOOK),
    "delegate": line(BOOK, compensate(), beside=undo_with("book", node("serviceTask", "undo", c_class="a.Undo"))),
    "named loop": line(external("book", repeat(True)), compensate("book"), beside=UNDO_BOOK),
    "in a named subprocess": line(trip(), compensate("it")),
    "one code is caught": line(BOOK, compensate(), beside=UNDO_BOOK + handle(ONE_ERROR, "failed", "true")),
    "in the catching event subprocess": line(beside=undo_after_error(BOOK, beside=UNDO_BOOK)),
    "around an event subprocess": line(BOOK, beside=UNDO_BOOK + undo_after_error().replace(ERROR, ONE_ERROR)),
}
CANNOT_HANG = {
    "user task": line(trip(handler=node("userTask", "undo")), compensate()),
    "expression": line(trip(handler=node("serviceTask", "undo", c_expression="${1}")), compensate()),
    "subprocess": line(trip(handler=subprocess("undo", external("refund"))), compensate()),
    "call": line(trip(handler=node("callActivity", "undo", calledElement="p")), compensate()),
    "another name": line(
        BOOK, external("a"), compensate("a"), beside=UNDO_BOOK + undo_with("a", node("userTask", "b"))
    ),
    "another scope": line(BOOK, subprocess("inner", compensate()), beside=UNDO_BOOK),
    "only the own handler": line(trip(), compensate("it"), beside=undo_with("it", node("userTask", "b"))),
    "caught around": line(BOOK, beside=UNDO_BOOK + undo_after_error()),
    "caught at the boundary": line(
        subprocess("it", BOOK, compensate(), beside=UNDO_BOOK),
        beside=node("boundaryEvent", "failed", ERROR, attachedToRef="it"),
    ),
}


@pytest.mark.parametrize("case", MAY_HANG | CANNOT_HANG)
def test_a_compensation_event_gets_a_warning_only_if_a_worker_can_make_camunda_7_hang(case):
    warnings = Camunda7((MAY_HANG | CANNOT_HANG)[case]).deployed[0].warnings

    found = [it[:2] for it in warnings if "such as 'undo' throws a BPMN error that nothing catches" in it.message]
    assert found == [("compensate", "RUNS_DIFFERENTLY")] * (case in MAY_HANG)


@pytest.mark.parametrize(
    "definition",
    [
        CONDITION,
        tag("messageEventDefinition", messageRef="message"),
        tag("signalEventDefinition", signalRef="signal"),
        tag("timerEventDefinition", tag("timeDuration", "P1D")),
    ],
    ids=["condition", "message", "signal", "timer"],
)
@pytest.mark.parametrize(("settings", "expected"), [([], ["it"]), ([repeat(False)], [])], ids=["single", "loop"])
def test_a_boundary_event_gets_a_warning_only_where_camunda_7_drops_it(definition, settings, expected):
    file = line(
        subprocess("it", settings=settings, beside=handle(CONDITION, "on", "true")),
        beside=node("boundaryEvent", "late", definition, attachedToRef="it"),
    )

    warnings = Camunda7(file).deployed[0].warnings

    assert [it.element_id for it in warnings if "still waits for 'late'" in it.message] == expected
