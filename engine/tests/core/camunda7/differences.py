"""Models for each row of the differences that has a warning. Each gets that warning at the element `it`."""

import re

from flowplane_engine.languages.bpmn.camunda7.difference_table import (
    Compensation,
    Decisions,
    Events,
    Execution,
    Expressions,
    ParallelPaths,
    Scripts,
    Variables,
)
from tests.core.camunda7.build import (
    chain,
    compensate,
    decisions,
    external,
    flow,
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

CONDITION = tag("conditionalEventDefinition", tag("condition", "${late}"))
ERROR = tag("errorEventDefinition")
UNDO = external("undo")
SET_LOCAL = listener("start", "execution.setVariableLocal('v', '1')")


def trip(*settings, handler=UNDO):
    return subprocess("it", external("book"), beside=undo_with("book", handler), settings=settings)


def handle(definition, event_id, interrupts):
    start = node("startEvent", event_id, definition, isInterrupting=interrupts)
    return node("subProcess", "handler", start, triggeredByEvent="true")


def script(text):
    return line(node("scriptTask", "it", tag("script", text), scriptFormat="javascript"))


def with_input(value):
    return line(external("it", parameters({"value": value})))


def timer(cycle):
    definition = tag("timerEventDefinition", tag("timeCycle", cycle))
    return line(external("a"), beside=node("boundaryEvent", "it", definition, attachedToRef="a"))


def _find_id(element):
    return re.search(' id="(.*?)"', element)[1]


def fork(*paths, fork_id="fork", kind="parallelGateway", join="", beside=""):
    """Return a process that begins with a fork. Each path is a list of elements, and may end at `join`."""
    parts = [join, beside]
    for path in paths:
        parts += [chain(*path), flow(fork_id, _find_id(path[0]))]
        if join:
            parts.append(flow(_find_id(path[-1]), _find_id(join)))
    return line(node(kind, fork_id), beside="".join(parts))


def user(task_id, *content, **attributes):
    return node("userTask", task_id, *content, **attributes)


def assign(task_id, name, value):
    return node("serviceTask", task_id, c_expression=value, c_resultVariable=name)


EXAMPLES = {
    Execution.JAVA_EXCEPTION: [
        line(
            external("a"),
            beside=node("boundaryEvent", "it", tag("errorEventDefinition", errorRef="error"), attachedToRef="a"),
        ).replace(b"E1", b"java.io.IOException")
    ],
    Execution.KEPT_BOUNDARY_EVENT: [
        line(
            subprocess("it", beside=handle(ERROR, "failed", "true")),
            beside=node("boundaryEvent", "late", CONDITION, attachedToRef="it"),
        )
    ],
    Execution.END_AT_START: [
        line(subprocess("it", settings=[listener("end", "1")], beside=handle(CONDITION, "on", "true")))
    ],
    Execution.VERSION_NUMBER: [
        line(
            node("callActivity", "it", calledElement="p", c_calledElementBinding="version", c_calledElementVersion="2")
        )
    ],
    Execution.COMPUTED_FORM: [line(user("it", c_formKey="app:${page}"))],
    ParallelPaths.ORDER: [
        fork(
            [node("task", "first"), assign("one", "v", "1"), user("a")],
            [assign("two", "v", "2"), user("b")],
            fork_id="it",
        )
    ],
    ParallelPaths.LOCAL_VARIABLES: [fork([node("task", "it", SET_LOCAL), user("a")], [user("b")])],
    ParallelPaths.COUNTED_TOKENS: [
        fork(
            [user("a"), node("exclusiveGateway", "merge"), node("parallelGateway", "it"), user("after")],
            [user("b")],
            [user("c")],
            beside=flow("b", "merge") + flow("c", "it"),
        )
    ],
    ParallelPaths.ENDED_PATH: [
        fork(
            [user("a")],
            [user("b"), node("exclusiveGateway", "choice", default="choice-it")],
            kind="inclusiveGateway",
            join=node("inclusiveGateway", "it"),
            beside=user("after")
            + flow("it", "after")
            + node("endEvent", "away")
            + flow("choice", "away", condition="${true}"),
        )
    ],
    Variables.EXECUTION_ID: [
        with_input("${execution.id}"),
        with_input("${execution.getId()}"),
        line(user("it", listener("create", "task.executionId", "task"))),
        line(user("it", listener("create", "task.execution.id", "task"))),
    ],
    Variables.ITEM_VARIABLES: [
        line(
            user(
                "it",
                SET_LOCAL,
                tag("multiInstanceLoopCharacteristics", tag("loopCardinality", "2"), isSequential="true"),
            )
        )
    ],
    Variables.COLLECTION_READ_ONCE: [line(external("it", repeat(True)))],
    Variables.LOCAL_INPUT: [
        line(
            node(
                "callActivity", "it", tag("c:in", sourceExpression="${a}", target="b", local="true"), calledElement="p"
            )
        )
    ],
    Events.REPEATED_CONDITION: [
        line(external("a"), beside=node("boundaryEvent", "it", CONDITION, attachedToRef="a", cancelActivity="false")),
        line(beside=handle(CONDITION, "it", "false")),
        line(node("intermediateCatchEvent", "it", CONDITION.replace("late", "now().after(due)"))),
    ],
    Events.PASSED_CYCLE: [timer("R3/2030-01-01T00:00:00Z/PT1H"), timer("R/PT1H/2030-01-01T00:00:00Z")],
    Scripts.CHANGE_IN_PLACE: [
        script("line.setQuantity(Math.max(0, count))"),
        script("order.getLines().clear()"),
        script("var first = lines[0]; first.count += 1"),
        script("execution.getVariable('order').put('a', 1)"),
    ],
    Scripts.REMOVED_VARIABLE: [script("execution.removeVariable(name)")],
    Events.TIME_ZONE: [
        timer("0 0 6 * * ?"),
        timer("${delayUntil}").replace(b"timeCycle", b"timeDate"),
        line(user("it", c_dueDate="2030-01-01T08:00:00")),
        line(user("it", c_dueDate="${due}")),
        line(user("it", repeat(False), c_followUpDate="${dateTime().plusDays(1).toDate()}")),
        with_input("Opened on ${now()}"),
        line(user("it", tag("c:formData", tag("c:formField", id="day", type="date")))),
        with_input("${dateTime().getHourOfDay()}"),
        line(user("a"), beside=user("b") + flow("a", "b", condition="${dateTime().dayOfWeek == 1}")).replace(
            b'"a-b"', b'"it"'
        ),
        decisions(literal("it", "late", "due < today()")),
        decisions(table("it", "due", {"late": "boolean"}, [["", "true"]], source_type="date")),
        decisions(table("it", "due", {"late": "boolean"}, [['< date and time("2030-01-01T08:00:00")', "true"]])),
    ],
    Events.CRON_FIELDS: [timer("0 0 6 ? * 2")],
    Compensation.UNCAUGHT_ERROR: [
        line(external("book"), compensate(), beside=undo_with("book", UNDO)).replace(b'compensate"', b'it"')
    ],
    Compensation.OWN_ITEM: [line(trip(repeat(False)))],
    Compensation.CAUGHT_ERROR: [line(trip(), beside=node("boundaryEvent", "failed", ERROR, attachedToRef="it"))],
    Compensation.BOTH_HANDLERS: [line(trip(), beside=undo_with("it", subprocess("cancel")))],
    Compensation.DROPPED_SUBPROCESS: [line(trip(listener("end", "1")))],
    Expressions.LANGUAGE: [with_input("${dateTime().toString('d MMMM')}")],
    Expressions.CLASS_OF_RESULT: [
        with_input("${'a,b'.split(',')}"),
        line(assign("it", "due", "${dateTime().plusDays(1)}")),
        line(user("it", listener("end", "execution.setVariable('items', S('[]').elements())"))),
    ],
    Expressions.UNDECLARED_CLASSES: [
        with_input("${order.overdue ? 1 : 2}"),
        with_input("${empty orders.get(0)[name]}"),
        script("order.overdue"),
        script("const { overdue } = order"),
        decisions(literal("it", "late", "order.overdue")),
        decisions(literal("it", "late", "orders[overdue]")),
        script("order.getDue()"),
        decisions(literal("it", "open", 'orders["open" = state]')),
        decisions(literal("it", "year", "order.year")),
    ],
    Expressions.CHARACTER_NUMBER: [with_input("${'a/b'.lastIndexOf(47)}")],
    Expressions.JAVA_PATTERN: [
        with_input(r"${'a'.matches('\\p{javaLowerCase}')}"),
        decisions(literal("it", "valid", r'matches(name, "\\p{javaLowerCase}")')),
    ],
    Expressions.TYPED_VALUE_AS_TEXT: [
        with_input("It is ${execution.getVariableTyped('v')}"),
        with_input("${execution.getVariableLocalTyped('v').toString()}"),
        with_input("${name.concat(execution.getVariableTyped('v'))}"),
    ],
    Decisions.OFFSET_OF_TEXT: [
        decisions(table("it", "a", {"b": "integer"}, [["", "1"]], source_type="date")),
        decisions(table("it", '"2030-01-01T08:00:00Z"', {"b": "integer"}, [["", "1"]], source_type="date")),
    ],
    Decisions.WRITTEN_CONTEXT: [
        decisions(literal("it", "known", "{id: 7} in items")),
        decisions(literal("it", "known", "list contains(items, {id: 7})")),
    ],
    Decisions.FURTHER_FUNCTION: [
        decisions(literal("it", "text", "to json(amounts)")),
        decisions(literal("it", "sorted", "sort(concatenate([3, 1], amounts))")),
        decisions(literal("it", "whole", "round half up(max(a, b))")),
        decisions(literal("it", "rest", "sublist(list: amounts, start position: 2)")),
    ],
    Decisions.SEARCH_OF_INPUT: [
        decisions(table("it", "tags", {"b": "integer"}, [['"a" in ?', "1"]])),
        decisions(table("it", "tags", {"b": "integer"}, [['not("a" in cellInput)', "1"]])),
    ],
    Decisions.STRING_OF_DOUBLE: [
        decisions(literal("it", "text", f"string({it})"))
        for it in ("amount * 3", "3 * amount", "count(all) * amount", "count", "time")
    ],
    Decisions.LAST_DIGIT: [decisions(literal("it", "value", it)) for it in ("log(a)", "a ** 0.5", "2 ** years")],
    Decisions.ORDER_OF_ENTRIES: [decisions(literal("it", "first", "get entries(limits)[1]"))],
    Decisions.HIDDEN_INPUT: [
        decisions(table("it", "amounts", {"b": "integer"}, [["sum(?) > 100", "1"]])),
        decisions(table("it", "a", {"b": "integer"}, [["not(list contains([? + 1], 2))", "1"]])),
    ],
    Decisions.GROUPING: [
        decisions(literal("it", "valid", 'active and kind in ["a", "b"] and paid')),
        decisions(table("it", "a", {"b": "integer"}, [["? in allowed or urgent", "1"]])),
        decisions(literal("it", "valid", "a + b instance of number")),
    ],
    Decisions.DEPENDENT_LOOP: [decisions(literal("it", "all", "for it in orders, line in it return line"))],
    Decisions.RANGE_AS_VALUE: [
        decisions(literal("it", "limits", "{low: [1..3]}")),
        decisions(table("it", "a", {"b": "integer"}, [["[[1..3], < 0]", "1"]])),
    ],
    Decisions.FUNCTION_AS_VALUE: [decisions(literal("it", "all", "{less: function(a, b) a < b, b: sort(all, less)}"))],
    Decisions.NAME_WITH_SPACES: [decisions(literal("it", "tax", "gross income * 2"))],
    Decisions.ESCAPE: [
        decisions(table("it", "a", {"b": "integer"}, [[r'"M\u00fcller"', "1"]])),
        decisions(literal("it", "found", r'matches(name, "\bword")')),
    ],
}
