"""Gives each element of a connected graph its settings."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.activities import ActivityReader
from flowplane_engine.languages.bpmn.camunda7.expressions import CORRELATION_KEY, EventCondition
from flowplane_engine.languages.bpmn.camunda7.mappings import read_listeners, read_parameters, read_transfers
from flowplane_engine.languages.bpmn.camunda7_settings import Settings
from flowplane_engine.languages.bpmn.dialects import read_setting
from flowplane_engine.languages.bpmn.generated_forms import read_fields
from flowplane_engine.languages.bpmn.graph import Behavior, Condition, EventType
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.reading.events import THROWING
from flowplane_engine.languages.bpmn.warnings import WarningCode

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.draft import Draft
    from flowplane_engine.languages.bpmn.reading.source import Source

_SCOPES: Final = (Behavior.SCOPE, Behavior.CALL, Behavior.CATCH)
# A call such as `execution.getVariable("name")`. The name is missing if it is computed.
_VARIABLE_CALL: Final = re.compile(
    r"""Variable(?:Local)?(?:Typed)?\s*\(\s*(?:["']([^"']*)["']\s*(?:,\s*(?:true|false)\s*)?\))?"""
)


def read_settings(draft: Draft) -> None:
    """Read all settings of a process."""
    source = draft.source
    draft.process.is_camunda7 = True
    draft.process.version_tag = read_setting(draft.xml, "versionTag")
    if draft.process.root.start is None:
        draft.process.root.start = _choose_default_start(draft.process.start_events)
    for element, xml in draft.origins.items():
        loop = document.child(xml, "multiInstanceLoopCharacteristics")
        if loop is not None and element.body is not None:
            element.camunda7 = Settings()
            ActivityReader(source, xml, element, element.camunda7).read_loop(loop)
            if _read_element(draft, xml, element.body).outputs:
                source.problems.add(xml, "repeats, so it cannot have output parameters: put it into a subprocess")
        else:
            _read_element(draft, xml, element)
    for xml in document.descendants(draft.xml, "sequenceFlow"):
        listeners = read_listeners(source, xml, "execution", "take").get("take")
        flow = draft.process.flows.get(document.attribute(xml, "id"))
        if not listeners or (flow is None and document.attribute(xml, "id")):
            continue
        if flow is None or _is_event_gateway(draft, flow.source):
            source.problems.add(xml, "has a listener that would never run: move it to the element after the flow")
        elif flow.source.camunda7 is not None:
            flow.source.camunda7.flow_listeners[flow.id] = listeners
    _warn_of_beans(draft)


def _warn_of_beans(draft: Draft) -> None:
    """`${a.b}` reads a variable or a bean. Unless the model sets `a`, only its author knows which."""
    variables: set[str] = set()
    for element in draft.origins:
        if element.loop is not None:
            variables.add(element.loop.item_name)
        activity = element.body or element
        if activity.decision is not None:
            variables.add(activity.decision.result_name)
        if settings := activity.camunda7:
            variables.update((settings.result_name, settings.code_name, settings.message_name))
            variables.update(parameter.name for parameter in (*settings.inputs, *settings.outputs))
            variables.update(transfer.target for transfer in settings.returned)
            variables.update(field.id for field in settings.fields)
    for name, xml in draft.source.juel_objects.items():
        if name not in variables:
            text = f"uses {shorten(name)!r}, which must be a variable. If it is a bean, send its values as a variable"
            draft.source.warnings.add(xml, WarningCode.POSSIBLE_BEAN, text)
    draft.source.juel_objects.clear()


def _choose_default_start(starts: list[Element]) -> Element | None:
    """Return where a request or a call starts a process whose start events all have a trigger."""
    timers = [start for start in starts if start.event and start.event.type is EventType.TIMER]
    candidates = timers or starts
    if len(candidates) == 1:
        return candidates[0]
    return None


def _is_event_gateway(draft: Draft, element: Element) -> bool:
    return document.kind(draft.origins[element]) == "eventBasedGateway"


def _read_element(draft: Draft, xml: XmlElement, element: Element) -> Settings:
    source = draft.source
    settings = element.camunda7 = Settings()
    settings.inputs = read_parameters(source, xml, "input")
    settings.outputs = read_parameters(source, xml, "output")
    of_task = read_listeners(source, xml, "task", "create", "complete")
    settings.listeners = read_listeners(source, xml, "execution", "start", "end") | of_task
    settings.fields = read_fields(source, xml)
    _read_work(ActivityReader(source, xml, element, settings), xml, element)
    if element.event is not None:
        _read_event(source, xml, element, settings)
    is_after_gateway = any(_is_event_gateway(draft, before) for before in draft.sources[element])
    if is_after_gateway and element.incoming > 1:
        source.problems.add(xml, "follows an event-based gateway, so it can have no other incoming flow")
    # A joining gateway is still a PASS here.
    settings.starts_late = element.behavior is Behavior.PASS or is_after_gateway
    is_repeated = element.scope is not None and element.scope.body is element
    has_own = settings.inputs or settings.outputs or element.catches or read_setting(xml, "type")
    settings.is_scope = bool(has_own) or is_repeated or element.behavior in _SCOPES
    return settings


def _read_work(reader: ActivityReader, xml: XmlElement, element: Element) -> None:
    match document.kind(xml):
        case "businessRuleTask" if read_setting(xml, "decisionRef"):
            reader.read_decision()
        case "serviceTask" | "sendTask" | "businessRuleTask":
            reader.read_service(xml)
        case "scriptTask":
            reader.read_script()
        case "userTask":
            reader.read_user_task()
        case "callActivity":
            reader.read_call()
        case "startEvent":
            reader.read_start_form()
        case kind if kind in THROWING:
            for definition in document.children(xml, "messageEventDefinition"):
                reader.read_service(definition)


def _read_event(source: Source, xml: XmlElement, element: Element, settings: Settings) -> None:
    event = element.event
    assert event is not None
    if event.type is EventType.MESSAGE and element not in element.process.start_events:
        event.correlation_key = CORRELATION_KEY
    kind = event.type.value
    for definition in document.children(xml, f"{kind}EventDefinition"):
        settings.code_name = read_setting(definition, f"{kind}CodeVariable")
        settings.message_name = read_setting(definition, f"{kind}MessageVariable")
        settings.passed = read_transfers(source, xml, definition, "in")
        error = source.definitions.get(document.reference(definition, "errorRef"))
        if error is not None and element.behavior is Behavior.THROW and (text := read_setting(error, "errorMessage")):
            settings.error_message = source.read_juel(xml, "an error message", text)
        if event.condition is not None:
            event.condition = _read_condition(source, xml, definition, event.condition.expression.text)


def _read_condition(source: Source, xml: XmlElement, definition: XmlElement, text: str) -> Condition:
    expression = EventCondition(text)
    names = expression.names.union(_VARIABLE_CALL.findall(text))
    if name := read_setting(definition, "variableName"):
        names = frozenset([name])
    if "" in names:
        source.problems.add(xml, "computes the name of a variable in its condition: set the event's variable name")
    changes = set(read_setting(definition, "variableEvents").replace(",", " ").split()) or {"create", "update"}
    if changes == {"delete"} or changes - {"create", "update", "delete"}:
        source.problems.add(xml, "waits for a variable event that never occurs here: use create or update")
    return Condition(expression, names, sees_creation="create" in changes, sees_update="update" in changes)
