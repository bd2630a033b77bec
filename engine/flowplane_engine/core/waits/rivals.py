"""Finds the waits of an instance tree whose order can decide its path."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final, TypeAlias, TypeGuard

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.tables.instances import FEW_CHILDREN, MessageSubscription, SignalSubscription, Timer

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element

Receiver: TypeAlias = MessageSubscription | SignalSubscription
Rival: TypeAlias = Timer | Receiver

# Among many tokens at one element, the oldest stand for all. Otherwise each of thousands would look at all others.
_SAMPLED_TOKENS: Final = 4


def list_rivals(wait: Rival, *, with_all_branches: bool = False) -> list[Rival]:
    """Return the waits that can end this one or be ended by it, and those for its correlation key's other messages.

    `with_all_branches` adds the other waits of its tree.
    """
    is_timer = type(wait) is Timer
    inner = wait.owner
    nested = _list_waits(inner, is_complete=is_timer)
    parallel: list[Rival] = []
    while (scope := inner.parent) is not None:
        nested += [other for other in scope.waits if isinstance(other, Rival)]
        if scope.child_count > 1:
            can_end_all = is_timer and is_disruptive(wait)
            for sibling in _sample_children(scope):
                if sibling is not inner:
                    parallel += _list_waits(sibling, is_complete=can_end_all and sibling.element is not inner.element)
        inner = scope
    rivals = []
    for other in nested:
        if other is wait:
            continue
        if _ends_owner(wait) or _ends_owner(other):
            rivals.append(other)
        else:
            parallel.append(other)
    if parallel and not (with_all_branches or is_disruptive(wait)):
        joins = _find_last_joins(wait)
        parallel = [it for it in parallel if shares_key(wait, it) or is_disruptive(it) or _find_last_joins(it) != joins]
    return rivals + parallel


def list_rivals_of_end(instance: ElementInstance) -> Iterator[Rival]:
    """Yield the waits that compete with an instance's end, as after a job's result."""
    yield from (wait for wait in instance.waits if isinstance(wait, Rival))
    inner = instance
    while (scope := inner.parent) is not None:
        waits = [wait for wait in scope.waits if isinstance(wait, Rival)]
        for sibling in _sample_children(scope):
            if sibling is not inner:
                waits += _list_waits(sibling, is_complete=False)
        yield from (wait for wait in waits if competes_with_end(wait, instance))
        inner = scope


def competes_with_end(wait: Rival, instance: ElementInstance) -> bool:
    """Return whether a wait can end an instance of its tree, or be ended by what follows that instance.

    A reminder on a surrounding scope does not hold up the work in it. It competes only with the end of that scope.
    A backlog there also competes with work that can go on to end the scope in another way, such as by an error.
    """
    if wait.owner is instance or is_disruptive(wait):
        return True
    if surrounds(wait.owner, instance):
        return _ends_owner(wait) or (takes_every_message(wait) and _can_disrupt(instance.element, instance))
    return _can_disrupt(instance.element, instance)


def interrupts(wait: Rival, instance: ElementInstance) -> bool:
    """Return whether a wait's event ends an instance at once."""
    return wait.element.is_interrupting and surrounds(wait.owner, instance)


def surrounds(scope: ElementInstance, instance: ElementInstance | None) -> bool:
    """Return whether an instance is a scope, or lies within it."""
    while instance is not None and instance is not scope:
        instance = instance.parent
    return instance is not None


def shares_key(wait: Rival, other: Rival) -> bool:
    """Return whether two waits are for different messages with one correlation key, which must keep their order."""
    if type(wait) is not MessageSubscription or type(other) is not MessageSubscription:
        return False
    return wait.correlation_key == other.correlation_key and wait.name != other.name


def takes_every_message(wait: Rival) -> TypeGuard[MessageSubscription]:
    """Return whether a wait is a non-interrupting message event, which can have a backlog."""
    return type(wait) is MessageSubscription and not wait.is_once


def _ends_owner(wait: Rival) -> bool:
    return wait.element is wait.owner.element or wait.element.is_interrupting


def is_disruptive(wait: Rival) -> bool:
    """Return whether a wait's token can go on to end a parallel branch, or to decide by its variables."""
    return _can_disrupt(wait.element, wait.owner)


def _can_disrupt(element: Element, owner: ElementInstance) -> bool:
    """Return whether an element's token can go on to end a parallel branch, also after its process has returned."""
    caller = owner.process_instance.parent
    while element.index not in find_race_facts(element.process).disruptive:
        if caller is None:
            return False
        element = caller.element
        caller = caller.process_instance.parent
    return True


def _find_last_joins(wait: Rival) -> set[tuple[int, int]]:
    """Return the `last_joins` of a wait and of its callers, each with the key of its process."""
    elements = [wait.element]
    inner = wait.owner
    while (caller := inner.process_instance.parent) is not None:
        elements.append(caller.element)
        inner = caller
    return {
        (it.process.key, join) for it in elements for join in find_race_facts(it.process).last_joins.get(it.index, ())
    }


def list_neighbours(instance: ElementInstance, *, is_complete: bool = False) -> Iterator[ElementInstance]:
    """Yield an instance, and those in, around and beside it. `is_complete` takes all of those in it."""
    yield from _walk(instance, is_complete=is_complete)
    inner = instance
    while (scope := inner.parent) is not None:
        yield scope
        for sibling in _sample_children(scope):
            if sibling is not inner:
                yield from _walk(sibling, is_complete=False)
        inner = scope


def _list_waits(top: ElementInstance, *, is_complete: bool) -> list[Rival]:
    return [wait for it in _walk(top, is_complete=is_complete) for wait in it.waits if isinstance(wait, Rival)]


def _walk(top: ElementInstance, *, is_complete: bool) -> Iterator[ElementInstance]:
    pending = [top]
    while pending:
        instance = pending.pop()
        yield instance
        if instance.child_count:
            pending += instance.children if is_complete else _sample_children(instance)


def _sample_children(scope: ElementInstance) -> list[ElementInstance]:
    if scope.child_count <= FEW_CHILDREN:
        return scope.children
    return [child for group in scope.group_children().values() for child in islice(group.values(), _SAMPLED_TOKENS)]
