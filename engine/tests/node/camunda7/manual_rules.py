"""A small model for each rule that the manual states for Camunda 8, to ask Camunda 7 about it."""

from tests.core.camunda7.build import (
    chain,
    compensate,
    external,
    flow,
    line,
    listener,
    node,
    parameters,
    repeat,
    tag,
    undo_with,
)
from tests.node.camunda7.client import values
from tests.node.camunda7.walking import running_instance

ERROR = tag("errorEventDefinition", errorRef="error")
ANY_ERROR = tag("errorEventDefinition")
SIGNAL = tag("signalEventDefinition", signalRef="signal")
MESSAGE = tag("messageEventDefinition", messageRef="message")
A = external("a")
B = external("b")


def when(text, **attributes):
    return tag("conditionalEventDefinition", tag("condition", f"${{{text}}}"), **attributes)


def on(definition, name="x", interrupts="true"):
    """Return a boundary event of the activity `a`, and a task after it."""
    event = node("boundaryEvent", f"{name}Event", definition, attachedToRef="a", cancelActivity=interrupts)
    return chain(event, external(name))


def handle(definition, name="x", interrupts="true", settings=""):
    """Return an event subprocess with one task."""
    start = node("startEvent", f"{name}Event", definition, isInterrupting=interrupts)
    return node("subProcess", f"{name}Scope", settings, chain(start, external(name)), triggeredByEvent="true")


def wait(kind, text):
    return line(node("intermediateCatchEvent", "timer", tag("timerEventDefinition", tag(kind, text))))


def split(kind, first, second, **attributes):
    flows = flow("split", "a", condition=first) + flow("split", "b", condition=second)
    return line(node(kind, "split", **attributes), beside=A + B + flows)


