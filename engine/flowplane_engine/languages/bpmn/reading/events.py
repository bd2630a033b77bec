"""Reads events: where each kind is allowed, and what it catches or throws."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.cron import is_cron
from flowplane_engine.languages.bpmn.graph import Behavior, EventDefinition, EventType, TimerKind
from flowplane_engine.languages.bpmn.problems import name_kind, shorten, with_article
from flowplane_engine.languages.bpmn.reading.activities import read_job_task
from flowplane_engine.languages.bpmn.reading.conditions import read_condition
from flowplane_engine.languages.bpmn.reading.source import NOTHING
from flowplane_engine.languages.bpmn.times import (
    describe_ignored_zone,
    has_end,
    is_interval,
    is_recent_timer,
    read_cycle,
    read_interval,
    respell,
)
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.feel import Expression, due_time

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.source import Source

NO_EVENT = ""
LINK = "link"
COMPENSATION = "compensate"
_TYPES = {event_type.value: event_type for event_type in EventType} | {COMPENSATION: EventType.COMPENSATION}
_FROM_OUTSIDE = {"timer", "message", "signal", "conditional"}
_ALLOWED = {
    "startEvent": {NO_EVENT, *_FROM_OUTSIDE, "error", "escalation"},
    "intermediateCatchEvent": {*_FROM_OUTSIDE, LINK},
    "boundaryEvent": {*_FROM_OUTSIDE, "error", "escalation", COMPENSATION},
    "intermediateThrowEvent": {NO_EVENT, "message", "signal", "escalation", COMPENSATION, LINK},
    "endEvent": {NO_EVENT, "message", "signal", "error", "escalation", COMPENSATION, "terminate"},
}
THROWING = {"intermediateThrowEvent", "endEvent"}
_NOT_YET_SUPPORTED = {
    "cancel": "a cancel event",
    "eventDefinitionRef": "an event that is defined outside the process",
}
_TIMER_KINDS = {"timeDate": TimerKind.DATE, "timeDuration": TimerKind.DURATION, "timeCycle": TimerKind.CYCLE}
_TIMER_EXAMPLES = {
    TimerKind.DATE: "2030-01-31T09:00:00Z",
    TimerKind.DURATION: "PT5M",
    TimerKind.CYCLE: "R3/PT10M",
}


def event_kind(xml: XmlElement) -> str:
    """Return the BPMN event kind of an element, or NO_EVENT."""
    definition = _find_definition(xml)
    return NO_EVENT if definition is None else document.kind(definition).removesuffix("EventDefinition")


def link_name(xml: XmlElement) -> str:
    """Return the name of a link event, "" if it has none."""
    definition = _find_definition(xml)
    return "" if definition is None else document.attribute(definition, "name")


def _find_definition(xml: XmlElement) -> XmlElement | None:
    return next(_find_definitions(xml), None)


def _find_definitions(xml: XmlElement) -> Iterator[XmlElement]:
    return (child for child in xml.iterchildren() if "eventdefinition" in document.kind(child).lower())


def read_start_event(
    source: Source, xml: XmlElement, element: Element, is_process_start: bool
) -> EventDefinition | None:
    """Return the event that starts a process or an event subprocess."""
    event = _read_event(source, xml, needs_key=not is_process_start)
    if is_process_start and event is not None and event.type in (EventType.ERROR, EventType.ESCALATION):
        source.problems.add(xml, f"cannot wait for an {event.type.value}: only an event subprocess can")
    elif not is_process_start:
        _check_interrupting(source, xml, event, element.is_interrupting)
    return event


def read_boundary_event(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure an element as a boundary event of its activity."""
    element.is_interrupting = document.flag(xml, "cancelActivity", default=True)
    element.event = _read_event(source, xml)
    _check_interrupting(source, xml, element.event, element.is_interrupting)


