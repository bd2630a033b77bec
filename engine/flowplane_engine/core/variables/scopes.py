"""Which scopes' variables an element instance sees: its own, then those around it, up to its process instance."""

from __future__ import annotations

from typing import TYPE_CHECKING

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
    while not instance.is_compensating:
        yield instance
        if instance.element.scope is None:
            return
        assert instance.parent is not None
        instance = instance.parent
    if runs_handlers_together(instance):
        yield from _scopes_around_handler(instance)
        return
    # A handler runs within its completed activity and the throw event, but the model has it beside that activity.
    around = {scope.id for scope in list_scopes(instance.element)}
    for ancestor in ancestors_of(instance):
        if ancestor is not instance and (ancestor.element.id in around or ancestor.is_process_instance):
            yield ancestor


def runs_handlers_together(instance: ElementInstance) -> bool:
    """Return whether an activity's own handler is running by Camunda 7's rules (`core.execution.compensation`)."""
    return instance.is_compensating and instance.last_child is not None and instance.last_child.position >= 0


def _scopes_around_handler(compensated: ElementInstance) -> Iterator[ElementInstance]:
    """Camunda 7 shows a handler all that the throwing event sees. Of its activity, only a loop's counters stay."""
    is_in_handler = True
    for ancestor in ancestors_of(compensated):
        if not (is_in_handler and ancestor.is_compensating and ancestor.element.loop is None):
            yield ancestor
        is_in_handler = not ancestor.is_compensating


def _has_handler(compensated: ElementInstance) -> bool:
    """Return whether an activity has a compensation handler, or still runs one that a migration has detached."""
    child = compensated.first_child
    return compensated.element.compensation_handler is not None or (child is not None and not child.is_compensating)


def list_scopes(element: Element) -> list[Element]:
    """Return the scopes around an element, the innermost first."""
    if element.scope is None:
        return []
    return [element.scope, *list_scopes(element.scope)]
