"""Reads execution listeners and task listeners."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Job
from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.reading import events
from flowplane_engine.languages.bpmn.reading.activities import encode_headers, read_retries

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.source import Source

EVENT_TYPES: Final = {
    "execution": {
        "beforeAll": ListenerEvent.BEFORE_ALL,
        "start": ListenerEvent.START,
        "end": ListenerEvent.END,
        "cancel": ListenerEvent.CANCEL,
    },
    "task": {event.name.lower(): event for event in ListenerEvent if event.is_of_task},
}
# The first modellers with task listeners wrote these.
_FORMER_TASK_TYPES: Final = {
    "create": "creating",
    "assignment": "assigning",
    "update": "updating",
    "complete": "completing",
    "cancel": "canceling",
}


def read_listeners(source: Source, xml: XmlElement, element: Element) -> None:
    """Give an element its listeners. Of a multi-instance activity, pass the activity in the LOOP."""
    loop = element.scope if element.scope is not None and element.scope.loop is not None else None
    seen: set[tuple[ListenerEvent, str]] = set()
    for family, types in EVENT_TYPES.items():
        for listener in document.extensions(xml, f"{family}Listeners", f"{family}Listener"):
            name, job_type = document.attribute(listener, "eventType"), document.attribute(listener, "type")
            event = types.get(name) or types.get(_FORMER_TASK_TYPES.get(name, ""))
            if event is None:
                source.problems.add(xml, f"has a listener for {shorten(name)!r}; use one of {', '.join(types)}")
            elif problem := _find_problem(xml, event, is_repeated=loop is not None):
                source.problems.add(xml, f"has a listener for {name!r}, which {problem}")
            elif not job_type:
                source.problems.add(xml, f"has a listener for {name!r} without a job type")
            elif (event, job_type) in seen and not event.is_of_task:
                source.problems.add(xml, f"has two listeners for {name!r} with the job type {shorten(job_type)!r}")
            else:
                source.recent_feature = "Listeners"
                seen.add((event, job_type))
                owner = loop if loop is not None and event is ListenerEvent.BEFORE_ALL else element
                if not owner.listeners:
                    owner.listener_headers = encode_headers(document.extensions(xml, "taskHeaders", "header"))
                job = Job(
                    source.read_value(xml, "a listener's job type", job_type),
                    read_retries(source, xml, listener),
                    encode_headers(listener.iterdescendants(f"{document.ZEEBE}header")),
                )
                owner.listeners.setdefault(event, []).append(job)


def _find_problem(xml: XmlElement, event: ListenerEvent, *, is_repeated: bool) -> str:
    kind = document.kind(xml)
    match event:
        case ListenerEvent.START if kind in ("startEvent", "boundaryEvent"):
            return "start events and boundary events cannot have"
        case ListenerEvent.END if kind.endswith("Gateway") or (kind, events.event_kind(xml)) == ("endEvent", "error"):
            return "gateways and error end events cannot have"
        case ListenerEvent.BEFORE_ALL if not is_repeated:
            return "only a multi-instance activity can have"
        case ListenerEvent.CANCEL if kind != "process":
            return "only a process can have"
    if event.is_of_task and (kind != "userTask" or document.extension(xml, "userTask") is None):
        return "only a user task with zeebe:userTask can have"
    return ""
