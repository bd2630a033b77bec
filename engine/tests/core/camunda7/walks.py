"""Models with what their workers do. `walks.json` has the variables that Camunda 7.24.0 gave each of these workers.

A walk lists topics, each with the worker's variables. A topic that ends in "!" throws the error E1.
"""

from typing import NamedTuple

from tests.core.camunda7.build import chain, decisions, external, flow, line, listener, node, parameters, table, tag


class Walk(NamedTuple):
    files: list[bytes]
    variables: dict
    steps: list[tuple[str, dict]]


def note(event, text):
    return listener(event, f"execution.setVariable('log', log.concat('{text} '))")


def loop(*content, **attributes):
    return tag("multiInstanceLoopCharacteristics", *content, **attributes)


def decide(name, decision, shape):
    return node("businessRuleTask", name, c_decisionRef=decision, c_mapDecisionResult=shape, c_resultVariable=name)


def catch_error(activity):
    definition = tag("errorEventDefinition", c_errorCodeVariable="code", c_errorMessageVariable="text")
    return chain(node("boundaryEvent", "caught", definition, attachedToRef=activity), LAST)


def call(*mappings):
    return node("callActivity", "call", *mappings, calledElement="called")


def inside(*elements):
    return chain(node("startEvent", "inner"), *elements)


LAST = external("last")
END = ("last", {})
TYPED = {"n": (5, "Long"), "s": (2, "Short"), "at": ("2027-01-31T10:00:00.000Z", "Date"), "doc": ({"a": [1]}, "Json")}
ERROR_END = node("endEvent", "fail", tag("errorEventDefinition", errorRef="error"))
KEY = "${execution.processBusinessKey}"
NOTE_PLACE = "execution.setVariable('log', log.concat(execution.currentActivityId).concat(' '))"
INPUTS = {
    "x": "${x + 1}",
    "y": "${x}",
    "text": "No. ${n}",
    "digits": "12",
    "nothing": "",
    "copy": "${at}",
    "list": tag("c:list", tag("c:value", "a"), tag("c:value", "b${x}")),
    "map": tag("c:map", tag("c:entry", "v", key="k")),
}
RULES = decisions(
    table("one", "x", {"rate": "double"}, [("< 5", "2"), ("cellInput >= 5", "3")]),
    table("two", "x", {"a": "long", "b": "string"}, [("-", "1", '"b"'), ("7", "2", "")], hitPolicy="COLLECT"),
    table("all", "x", {"a": "string"}, [("-", "1"), ("7", "2")], hitPolicy="RULE ORDER"),
    table("sum", "x", {"a": "integer"}, [("-", "1"), ("7", "2")], hitPolicy="COLLECT", aggregation="SUM"),
    table("none", "x", {"a": "long"}, [("0", "1")]),
    table("plain", "x", {"a": "number"}, [("-", "1")]),
    table("after", "rate", {"a": "long"}, [("3", "9")], requires="one"),
    table("when", "at", {"a": "boolean"}, [('> date and time("2027-01-01T00:00:00")', "true")], source_type="date"),
)

