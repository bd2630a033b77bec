"""A deployment names each element that may run differently than in Camunda 7."""

import pytest
from tests.core.camunda7.build import (
    Camunda7,
    chain,
    compensate,
    external,
    line,
    listener,
    node,
    repeat,
    subprocess,
    tag,
    undo_with,
)

CONDITION = tag("conditionalEventDefinition", tag("condition", "${late}"))
ERROR = tag("errorEventDefinition")
ONE_ERROR = tag("errorEventDefinition", errorRef="error")
UNDO = external("undo")


def trip(*settings, handler=UNDO):
    return subprocess("it", external("book"), beside=undo_with("book", handler), settings=settings)


def handle(definition, event_id, interrupts):
    start = node("startEvent", event_id, definition, isInterrupting=interrupts)
    return node("subProcess", "handler", start, triggeredByEvent="true")


MODELS = {
    "reads its collection once": line(external("it", repeat(True))),
    "changes its value": line(
        external("a"), beside=node("boundaryEvent", "it", CONDITION, attachedToRef="a", cancelActivity="false")
    ),
    "the same value repeats it": line(beside=handle(CONDITION, "it", "false")),
    "still waits for 'late'": line(
        subprocess("it", beside=handle(ERROR, "failed", "true")),
        beside=node("boundaryEvent", "late", CONDITION, attachedToRef="it"),
    ),
    "at its very start": line(
        subprocess("it", settings=[listener("end", "1")], beside=handle(CONDITION, "on", "true"))
    ),
    "its own item": line(trip(repeat(False))),
    "twice": line(trip(), beside=undo_with("it", subprocess("cancel"))),
    "An import keeps the numbers": line(
        node("callActivity", "it", calledElement="p", c_calledElementBinding="version", c_calledElementVersion="2")
    ),
    "computes its form once": line(node("userTask", "it", c_formKey="app:${page}")),
    "wait forever": line(trip(), beside=node("boundaryEvent", "failed", ERROR, attachedToRef="it")),
}


@pytest.mark.parametrize("text", MODELS)
def test_a_difference_gets_a_warning(text):
    (warning,) = Camunda7(MODELS[text]).deployed[0].warnings

    assert warning[:2] == ("it", "RUNS_DIFFERENTLY")
    assert text in warning.message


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