def read_catch_event(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure an element to wait for an event. A link catch event does not wait."""
    element.event = _read_event(source, xml)
    if element.event is None:
        element.behavior = Behavior.PASS
    else:
        element.catches.append(element)
        _check_interrupting(source, xml, element.event, is_interrupting=True)


def read_receive_task(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure an element to wait for a message."""
    element.event = _read_message(source, xml, xml)
    element.catches.append(element)


def read_throw_event(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure an element to throw an event. Messages are sent by workers."""
    if event_kind(xml) == EventType.MESSAGE.value:
        if not source.is_camunda7:
            read_job_task(source, xml, element)
        return
    element.event = _read_event(source, xml)
    if element.event is not None:
        element.behavior = Behavior.THROW


def _check_interrupting(source: Source, xml: XmlElement, event: EventDefinition | None, is_interrupting: bool) -> None:
    if event is None:
        return
    if event.type is EventType.ERROR and not is_interrupting:
        source.problems.add(xml, "must interrupt: an activity cannot continue after an error")
    if event.timer_kind is TimerKind.CYCLE and is_interrupting and not source.is_camunda7:
        source.problems.add(xml, "has a time cycle, but can happen only once: use a duration or a date")


def _read_event(source: Source, xml: XmlElement, needs_key: bool = True) -> EventDefinition | None:
    """Return the event that an element catches or throws; None for a link, or if it has none that can be used."""
    definition = _find_definition(xml)
    kind = event_kind(xml)
    if sum(1 for _ in _find_definitions(xml)) > 1:
        source.problems.add(xml, "has several events, which is not supported yet")
    elif kind == COMPENSATION and source.is_camunda7 and document.kind(xml) == "startEvent":
        source.problems.add(xml, "waits for compensation, which is not supported: use a boundary event with a handler")
    elif kind == "cancel" and source.is_camunda7:
        source.problems.add(xml, "has a cancel event, which is not supported: use an error event and compensation")
    elif kind in _NOT_YET_SUPPORTED:
        source.problems.add(xml, f"has {_NOT_YET_SUPPORTED[kind]}, which is not supported yet")
    elif kind not in _ALLOWED[document.kind(xml)]:
        name = _TYPES[kind].value if kind in _TYPES else name_kind(kind)
        reason = f"cannot have {with_article(name)} event" if kind else "does not specify which event it waits for"
        source.problems.add(xml, reason)
    elif definition is not None and kind != LINK:
        return _read_definition(source, xml, definition, needs_key)
    return None


def _read_definition(source: Source, xml: XmlElement, definition: XmlElement, needs_key: bool) -> EventDefinition:
    event_type = _TYPES[event_kind(xml)]
    if event_type is EventType.MESSAGE:
        return _read_message(source, xml, definition, needs_key)
    if event_type is EventType.TIMER:
        return _read_timer(source, xml, definition)
    if event_type is EventType.CONDITIONAL:
        return EventDefinition(event_type, NOTHING, NOTHING, NOTHING, condition=read_condition(source, xml, definition))
    name = NOTHING
    if event_type is EventType.SIGNAL:
        name = _read_name(source, xml, definition, "signal", "name", is_needed=True)
    elif event_type in (EventType.ERROR, EventType.ESCALATION):
        kind, is_thrown = event_type.value, document.kind(xml) in THROWING
        name = _read_name(source, xml, definition, kind, f"{kind}Code", is_needed=is_thrown)
        if not name.is_constant and not is_thrown:
            source.problems.add(xml, f"needs a constant {kind} code, not an expression")
    elif event_type is EventType.COMPENSATION:
        name = Expression(document.reference(definition, "activityRef"))
        if not document.flag(definition, "waitForCompletion", default=True):
            _report_missing_wait(source, xml)
    return EventDefinition(event_type, name, NOTHING, NOTHING)


def _report_missing_wait(source: Source, xml: XmlElement) -> None:
    if source.is_camunda7:
        text = "waits for what it compensates despite waitForCompletion, as it does in Camunda 7"
        source.warnings.add(xml, WarningCode.IGNORED_SETTING, text)
    else:
        source.problems.add(xml, "does not wait for what it compensates, which is not supported yet")


def _read_message(source: Source, xml: XmlElement, reference: XmlElement, needs_key: bool = True) -> EventDefinition:
    """Return the message that an event or receive task refers to."""
    name = _read_name(source, xml, reference, "message", "name", is_needed=True)
    message = source.definitions.get(document.reference(reference, "messageRef"))
    subscription = None if message is None else document.extension(message, "subscription")
    key = "" if subscription is None else document.attribute(subscription, "correlationKey")
    if needs_key and message is not None and not key and not source.is_camunda7:
        source.problems.add(xml, f"needs a correlation key for the message {shorten(name.text)!r}")
    return EventDefinition(EventType.MESSAGE, name, source.read_value(xml, "a correlation key", key), NOTHING)


def _read_name(
    source: Source, xml: XmlElement, reference: XmlElement, kind: str, attribute: str, is_needed: bool
) -> Expression:
    """Return the name or code of the message, signal, error or escalation."""
    error_id = document.reference(reference, "errorRef")
    if source.is_camunda7 and kind == "error" and error_id and error_id not in source.definitions:
        # Camunda 7 then takes the reference itself for the code.
        source.newest_feature = "Errors that are not declared"
        return source.read_value(xml, "an error code", error_id)
    definition = source.find_definition(xml, reference, f"{kind}Ref")
    text = "" if definition is None else document.attribute(definition, attribute)
    label = "name" if attribute == "name" else "code"
    if not text and is_needed and (definition is not None or not document.reference(reference, f"{kind}Ref")):
        reason = f"has no {kind}" if definition is None else f"has {with_article(kind)} without a {label}"
        if source.is_camunda7 and document.kind(xml) == "receiveTask":
            reason += ": give it a named message, and send that instead of signalling the execution"
        source.problems.add(xml, reason)
    return source.read_value(xml, with_article(f"{kind} {label}"), text)


def _read_timer(source: Source, xml: XmlElement, definition: XmlElement) -> EventDefinition:
    time = next(document.children(definition, *_TIMER_KINDS), None)
    text = "" if time is None else document.text(time)
    kind = TimerKind.DURATION if time is None else _TIMER_KINDS[document.kind(time)]
    timer = source.read_value(xml, "a timer", text)
    if not text:
        source.problems.add(xml, "has a timer without a time")
    elif timer.is_constant and (problem := _check_timer(kind, text, source.is_camunda7)):
        source.problems.add(xml, f"has the timer {shorten(text)!r}, {problem}")
    elif timer.is_constant:
        if is_recent_timer(text):
            source.recent_feature = "Cycles with a time zone and further spellings of timers"
        if has_end(text) or (kind is not TimerKind.CYCLE and is_interval(text)):
            source.newest_feature = "Timers with such intervals"
        if warning := describe_ignored_zone(text):
            source.warnings.add(xml, WarningCode.IGNORED_SETTING, warning)
    return EventDefinition(EventType.TIMER, NOTHING, NOTHING, timer, kind)


def _check_timer(kind: TimerKind, text: str, is_camunda7: bool) -> str:
    """Return the error in a constant timer definition, or ""."""
    try:
        if kind is TimerKind.CYCLE:
            read_cycle(text, 0, is_camunda7=is_camunda7)
        elif is_camunda7 and is_interval(text):
            read_interval(text, 0)
        else:
            due_time(respell(text), 0)
    except ValueError, OverflowError:
        if kind is TimerKind.CYCLE and is_cron(text):
            return "which never matches, or is no supported cron expression (second minute hour day month weekday)"
        return f"which is not a {kind.value}: write one such as {_TIMER_EXAMPLES[kind]}"
    return ""
