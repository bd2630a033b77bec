"""A deployment names each element that may run differently than in Camunda 7."""

import pytest
from tests.core.camunda7.build import (
    Camunda7,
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


def trip(*settings):
    return subprocess("it", external("book"), beside=undo_with("book", external("undo")), settings=settings)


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
    "wait forever": line(trip(), beside=node("boundaryEvent", "failed", ERROR, attachedToRef="it")),
}


@pytest.mark.parametrize("text", MODELS)
def test_a_difference_gets_a_warning(text):
    (warning,) = Camunda7(MODELS[text]).deployed[0].warnings

    assert warning[:2] == ("it", "RUNS_DIFFERENTLY")
    assert text in warning.message


def test_an_ordinary_compensation_gets_none():
    file = line(trip(), external("a", repeat(False)), compensate(), beside=undo_with("a", external("b")))

    assert Camunda7(file).deployed[0].warnings == []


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
