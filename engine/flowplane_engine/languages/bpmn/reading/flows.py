"""Connects the elements of a process: sequence flows, links, boundary events and compensation handlers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import SequenceFlow
from flowplane_engine.languages.bpmn.problems import name_element, shorten
from flowplane_engine.languages.bpmn.reading import events
from flowplane_engine.languages.bpmn.reading.elements import ACTIVITIES
from flowplane_engine.languages.bpmn.warnings import WarningCode

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.draft import Draft

# Their flows never depend on variables, whatever the model says.
_WITHOUT_CONDITIONS = {"parallelGateway", "eventBasedGateway"}


def connect_elements(draft: Draft) -> None:
    """Connect the elements that `elements` created."""
    for xml in document.descendants(draft.xml, "sequenceFlow"):
        _add_sequence_flow(draft, xml)
    _add_links(draft)
    associated: dict[str, list[str]] = {}
    for xml in document.descendants(draft.xml, "association"):
        associated.setdefault(document.reference(xml, "sourceRef"), []).append(document.reference(xml, "targetRef"))
    for xml in document.descendants(draft.xml, "boundaryEvent"):
        activity = _find_activity(draft, xml)
        if activity is None:
            continue
        if events.event_kind(xml) == events.COMPENSATION:
            draft.process.compensated[document.attribute(xml, "id")] = activity
            targets = associated.get(document.attribute(xml, "id"), [""])
            # An association can also lead to a text annotation.
            for handler_id in [it for it in targets if _is_handler(draft, it)] or targets[-1:]:
                _set_compensation_handler(draft, xml, activity, handler_id)
        elif (event := draft.process.by_id.get(document.attribute(xml, "id"))) is not None:
            activity.catches.append(event)
            draft.sources[event].append(activity)


def _add_sequence_flow(draft: Draft, xml: XmlElement) -> None:
    source, target = _find_end(draft, xml, "sourceRef", "starts"), _find_end(draft, xml, "targetRef", "ends")
    if source is None or target is None:
        return
    source_xml, target_xml = draft.origins[source], draft.origins[target]
    if source.scope is not target.scope:
        draft.problems.add(xml, f"crosses the boundary of a subprocess, from {source.label} to {target.label}")
    if _is_outside_flows(source_xml) or document.kind(source_xml) == "endEvent" or _throws_link(source_xml):
        draft.problems.add(xml, f"cannot start at the {name_element(source_xml)}")
    if _is_outside_flows(target_xml) or document.kind(target_xml) in ("startEvent", "boundaryEvent"):
        draft.problems.add(xml, f"cannot end at the {name_element(target_xml)}")
    flow = _add_flow(draft, source, target)
    flow_id, default_id = document.attribute(xml, "id"), document.reference(source_xml, "default")
    if flow_id:
        flow.id = flow_id
        draft.process.flows[flow_id] = flow
    if flow_id and flow_id == default_id:
        source.default_flow = flow
    condition = document.child(xml, "conditionExpression")
    if condition is None or not document.text(condition):
        return
    # Most flows have no name, so the author finds one by its target.
    if flow is source.default_flow or document.kind(source_xml) in _WITHOUT_CONDITIONS:
        place = "on a default flow" if flow is source.default_flow else f"after the {name_element(source_xml)}"
        warning = f"to {target.label} has a condition, which is ignored {place}"
        draft.source.warnings.add(xml, WarningCode.IGNORED_SETTING, warning)
    else:
        purpose = f"a condition for going to {target.label}"
        flow.condition = draft.source.read_expression(xml, purpose, document.text(condition))


def _find_end(draft: Draft, xml: XmlElement, name: str, verb: str) -> Element | None:
    element, element_id = draft.find(xml, name), document.reference(xml, name)
    if element is None and element_id not in draft.left_out:
        location = f"at {shorten(element_id)!r}, which does not exist in this process" if element_id else "nowhere"
        draft.problems.add(xml, f"{verb} {location}")
    return element


def _is_outside_flows(xml: XmlElement) -> bool:
    """Return whether an activity is started in another way: by an event, or to compensate another."""
    return document.flag(xml, "triggeredByEvent") or document.flag(xml, "isForCompensation")


def _throws_link(xml: XmlElement) -> bool:
    return document.kind(xml) == "intermediateThrowEvent" and events.event_kind(xml) == events.LINK


def _add_flow(draft: Draft, source: Element, target: Element) -> SequenceFlow:
    flow = SequenceFlow(target.incoming, source, target)
    target.incoming += 1
    source.outgoing.append(flow)
    draft.sources[target].append(source)
    return flow


def _add_links(draft: Draft) -> None:
    """Connect each link throw event to the catch event of the same name."""
    links = {
        element: events.link_name(xml)
        for element, xml in draft.origins.items()
        if events.event_kind(xml) == events.LINK
    }
    catchers: dict[tuple[Element | None, str], Element] = {}
    for element, name in links.items():
        xml = draft.origins[element]
        if not name:
            draft.problems.add(xml, "has a link without a name")
        elif not _throws_link(xml) and catchers.setdefault((element.scope, name), element) is not element:
            draft.problems.add(
                xml, f"catches the link {shorten(name)!r}, as {catchers[element.scope, name].label} does"
            )
    for element, name in links.items():
        if name and _throws_link(draft.origins[element]):
            catcher = catchers.get((element.scope, name))
            if catcher is None:
                reason = f"goes to the link {shorten(name)!r}, which no event in the same scope catches"
                draft.problems.add(draft.origins[element], reason)
            else:
                _add_flow(draft, element, catcher)


def _find_activity(draft: Draft, xml: XmlElement) -> Element | None:
    """Return the activity that a boundary event is attached to."""
    activity, activity_id = draft.find(xml, "attachedToRef"), document.reference(xml, "attachedToRef")
    if activity is None:
        if activity_id not in draft.left_out:
            location = (
                f"to {shorten(activity_id)!r}, which does not exist in this process" if activity_id else "to nothing"
            )
            draft.problems.add(xml, f"is attached {location}")
        return None
    activity_xml = draft.origins[activity]
    if document.kind(activity_xml) not in (*ACTIVITIES, "transaction") or document.flag(
        activity_xml, "triggeredByEvent"
    ):
        draft.problems.add(xml, f"cannot be attached to the {name_element(activity_xml)}")
        return None
    if activity_xml.getparent() is not xml.getparent():
        draft.problems.add(xml, f"is attached to {activity.label}, which is in another subprocess")
        return None
    return activity


def _is_handler(draft: Draft, element_id: str) -> bool:
    element = draft.process.by_id.get(element_id)
    return element is not None and document.flag(draft.origins[element], "isForCompensation")


def _set_compensation_handler(draft: Draft, xml: XmlElement, activity: Element, handler_id: str) -> None:
    handler = draft.process.by_id.get(handler_id)
    if handler is None:
        if handler_id not in draft.left_out or not handler_id:
            draft.problems.add(xml, "needs an association that leads to a compensation handler")
    elif not document.flag(draft.origins[handler], "isForCompensation"):
        draft.problems.add(xml, f"leads to {handler.label}, which is not marked as a compensation handler")
    if (earlier := activity.compensation_handler) is not None and earlier is not handler:
        text = f"has several compensation handlers, and {earlier.label} is ignored: put their work into one subprocess"
        draft.source.warnings.add(draft.origins[activity], WarningCode.IGNORED_SETTING, text)
    activity.compensation_handler = handler
