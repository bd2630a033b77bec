"""Validation that needs the whole graph or file. Single elements are validated as they are read."""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import CAMUNDA7_NAMESPACES
from flowplane_engine.languages.bpmn.graph import Behavior, EventType
from flowplane_engine.languages.bpmn.problems import name_element, shorten
from flowplane_engine.languages.bpmn.reading.elements import BEHAVIORS
from flowplane_engine.languages.bpmn.warnings import WarningCode

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.draft import Draft
    from flowplane_engine.languages.bpmn.reading.source import Source

MAX_ELEMENTS = 10_000
MAX_MAPPINGS = 20_000
MAX_LISTENERS = 10_000
# Each inclusive gateway stores all its upstream elements.
MAX_INCLUSIVE_GATEWAYS = 100
_ID = re.compile(r"[\w.-]+")


def check_size(source: Source, processes: list[XmlElement]) -> None:
    """Reject a file that would block the engine for too long.

    Raises:
        ModelError: The file has too many elements.
    """
    limits = {
        "elements and flows": (MAX_ELEMENTS, len(processes) + _count(processes, *BEHAVIORS, "sequenceFlow")),
        "input and output mappings": (MAX_MAPPINGS, _count_extensions(processes, "input", "output")),
        "listeners": (MAX_LISTENERS, _count_extensions(processes, "executionListener", "taskListener")),
        "inclusive gateways": (MAX_INCLUSIVE_GATEWAYS, _count(processes, "inclusiveGateway")),
    }
    if source.is_camunda7:
        names = [f"{namespace}*" for namespace in CAMUNDA7_NAMESPACES]
        limits["extension elements"] = (MAX_MAPPINGS, sum(1 for xml in processes for _ in xml.iterdescendants(*names)))
    for label, (limit, count) in limits.items():
        if count > limit:
            source.problems.add_message(f"The file has {count:,} {label}; at most {limit:,} are allowed.")
    source.problems.check()


def _count(processes: list[XmlElement], *kinds: str) -> int:
    return sum(1 for xml in processes for _ in document.descendants(xml, *kinds))


def _count_extensions(processes: list[XmlElement], *kinds: str) -> int:
    names = [f"{document.ZEEBE}{kind}" for kind in kinds]
    return sum(1 for xml in processes for _ in xml.iterdescendants(*names))


def check_ids(source: Source, processes: list[XmlElement]) -> None:
    """Report duplicate ids and ids that cannot be referenced."""
    elements = [*source.definitions.values()]
    for xml in processes:
        elements += document.descendants(xml, *BEHAVIORS, "sequenceFlow")
    names = [(document.attribute(xml, "id"), xml) for xml in elements if document.attribute(xml, "id")]
    counts = Counter(element_id for element_id, _ in names)
    for element_id, xml in names:
        if counts[element_id] > 1:
            source.problems.add(xml, f"shares its id with {counts[element_id] - 1} other")
        if not _ID.fullmatch(element_id):
            source.problems.add(xml, "has an id with characters other than letters, digits, '_', '-' and '.'")


def check_graph(draft: Draft) -> None:
    """Report invalid relationships between the elements of a process."""
    _check_start_conditions(draft)
    for element, xml in draft.origins.items():
        kind = document.kind(xml)
        default_id = document.reference(xml, "default")
        if default_id and element.default_flow is None:
            draft.problems.add(xml, f"has the default flow {shorten(default_id)!r}, which does not start there")
        if kind == "exclusiveGateway" and len(element.outgoing) > 1 and not _takes_plain_flow_in_order(element):
            for flow in element.outgoing:
                if flow.condition is None and flow is not element.default_flow:
                    reason = f"has a flow to {flow.target.label} that has no condition and is not the default flow"
                    draft.problems.add(xml, reason)
        if kind == "eventBasedGateway":
            _check_event_gateway(draft, xml, element)
        if element.event is not None and element.event.type is EventType.COMPENSATION:
            activity_id = element.event.name.text
            if activity_id and activity_id not in draft.process.by_id:
                draft.problems.add(xml, f"compensates {shorten(activity_id)!r}, which does not exist in this process")
            elif (activity := draft.process.by_id.get(activity_id)) and not _can_compensate(element, activity):
                text = f"does nothing: {activity.label} needs a compensation handler, and must be in the event's scope"
                draft.source.warnings.add(xml, WarningCode.IGNORED_SETTING, text)


def _takes_plain_flow_in_order(gateway: Element) -> bool:
    """Camunda 7 allows one flow without a condition, which counts as true at its place among the flows."""
    plain = sum(flow.condition is None for flow in gateway.outgoing)
    return gateway.camunda7 is not None and gateway.default_flow is None and plain == 1


def _check_start_conditions(draft: Draft) -> None:
    first_with: dict[str, Element] = {}
    for start in draft.process.start_events:
        if start.condition is not None:
            first = first_with.setdefault(start.condition.expression.text[1:].strip(), start)
            if first is not start:
                draft.problems.add(draft.origins[start], f"has the same condition as {first.label}")


def _check_event_gateway(draft: Draft, xml: XmlElement, gateway: Element) -> None:
    if not gateway.catches:
        draft.problems.add(xml, "leads to no event")
    for target in gateway.catches:
        if target.event is None or target not in target.catches:
            target_xml = draft.origins[target]
            reason = f"leads to the {name_element(target_xml)}; only catch events and receive tasks can follow"
            draft.problems.add(xml, reason)


def _can_compensate(event: Element, activity: Element) -> bool:
    scope = event.scope
    # An event subprocess also compensates the scope around it. In an ad hoc subprocess, that includes the flows.
    while scope is not None and scope is not activity.scope and scope.event is not None:
        scope = scope.scope
    is_in_scope = scope is not None and activity.scope in (scope, scope.body)
    is_subprocess = activity.ad_hoc or (activity.body or activity).behavior in (Behavior.SCOPE, Behavior.AD_HOC)
    return is_in_scope and bool(activity.compensation_handler or is_subprocess)
