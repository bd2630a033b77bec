"""Reads the settings of an ad hoc subprocess, and checks what it may contain."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.bpmn import agent_settings, document
from flowplane_engine.languages.bpmn.graph import AdHoc, Behavior
from flowplane_engine.languages.bpmn.reading.activities import find_result_variable, read_task_definition
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.languages.feel.ai_parameters import describe_parameter, find_ai_calls
from flowplane_engine.languages.feel.names import find_variables

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element, Mapping
    from flowplane_engine.languages.bpmn.reading.draft import Draft
    from flowplane_engine.languages.bpmn.reading.source import Source


def read_ad_hoc(source: Source, xml: XmlElement, outputs: list[Mapping]) -> AdHoc:
    """Return the settings of an ad hoc subprocess. `list_elements` completes them."""
    if document.flag(xml, "triggeredByEvent"):
        source.problems.add(xml, "cannot be an event subprocess")
    settings = document.extension(xml, "adHoc")
    element_ids, results_name, result_text = (
        "" if settings is None else document.attribute(settings, name)
        for name in ("activeElementsCollection", "outputCollection", "outputElement")
    )
    if bool(results_name) != bool(result_text):
        source.problems.add(xml, "needs both an output collection and an output element, or neither")
    result = source.read_expression(xml, "an output element", result_text or "null")
    condition = document.child(xml, "completionCondition")
    text = "" if condition is None else document.text(condition)
    worker = None if document.extension(xml, "taskDefinition") is None else read_task_definition(source, xml)
    if worker is not None:
        source.recent_feature = "Ad hoc subprocesses with a job worker"
    if worker is not None and (element_ids or text):
        source.problems.add(xml, "has a job worker, so it cannot have active elements or a completion condition")
    completion_condition = source.read_expression(xml, "a completion condition", text) if text else None
    # These expressions cannot see into a flow, so their variables must leave it.
    outer_expressions = filter(None, [completion_condition, *(mapping.source for mapping in outputs)])
    local_names = find_variables(result).difference([results_name], *map(find_variables, outer_expressions))
    agent_names: frozenset[str] = frozenset()
    kept_names: frozenset[str] = frozenset()
    if agent_settings.may_be_agent(xml):
        agent_names = agent_settings.OWN_VARIABLES
        # In a flow, a tool's value would hide the one that an inner agent is meant to get.
        kept_names = agent_names.difference(agent_settings.list_inherited_inputs(xml))
    return AdHoc(
        worker=worker,
        element_ids=source.read_expression(xml, "an active elements collection", element_ids or "[]"),
        completion_condition=completion_condition,
        local_names=local_names,
        cancels_remaining=document.flag(xml, "cancelRemainingInstances", default=True),
        results_name=results_name,
        result=result,
        own_result_name=find_result_variable(result),
        agent_names=agent_names,
        kept_names=kept_names,
    )


def list_elements(draft: Draft) -> None:
    """Tell each ad hoc subprocess of a connected graph what can be activated in it."""
    descriptions: dict[AdHoc, list[dict[str, Any]]] = {}
    for element, xml in draft.origins.items():
        ad_hoc = None if element.scope is None else element.scope.ad_hoc
        if ad_hoc is not None and _can_be_activated(xml):
            ad_hoc.elements[element.id] = element
            if not element.incoming:
                descriptions.setdefault(ad_hoc, []).append(_describe(draft, element, xml))
    for ad_hoc, described in descriptions.items():
        ad_hoc.description = encode_json(described)


def _can_be_activated(xml: XmlElement) -> bool:
    is_started_otherwise = document.flag(xml, "triggeredByEvent") or document.flag(xml, "isForCompensation")
    return not is_started_otherwise and document.kind(xml) != "boundaryEvent"


def _describe(draft: Draft, element: Element, xml: XmlElement) -> dict[str, Any]:
    properties = document.extensions(xml, "properties", "property")
    return {
        "elementId": element.id,
        "elementName": document.attribute(xml, "name"),
        "documentation": "\n".join(map(document.text, document.children(xml, "documentation"))),
        "properties": {it.get("name", ""): it.get("value", "") for it in properties},
        "parameters": _list_parameters(draft, element, xml),
    }


def _list_parameters(draft: Draft, element: Element, xml: XmlElement) -> list[dict[str, Any]]:
    activity = element.body if element.loop is not None and element.body is not None else element
    parameters = []
    for mapping in activity.inputs[: activity.mapped_inputs]:
        try:
            parameters += [describe_parameter(call) for call in find_ai_calls(mapping.source)]
        except ValueError as needed:
            draft.problems.add(xml, f"calls fromAi, which needs {needed}")
    return parameters


def check_joins(draft: Draft) -> None:
    """Report parallel gateways that would wait forever, because each activation has its own tokens."""
    beginnings = _find_beginnings(draft)
    for element in beginnings:
        if element.behavior is Behavior.JOIN and document.kind(draft.origins[element]) == "parallelGateway":
            before = (beginnings.get(source, set()) for source in draft.sources[element])
            ids = sorted({first.id for firsts in before if len(firsts) == 1 for first in firsts})
            if len(ids) > 1:
                reason = f"joins {ids[0]!r} and {ids[1]!r}, which are activated separately"
                draft.problems.add(draft.origins[element], f"{reason}: put a parallel gateway before them")


def _find_beginnings(draft: Draft) -> dict[Element, set[Element]]:
    """Return the first elements of the ad hoc flows that reach each element; at most two, which keeps this linear."""
    beginnings: dict[Element, set[Element]] = {}
    for first in draft.origins:
        if first.scope is None or first.scope.behavior is not Behavior.AD_HOC_FLOW or draft.sources[first]:
            continue
        waiting = [first]
        while waiting:
            element = waiting.pop()
            known = beginnings.setdefault(element, set())
            if first not in known and len(known) < 2:
                known.add(first)
                waiting += [*element.catches, *(flow.target for flow in element.outgoing)]
    return beginnings
