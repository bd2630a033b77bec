"""Creates the elements of a process, scope by scope. `flows` connects them afterwards."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.reading import activities, events
from flowplane_engine.languages.bpmn.reading.ad_hoc import read_ad_hoc
from flowplane_engine.languages.bpmn.reading.bindings import read_form_binding
from flowplane_engine.languages.bpmn.reading.listeners import read_listeners
from flowplane_engine.languages.feel.names import find_variables

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.draft import Draft

ACTIVITIES = {
    "task": Behavior.PASS,
    "manualTask": Behavior.PASS,
    "serviceTask": Behavior.JOB,
    "sendTask": Behavior.JOB,
    "businessRuleTask": Behavior.JOB,
    "userTask": Behavior.JOB,
    "scriptTask": Behavior.PASS,
    "receiveTask": Behavior.CATCH,
    "callActivity": Behavior.CALL,
    "subProcess": Behavior.SCOPE,
    "adHocSubProcess": Behavior.AD_HOC,
}
BEHAVIORS = ACTIVITIES | {
    "startEvent": Behavior.PASS,
    "endEvent": Behavior.PASS,
    "boundaryEvent": Behavior.PASS,
    "intermediateCatchEvent": Behavior.CATCH,
    "intermediateThrowEvent": Behavior.PASS,
    "exclusiveGateway": Behavior.PASS,
    "inclusiveGateway": Behavior.PASS,
    "parallelGateway": Behavior.PASS,
    "eventBasedGateway": Behavior.CATCH,
}
# Annotations, diagram-only data, and elements that other modules read.
_WITHOUT_BEHAVIOR = {
    *("documentation", "extensionElements", "auditing", "monitoring", "incoming", "outgoing"),
    *("association", "group", "textAnnotation", "laneSet"),
    *("property", "dataObject", "dataObjectReference", "dataStoreReference", "ioSpecification", "ioBinding"),
    *("dataInputAssociation", "dataOutputAssociation", "correlationSubscription", "supports", "supportedInterfaceRef"),
    *("resourceRole", "performer", "humanPerformer", "potentialOwner"),
    *("sequenceFlow", "standardLoopCharacteristics", "multiInstanceLoopCharacteristics", "completionCondition"),
}
_REFUSED_IN_CAMUNDA7 = ("transaction", "adHocSubProcess", "complexGateway")
MAX_NESTED_SUBPROCESSES = 50

_DETAILS = {
    "serviceTask": activities.read_job_task,
    "sendTask": activities.read_job_task,
    "businessRuleTask": activities.read_business_rule_task,
    "scriptTask": activities.read_script_task,
    "userTask": activities.read_user_task,
    "callActivity": activities.read_call,
    "receiveTask": events.read_receive_task,
    "boundaryEvent": events.read_boundary_event,
    "intermediateCatchEvent": events.read_catch_event,
    "intermediateThrowEvent": events.read_throw_event,
    "endEvent": events.read_throw_event,
}
_UNSUPPORTED_EXTENSIONS = {
    ("linkedResources", "linkedResource"): "linked resources",
}
# Attributes of the standard, and the only value that is supported.
_SUPPORTED_VALUES = {
    "startQuantity": "1",
    "completionQuantity": "1",
    "instantiate": "false",
    "parallelMultiple": "false",
    "eventGatewayType": "Exclusive",
    "ordering": "Parallel",
}


def read_process(draft: Draft) -> None:
    """Create the root element and all elements in it."""
    draft.process.root = draft.add(draft.xml, Behavior.SCOPE, None)
    _check_settings(draft, draft.xml)
    read_listeners(draft.source, draft.xml, draft.process.root)
    _read_content(draft, draft.xml, draft.process.root, depth=0)
    draft.process.name = document.attribute(draft.xml, "name")
    draft.process.version_tag = document.read_version_tag(draft.xml)
    if (start := draft.process.root.start) is not None:
        draft.process.start_form_id = activities.read_form_id(draft.origins[start])
        draft.process.start_form_binding = read_form_binding(draft.source, draft.origins[start])


def _read_content(draft: Draft, scope_xml: XmlElement, scope: Element, depth: int) -> None:
    if depth > MAX_NESTED_SUBPROCESSES:
        draft.problems.add(scope_xml, f"is nested in more than {MAX_NESTED_SUBPROCESSES} other subprocesses")
        draft.leave_out(scope_xml)
        return
    for xml in scope_xml.iterchildren():
        kind = document.kind(xml)
        if not kind or kind in _WITHOUT_BEHAVIOR:
            continue
        if draft.source.is_camunda7 and kind in _REFUSED_IN_CAMUNDA7:
            _read_refused(draft, xml, kind, scope, depth)
        elif kind not in BEHAVIORS:
            draft.problems.add(xml, "is not supported yet")
            draft.leave_out(xml)
        elif not document.attribute(xml, "id"):
            draft.problems.add(xml, "needs one")
        elif kind == "boundaryEvent" and events.event_kind(xml) == events.COMPENSATION:
            # No token can reach it: `flows` connects its activity with the handler.
            draft.leave_out(xml)
        elif scope.ad_hoc is not None and kind in ("startEvent", "endEvent"):
            draft.problems.add(xml, "cannot be in an ad hoc subprocess")
            draft.leave_out(xml)
        elif scope.body is not None and not document.flag(xml, "triggeredByEvent"):
            _read_element(draft, xml, kind, scope.body, depth)
        else:
            _read_element(draft, xml, kind, scope, depth)
    if scope.ad_hoc is not None:
        if all(document.flag(xml, "triggeredByEvent") for xml in document.children(scope_xml, *ACTIVITIES)):
            draft.problems.add(scope_xml, "has no activity")
    elif scope.start is None and not (scope is draft.process.root and draft.process.start_events):
        draft.problems.add(scope_xml, "has no start event")


def _read_refused(draft: Draft, xml: XmlElement, kind: str, scope: Element, depth: int) -> None:
    """`camunda7.allowed` refuses these. The report is to have the problems inside a transaction too."""
    draft.leave_out(xml)
    if kind == "transaction":
        _read_element(draft, xml, "subProcess", scope, depth)


def _read_element(draft: Draft, xml: XmlElement, kind: str, scope: Element, depth: int) -> None:
    element = draft.add(xml, BEHAVIORS[kind], scope)
    _check_settings(draft, xml)
    if document.child(xml, "standardLoopCharacteristics") is not None and not draft.source.is_camunda7:
        draft.problems.add(xml, "repeats as a standard loop, which is not supported yet: use multi-instance instead")
    characteristics = document.child(xml, "multiInstanceLoopCharacteristics")
    if characteristics is not None and kind in ACTIVITIES:
        element.behavior = Behavior.LOOP
        if not draft.source.is_camunda7:
            element.loop = activities.read_loop(draft.source, xml, characteristics)
        element.body = draft.add_body(element, BEHAVIORS[kind])
        element = element.body
    element.inputs = activities.read_mappings(draft.source, xml, "input")
    element.outputs = activities.read_mappings(draft.source, xml, "output")
    element.mapped_inputs = len(element.inputs)
    read_listeners(draft.source, xml, element)
    if draft.source.is_camunda7 and kind in ACTIVITIES and kind not in ("receiveTask", "subProcess"):
        # `camunda7.elements` reads their work.
        return
    if kind in _DETAILS:
        _DETAILS[kind](draft.source, xml, element)
    elif kind == "startEvent":
        _read_start_event(draft, xml, element, scope)
    elif kind == "subProcess":
        _read_content(draft, xml, element, depth + 1)
        if document.flag(xml, "triggeredByEvent"):
            _make_event_subprocess(draft, xml, element, scope)
    elif kind == "adHocSubProcess":
        element.body = draft.add_flow_scope(element)
        element.ad_hoc = element.body.ad_hoc = read_ad_hoc(draft.source, xml, element.outputs)
        _read_content(draft, xml, element, depth + 1)


def _check_settings(draft: Draft, xml: XmlElement) -> None:
    for path, words in _UNSUPPORTED_EXTENSIONS.items():
        if document.extension(xml, *path) is not None:
            draft.problems.add(xml, f"has {words}, which are not supported yet")
    for name, supported in _SUPPORTED_VALUES.items():
        value = document.attribute(xml, name)
        if value not in ("", supported):
            draft.problems.add(xml, f"has {shorten(value)!r} as its {name}; only {supported!r} is supported yet")


def _read_start_event(draft: Draft, xml: XmlElement, element: Element, scope: Element) -> None:
    """Register a start event as the start of its scope, or as a trigger of its process."""
    has_event = events.event_kind(xml) != events.NO_EVENT
    is_process_start = scope is draft.process.root
    is_triggered = document.flag(xml.getparent(), "triggeredByEvent")
    element.is_interrupting = document.flag(xml, "isInterrupting", default=True)
    element.event = events.read_start_event(draft.source, xml, element, is_process_start)
    if is_process_start and has_event:
        draft.process.start_events.append(element)
        return
    if has_event and not is_triggered:
        draft.problems.add(xml, "cannot wait for an event: a subprocess starts when a token arrives")
    elif is_triggered and not has_event:
        draft.problems.add(xml, "does not specify which event starts its event subprocess")
    if scope.start is not None:
        draft.problems.add(xml, f"is a second start event of {scope.label}, after {scope.start.label}")
    else:
        scope.start = element


def _make_event_subprocess(draft: Draft, xml: XmlElement, element: Element, scope: Element) -> None:
    """Subscribe the enclosing scope to the subprocess's start event."""
    if element.scope is not scope:
        draft.problems.add(xml, "cannot repeat, since an event starts it")
    if element.start is not None:
        element.event = element.start.event
        element.is_interrupting = element.start.is_interrupting
        scope.catches.append(element)
        if not element.start.outputs:
            # A variable that an input mapping reads has to be merged before the mappings run.
            read = (find_variables(mapping.source) for mapping in element.inputs)
            element.local_payload_names = frozenset(mapping.target[0] for mapping in element.inputs).difference(*read)
