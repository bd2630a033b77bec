"""Warns about elements that break a documented rule of Camunda 8. Earlier releases ran them, so they still deploy."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Behavior, EventType, TimerKind
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.feel.names import find_variables

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.draft import Draft

_LOCAL_DATE: Final = re.compile(r"\d+-\d+-\d+(T[\d:.,]+)?", re.IGNORECASE)
_EFFECTS_OF_DUPLICATES: Final = {
    EventType.ERROR: "only the first one occurs",
    EventType.ESCALATION: "only the first one occurs",
    EventType.MESSAGE: "a message reaches only one of them",
    EventType.SIGNAL: "one that interrupts can prevent the other",
}


def check_portability(draft: Draft) -> None:
    """Warn about the elements of a process whose graph is complete."""
    # Thousands of events can share one long correlation key, which is then parsed only once.
    variables_by_key: dict[str, frozenset[str]] = {}
    for element, xml in draft.origins.items():
        texts = (
            *_describe_flows(draft, element),
            *_describe_timer(element),
            *_describe_duplicates(element),
            *_describe_mapped_keys(element, variables_by_key),
        )
        for text in texts:
            draft.source.warnings.add(xml, WarningCode.NOT_PORTABLE, text)


def _describe_flows(draft: Draft, element: Element) -> Iterator[str]:
    xml = draft.origins[element]
    kind = document.kind(xml)
    if kind == "eventBasedGateway":
        if len(element.catches) == 1:
            yield "leads to only one event, so it decides nothing: add an event, or remove the gateway"
        if any(document.kind(draft.origins[target]) == "receiveTask" for target in element.catches):
            yield "leads to a receive task, which waits there like an event: use a message catch event"
    elif kind in ("exclusiveGateway", "inclusiveGateway") and len(element.outgoing) > 1:
        marked = element.default_flow if document.reference(xml, "default") else None
        effect = "counts as the default flow" if element.is_exclusive else "is always taken"
        for flow in element.outgoing:
            if flow.condition is None and flow is not marked:
                yield (
                    f"has a flow to {flow.target.label} without a condition, which {effect}: "
                    "give it a condition, or mark it as the default flow"
                )


def _describe_timer(element: Element) -> Iterator[str]:
    event = element.event
    # An event subprocess shares the event of its start event.
    if event is None or event.type is not EventType.TIMER or element.behavior is Behavior.SCOPE:
        return
    if event.timer_kind is TimerKind.DURATION and element in element.process.start_events:
        yield "has a duration, so it fires once after each new version is deployed: use a date or a cycle"
    if _LOCAL_DATE.fullmatch(event.timer.text):
        yield "has a date without an offset, which is read as UTC: end its time with Z or an offset such as +01:00"


def _describe_duplicates(element: Element) -> Iterator[str]:
    first_with: dict[tuple[bool, EventType, str], Element] = {}
    # A multi-instance subprocess has its event subprocesses in its body.
    for catcher in (*element.catches, *(element.body.catches if element.body else ())):
        event = catcher.event
        if event is not None and event.type in _EFFECTS_OF_DUPLICATES:
            is_inside = catcher.behavior is Behavior.SCOPE
            first = first_with.setdefault((is_inside, event.type, event.name.text), catcher)
            if first is not catcher:
                effect = _EFFECTS_OF_DUPLICATES[event.type]
                yield f"catches the same {event.type.value} with {first.label} and {catcher.label}, but {effect}"


def _describe_mapped_keys(activity: Element, variables_by_key: dict[str, frozenset[str]]) -> Iterator[str]:
    # A mapping such as `id = id` gives the same key inside and outside the activity.
    changed = {it.target[0] for it in activity.inputs if it.source.text[1:].strip() != ".".join(it.target)}
    for catcher in activity.catches if changed else ():
        is_boundary_event = catcher is not activity and catcher.behavior is not Behavior.SCOPE
        if is_boundary_event and catcher.event is not None:
            key = catcher.event.correlation_key
            if key.text not in variables_by_key:
                variables_by_key[key.text] = find_variables(key)
            for name in sorted(changed & variables_by_key[key.text]):
                yield (
                    f"has an input mapping for {name!r}, which the correlation key of {catcher.label} reads. "
                    "Camunda 8 would read the variable outside the activity"
                )
