"""Which scopes' variables an element instance sees: its own, then those around it, up to its process instance."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn.graph import EventType

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element

# Stops runaway growth of the parallel tokens in one scope. A client can give an ad hoc subprocess as many results.
MAX_TOKENS_IN_A_SCOPE = 10_000


def ancestors_of(instance: ElementInstance) -> Iterator[ElementInstance]:
    """Yield an instance, and all instances around it in its process instance."""
    yield instance
    while instance.element.scope is not None:
        assert instance.parent is not None
        instance = instance.parent
        yield instance


def scopes_of(instance: ElementInstance) -> Iterator[ElementInstance]:
    """Yield the instances whose variables this one sees, the innermost first."""
    if instance.is_compensating and not _has_handler(instance):
        yield instance
    inner = None
    while not instance.is_compensating:
        yield instance
        if instance.element.scope is None:
            return
        assert instance.parent is not None
        inner = instance
        instance = instance.parent
    inner = inner or instance.last_child
    if inner is not None and undoes_as_camunda7(inner):
        yield from _scopes_around_handler(inner)
        return
    # A handler runs within its completed activity and the throw event, but the model has it beside that activity.
    around = {scope.id for scope in list_scopes(instance.element)}
    for ancestor in ancestors_of(instance):
        if ancestor is not instance and (ancestor.element.id in around or ancestor.is_process_instance):
            yield ancestor


def undoes_as_camunda7(instance: ElementInstance) -> bool:
    """Return whether an instance is a handler that runs by Camunda 7's rules (`core.execution.compensation`).

    What a handler's error has started in a completed subprocess counts too.
    """
    parent = instance.parent
    if parent is None or instance.is_compensating:
        return False
    if parent.is_compensating:
        return instance.position >= 0 or instance.element.scope is parent.element
    return is_in_compensation_event(instance)


def is_in_compensation_event(instance: ElementInstance) -> bool:
    """Return whether an instance runs directly inside the event that has thrown a compensation."""
    event = None if instance.parent is None else instance.parent.element.event
    return event is not None and event.type is EventType.COMPENSATION


def find_model_scope(instance: ElementInstance) -> ElementInstance | None:
    """Return the instance of the scope in which the model has a handler or a compensated activity."""
    return next((it for it in ancestors_of(instance) if it.element is instance.element.scope), None)


def _scopes_around_handler(handler: ElementInstance) -> Iterator[ElementInstance]:
    """Camunda 7 shows a handler all that the throwing event sees. Of its activity, only a loop's counters stay."""
    for inner, ancestor in pairwise(ancestors_of(handler)):
        is_own_activity = ancestor.is_compensating and inner.element.scope is not ancestor.element
        if not is_own_activity or ancestor.element.loop is not None:
            yield ancestor


def _has_handler(compensated: ElementInstance) -> bool:
    """Return whether an activity has a compensation handler, or still runs one that a migration has detached."""
    child = compensated.first_child
    return compensated.element.compensation_handler is not None or (child is not None and not child.is_compensating)


def list_scopes(element: Element) -> list[Element]:
    """Return the scopes around an element, the innermost first."""
    if element.scope is None:
        return []
    return [element.scope, *list_scopes(element.scope)]