WALKS = {
    "parameters": Walk(
        [line(external("a", parameters(INPUTS, {"out": "${x}", "again": "${out}"})), LAST)],
        {"x": 1, **TYPED},
        [("a", {"x": (7, "Short"), "result": 1.5, "n": 6}), END],
    ),
    "order of listeners": Walk(
        [
            line(
                node("exclusiveGateway", "gate", note("start", "gate")),
                external(
                    "a", note("start", "start"), note("end", "end"), parameters({"in": "${log}"}, {"out": "${log}"})
                ),
                beside=flow("a", "last", note("take", "take"), condition="${!log.contains('end')}") + LAST,
            )
        ],
        {"log": ""},
        [("a", {}), END],
    ),
    "local variables": Walk(
        [
            line(
                node("task", "plain", listener("start", "execution.setVariableLocal('shared', 1)")),
                external("a", listener("start", "execution.setVariableLocal('own', execution.currentActivityId)")),
                node("subProcess", "sub", parameters({"x": "${2}"}), inside(external("b"), external("c"))),
                node("serviceTask", "sum", c_expression="${x + y}", c_resultVariable="sum"),
                LAST,
            )
        ],
        {"x": 1},
        [("a", {}), ("b", {"x": 3, "y": 4}), ("c", {}), END],
    ),
    "flow without a condition": Walk(
        [line(node("exclusiveGateway", "gate"), LAST, beside=flow("gate", "b", condition="${true}") + external("b"))],
        {},
        [END],
    ),
    "call with mappings": Walk(
        [
            line(
                call(
                    tag("c:in", source="n", target="m"),
                    tag("c:in", source="missing", target="gap"),
                    tag("c:in", sourceExpression="${s}", target="t"),
                    tag("c:in", businessKey="child"),
                    tag("c:out", source="r", target="back"),
                ),
                LAST,
            ),
            line(external("a", parameters({"key": KEY})), process_id="called"),
        ],
        TYPED,
        [("a", {"r": (1, "Long"), "other": 2}), END],
    ),
    "call with all variables": Walk(
        [
            line(call(tag("c:in", variables="all"), tag("c:out", variables="all")), LAST),
            line(external("a", parameters({"key": KEY})), process_id="called"),
        ],
        TYPED,
        [("a", {"n": 1}), END],
    ),
    "call with local variables": Walk(
        [
            line(
                call(
                    parameters({"own": "1"}, {"kept": "${r}"}),
                    tag("c:in", variables="all", local="true"),
                    tag("c:out", variables="all", local="true"),
                ),
                LAST,
            ),
            line(external("a"), process_id="called"),
        ],
        {"x": 1},
        [("a", {"r": 2}), END],
    ),
    "error of a worker": Walk(
        [line(external("a", note("end", "end"), parameters({"x": "1"}, {"out": "${x}"})), beside=catch_error("a"))],
        {"log": ""},
        [("a!", {"x": 2, "why": (3, "Long")}), END],
    ),
    "error out of a call": Walk(
        [
            line(call(tag("c:out", source="r", target="back")), beside=catch_error("call")),
            line(external("a"), ERROR_END, process_id="called"),
        ],
        {},
        [("a", {"r": 1}), END],
    ),
    "worker's error out of a call": Walk(
        [
            line(call(tag("c:out", source="r", target="back")), beside=catch_error("call")),
            line(external("a"), process_id="called"),
        ],
        {},
        [("a!", {"r": 1, "other": 2}), END],
    ),
    "uncaught errors": Walk(
        [
            line(node("subProcess", "sub", inside(external("a"), external("skipped"))), call(), LAST),
            line(ERROR_END, process_id="called"),
        ],
        {},
        [("a!", {"why": 1}), END],
    ),
    "escalation": Walk(
        [
            line(
                node(
                    "subProcess",
                    "sub",
                    inside(node("endEvent", "late", tag("escalationEventDefinition", escalationRef="escalation"))),
                ),
                beside=chain(
                    node(
                        "boundaryEvent",
                        "caught",
                        tag("escalationEventDefinition", c_escalationCodeVariable="code"),
                        attachedToRef="sub",
                    ),
                    LAST,
                ),
            )
        ],
        {},
        [END],
    ),
    "sequential collection": Walk(
        [
            line(
                external(
                    "a",
                    parameters({"copy": "${item}"}),
                    loop(isSequential="true", c_collection="items", c_elementVariable="item"),
                ),
                LAST,
            )
        ],
        {"items": ["x", "y"]},
        [("a", {"item": "changed", "r": 1}), ("a", {}), END],
    ),
    "parallel cardinality": Walk(
        [
            line(
                external(
                    "a",
                    loop(tag("loopCardinality", "${n}"), tag("completionCondition", "${nrOfCompletedInstances == 2}")),
                ),
                LAST,
            )
        ],
        {"n": 3},
        [("a", {}), ("a", {}), END],
    ),
    "elements of JSON": Walk(
        [
            line(
                external("a", loop(c_collection="${doc.elements()}", c_elementVariable="item")),
                external("b", loop(tag("loopCardinality", "0"))),
                LAST,
            )
        ],
        {"doc": ([{"a": 1}], "Json")},
        [("a", {}), END],
    ),
    "conditional event": Walk(
        [
            line(
                node("parallelGateway", "fork"),
                node(
                    "intermediateCatchEvent",
                    "ready",
                    tag("conditionalEventDefinition", tag("condition", "${x == '2'}")),
                ),
                LAST,
                beside=flow("fork", "a") + external("a"),
            )
        ],
        {},
        [("a", {"x": 2}), END],
    ),
    "signal": Walk(
        [
            line(
                node("parallelGateway", "fork"),
                node("intermediateCatchEvent", "wait", tag("signalEventDefinition", signalRef="signal")),
                LAST,
                beside=flow("fork", "a")
                + chain(
                    external("a"),
                    node(
                        "intermediateThrowEvent",
                        "throw",
                        parameters({"own": "1"}),
                        node(
                            "signalEventDefinition",
                            "definition",
                            tag("c:in", source="n", target="m"),
                            signalRef="signal",
                        ),
                    ),
                ),
            )
        ],
        {"n": (1, "Long")},
        [("a", {}), END],
    ),
    "default flow of a task": Walk(
        [
            line(
                node("task", "t", default="t-d"),
                node("task", "u", note("start", "plain")),
                node("inclusiveGateway", "join"),
                LAST,
                beside=flow("t", "d")
                + node("task", "d", listener("start", "execution.setVariable('isDefault', true)"))
                + flow("d", "join")
                + flow("t", "join", condition="${false}"),
            )
        ],
        {"log": ""},
        [END],
    ),
    "event subprocess": Walk(
        [
            line(
                node(
                    "subProcess",
                    "sub",
                    note("end", "sub"),
                    parameters({"x": "1"}),
                    inside(external("a", note("end", "a"))),
                ),
                beside=node(
                    "subProcess",
                    "handler",
                    note("start", "handler"),
                    chain(
                        node(
                            "startEvent",
                            "caught",
                            note("end", "caught"),
                            tag("errorEventDefinition", c_errorCodeVariable="code"),
                        ),
                        LAST,
                    ),
                    triggeredByEvent="true",
                ),
            )
        ],
        {"log": ""},
        [("a!", {"x": 2}), END],
    ),
    "listeners of a loop": Walk(
        [
            line(
                node(
                    "subProcess",
                    "sub",
                    note("start", "start"),
                    note("end", "end"),
                    loop(tag("loopCardinality", "2"), isSequential="true"),
                    inside(
                        external("a"),
                        node("task", "t", listener("end", "execution.setVariableLocal('own', loopCounter)")),
                    ),
                ),
                LAST,
            )
        ],
        {"log": ""},
        [("a", {}), ("a", {}), END],
    ),
    "thrown messages": Walk(
        [
            line(
                node("intermediateThrowEvent", "plain", tag("messageEventDefinition", messageRef="message")),
                node(
                    "intermediateThrowEvent",
                    "send",
                    parameters({"x": "1"}),
                    tag("messageEventDefinition", c_type="external", c_topic="${topic}"),
                ),
                node("scriptTask", "script", tag("script", "${7 / 2}"), scriptFormat="juel", c_resultVariable="half"),
                LAST,
            )
        ],
        {"topic": "a"},
        [("a", {}), END],
    ),
    "terminate end event": Walk(
        [
            line(
                node(
                    "subProcess",
                    "sub",
                    inside(
                        node("parallelGateway", "fork"),
                        external("a"),
                        node("endEvent", "stop", tag("terminateEventDefinition")),
                    ),
                    flow("fork", "u"),
                    node(
                        "userTask",
                        "u",
                        note("end", "u"),
                        listener("create", "task.setVariable('rank', task.priority)", "task"),
                        parameters({}, {"out": "1"}),
                    ),
                ),
                LAST,
            )
        ],
        {"log": ""},
        [("a", {}), END],
    ),
    "compensation": Walk(
        [
            line(
                external("a", parameters({"x": "1"})),
                node("intermediateThrowEvent", "undo", tag("compensateEventDefinition")),
                LAST,
                beside=node("boundaryEvent", "b", tag("compensateEventDefinition"), attachedToRef="a")
                + external("h", parameters({"y": "${r}"}), isForCompensation="true")
                + tag("association", id="link", sourceRef="b", targetRef="h", associationDirection="One"),
            )
        ],
        {},
        [("a", {"r": (1, "Long")}), ("h", {"z": 1}), END],
    ),
    "listeners of a join": Walk(
        [
            line(
                node("parallelGateway", "fork"),
                node("parallelGateway", "join", listener("start", NOTE_PLACE), note("end", "end")),
                LAST,
                beside=flow("fork", "a") + external("a") + flow("a", "join", listener("take", NOTE_PLACE)),
            )
        ],
        {"log": ""},
        [("a", {}), END],
    ),
    "uncaught error of an item": Walk(
        [
            line(
                external(
                    "a", loop(tag("loopCardinality", "2"), tag("completionCondition", "${nrOfCompletedInstances == 1}"))
                ),
                LAST,
            )
        ],
        {},
        [("a!", {}), END],
    ),
    "decisions": Walk(
        [
            RULES,
            line(
                *(
                    decide(f"{name}Entry", name, "singleEntry")
                    for name in ("one", "sum", "none", "plain", "after", "when")
                ),
                decide("row", "after", "singleResult"),
                decide("rows", "two", "resultList"),
                decide("noRows", "none", "resultList"),
                decide("entries", "all", "collectEntries"),
                LAST,
            ),
        ],
        {"x": "7", "at": TYPED["at"]},
        [END],
    ),
}
