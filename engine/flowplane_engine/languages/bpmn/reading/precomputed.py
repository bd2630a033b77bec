"""Precomputes where tokens join and which elements need variables, so that the core need not do so per token."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Behavior

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.graph import Element, EventDefinition
    from flowplane_engine.languages.bpmn.reading.draft import Draft


def complete_graph(draft: Draft) -> None:
    """Set the attributes that depend on all flows together."""
    for element, xml in draft.origins.items():
        kind = document.kind(xml)
        element.is_exclusive = kind == "exclusiveGateway"
        if element.is_exclusive and not document.reference(xml, "default") and element.camunda7 is None:
            # If exactly one of several flows has no condition, it is the default flow.
            plain = [flow for flow in element.outgoing if flow.condition is None]
            if len(plain) == 1 and len(element.outgoing) > 1:
                element.default_flow = plain[0]
        elif kind == "eventBasedGateway":
            element.catches = [flow.target for flow in element.outgoing]
            element.outgoing = []
        elif kind in ("parallelGateway", "inclusiveGateway") and element.incoming > 1:
            element.behavior = Behavior.JOIN
            if kind == "inclusiveGateway" and element.scope is not None:
                element.upstream = _find_upstream(draft, element)
                element.scope.has_inclusive_join = True
    for node in draft.process.elements:
        if node is not None:
            node.is_unconditional = _is_unconditional(node)
            node.reads_variables = _reads_variables(node)
            node.has_conditions = any(catcher.condition is not None for catcher in node.catches)


def _find_upstream(draft: Draft, gateway: Element) -> frozenset[Element]:
    """Return all elements from which a token can reach a gateway without passing it."""
    visited = {gateway}
    waiting = [gateway]
    while waiting:
        for source in draft.sources[waiting.pop()]:
            if source not in visited:
                visited.add(source)
                waiting.append(source)
    return frozenset(visited - {gateway})


@lru_cache(maxsize=10_000)
def find_flows_into(gateway: Element, source: Element) -> frozenset[int]:
    """Return the incoming flows of a gateway on which a token from `source` can come."""
    indexes: set[int] = set()
    visited = {gateway, source}
    waiting = [source]
    while waiting:
        element = waiting.pop()
        indexes.update(flow.index for flow in element.outgoing if flow.target is gateway)
        following = {*element.catches, *(flow.target for flow in element.outgoing)} - visited
        visited |= following
        waiting += following
    return frozenset(indexes)


def _is_unconditional(element: Element) -> bool:
    if len(element.outgoing) > 1 and (element.is_exclusive or element.default_flow is not None):
        return False
    return all(flow.condition is None for flow in element.outgoing)


def _reads_variables(element: Element) -> bool:
    if element.inputs or element.behavior in (Behavior.LOOP, Behavior.AD_HOC, Behavior.CALL, Behavior.DECIDE):
        return True
    if element.job is not None:
        job = element.job
        expressions = [job.type, job.retries, *job.computed_headers.values()]
        if job.priority is not None:
            expressions.append(job.priority)
        if not all(expression.is_constant for expression in expressions):
            return True
    used = [*element.catches, element] if element.behavior is Behavior.THROW else element.catches
    return not all(candidate.event is None or _is_constant(candidate.event) for candidate in used)


def _is_constant(event: EventDefinition) -> bool:
    return event.name.is_constant and event.correlation_key.is_constant and event.timer.is_constant