_CRONS = "0 0 9 13 * FRI", "0 0 9 L * ?", "0 0 9 L-3 * ?", "0 0 9 LW * ?", "0 0 9 15W * ?", "0 0 9 ? * 5L", "@yearly"
_DATES = "2140-01-01T10:00:00", "2140-01-01", "2140-01-01T10:00+02"
# Each model has its steps: a task to complete, a task that throws an error, `signal`, `message`, or variables to set.
RULES = {
    **{text: (wait("timeCycle", text),) for text in (*_CRONS, "0 0 9 ? * MON#1")},
    **{text: (wait("timeDate", text),) for text in _DATES},
    "a plain flow of an exclusive gateway": (split("exclusiveGateway", "", "${true}"),),
    "a plain flow of an inclusive gateway": (split("inclusiveGateway", "", "${true}"),),
    "a plain flow beside a task's default": (split("task", "", "", default="split-b"),),
    "conditions after a parallel gateway": (split("parallelGateway", "${false}", "${true}"),),
    "an event-based gateway with one flow": (
        line(node("eventBasedGateway", "race"), node("intermediateCatchEvent", "event", SIGNAL), A),
        "signal",
    ),
    "two events for one error": (line(A, beside=on(ERROR) + on(ERROR, "y")), "a!"),
    "an event for any error before a specific one": (line(A, beside=on(ANY_ERROR) + on(ERROR, "y")), "a!"),
    "two event subprocesses for one error": (line(A, beside=handle(ERROR) + handle(ERROR, "y")), "a!", "x!"),
    "the variables of an error that nothing catches": (split("parallelGateway", "", ""), "a!"),
    "an uncaught error in a called process": (
        [
            line(
                node("callActivity", "call", tag("c:out", variables="all"), calledElement="called"),
                beside=external("c") + flow("start", "c"),
            ),
            line(A, beside=B + flow("start", "b"), process_id="called"),
        ],
        "a!",
    ),
    "the variables of an event subprocess's message": (line(A, beside=handle(MESSAGE, interrupts="false")), "message"),
    "a message's name and the inputs of its activity": (
        line(external("a", parameters({"n": "own"})), beside=on(MESSAGE)).replace(b'"paid"', b'"paid${n}"'),
    ),
    "a timer and the inputs of its activity": (
        line(
            external("a", parameters({"n": "5"})),
            beside=on(tag("timerEventDefinition", tag("timeDate", "214${n}-01-01T00:00:00Z"))),
        ),
    ),
    "a timer and the start listeners of its activity": (
        line(
            external("a", listener("start", "execution.setVariable('n', 5)")),
            beside=on(tag("timerEventDefinition", tag("timeDate", "214${n}-01-01T00:00:00Z"))),
        ),
    ),
    "a catch event's timer and its inputs": (
        line(
            node(
                "intermediateCatchEvent",
                "a",
                parameters({"n": "5"}),
                tag("timerEventDefinition", tag("timeDate", "214${n}-01-01T00:00:00Z")),
            )
        ),
    ),
    "a receive task's message and its inputs": (
        line(node("receiveTask", "a", parameters({"n": "own"}), messageRef="message")).replace(
            b'"paid"', b'"paid${n}"'
        ),
    ),
    "a parameter with a dot": (line(external("a", parameters({"x.y": "1"}, {"items.z": "2"})), B), "a"),
    "a condition that holds at the start": (line(A, beside=on(when("n == 1"))),),
    "an event subprocess whose condition holds at the start": (line(A, beside=handle(when("n == 1"))),),
    "a condition that holds at the start and does not interrupt": (
        line(A, beside=on(when("n == 1"), interrupts="false")),
    ),
    "a condition that holds again": (line(A, beside=on(when("n > 1"), interrupts="false")), {"n": 2}, {"n": 3}),
    "a condition and the inputs of its activity": (
        line(external("a", parameters({"n": "${2}"})), beside=on(when("n == 2"))),
    ),
    "a condition and an item": (line(external("a", repeat(False)), beside=on(when("item == 1"))), {"n": 2}),
    "a condition and a sequential item": (line(external("a", repeat(True)), beside=on(when("item == 2"))), "a"),
    "a condition and a loop's counter": (
        line(external("a", repeat(True)), beside=on(when("nrOfCompletedInstances == 1"))),
        "a",
    ),
    "a condition at a multi-instance activity": (
        line(external("a", repeat(False)), beside=on(when("n == 2"), interrupts="false")),
        {"n": 2},
    ),
    "a condition that waits for an update": (
        line(A, beside=on(when("m > 0", c_variableEvents="update"))),
        {"m": 1},
        {"m": 2},
    ),
    "a condition at the start that waits for an update": (
        line(A, beside=on(when("n == 1", c_variableEvents="update", c_variableName="n"))),
    ),
    "an outer and an inner condition": (line(A, beside=on(when("n == 2")) + handle(when("n == 2"), "y")), {"n": 2}),
    "the compensation of an activity without a handler": (line(A, compensate("a"), B), "a"),
    "a compensation from an event subprocess": (
        line(
            A,
            B,
            beside=undo_with("a", external("c"))
            + node("subProcess", "x", chain(node("startEvent", "on", SIGNAL), compensate()), triggeredByEvent="true"),
        ),
        "a",
        "signal",
        "c",
    ),
    "a compensation that is told not to wait": (
        line(
            A,
            compensate().replace("<compensateEventDefinition", '<compensateEventDefinition waitForCompletion="false"'),
            B,
            beside=undo_with("a", external("c")),
        ),
        "a",
        "c",
    ),
    "a form that is not deployed": (line(node("userTask", "review", c_formRef="missing", c_formRefBinding="latest")),),
    **{
        f"the binding {binding}": (
            [
                line(
                    node(
                        "callActivity",
                        "call",
                        calledElement=binding,
                        c_calledElementBinding=binding,
                        c_calledElementVersionTag="v",
                    )
                ),
                line(A, process_id=binding, c_versionTag="v"),
            ],
        )
        for binding in ("latest", "deployment", "versionTag")
    },
}


def play_rule(api, name):
    """Return what the engine shows at the start and after each step."""
    files, *steps = RULES[name]
    with running_instance(api, files if isinstance(files, list) else [files], values(n=1, items=[1, 2])) as instance:
        shown = [_read_waits(api)]
        for step in steps:
            _take_step(api, instance, step)
            shown.append(_read_waits(api))
    return shown


def _take_step(api, instance, step):
    variables = values(sent=True)
    if isinstance(step, dict):
        api.post(f"process-instance/{instance}/variables", modifications=values(**step))
    elif step == "signal":
        api.post("signal", name="alarm", variables=variables)
    elif step == "message":
        api.post("message", messageName="paid", processVariables=variables)
    elif step.endswith("!"):
        api.report(*api.fetch(step[:-1], limit=1), "bpmnError", errorCode="E1", variables=variables)
    else:
        api.report(*api.fetch(step, limit=1), "complete")


def _read_waits(api):
    waits = [job["dueDate"] for job in api.get("job")] + [task["assignee"] for task in api.get("task")]
    waits += [event["eventName"] for event in api.get("event-subscription", eventType="message")]
    for task in api.fetch(*"abcxy"):
        api.post(f"external-task/{task['id']}/unlock")
        waits.append((task["activityId"], *sorted((name, it["value"]) for name, it in task["variables"].items())))
    return sorted(map(str, waits))
