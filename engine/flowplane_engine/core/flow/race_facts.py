"""What a model says about the races between its timers, messages and signals."""

from __future__ import annotations

from collections import defaultdict
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

from flowplane_engine.languages.bpmn.graph import Behavior, Element, EventType, Process

_PUBLISHED: Final = (EventType.MESSAGE, EventType.SIGNAL)
_DISRUPTIVE: Final = (EventType.TERMINATE, EventType.ERROR, EventType.ESCALATION, EventType.SIGNAL)
_WORKING: Final = (Behavior.JOB, Behavior.CALL, Behavior.AD_HOC)


class RaceFacts(NamedTuple):
    """The facts of one version. Elements are named by their indexes, so that the cache keeps no model alive.

    Attributes:
        listens: an instance may wait for a message or signal, itself or in a process that it calls.
        disruptive: the elements whose token can go on to end a parallel branch.
        working: the elements in which a worker or a person may have something to do.
    """

    listens: bool
    disruptive: frozenset[int]
    working: frozenset[int]


_facts: WeakKeyDictionary[Process, RaceFacts] = WeakKeyDictionary()


def find_race_facts(process: Process) -> RaceFacts:
    """Return the facts of a version, which are computed once."""
    facts = _facts.get(process)
    if facts is None:
        elements = [process.root, *filter(None, process.elements)]
        working = _add_scopes([it for it in elements if it.behavior in _WORKING or it.listeners])
        facts = RaceFacts(
            listens=any(map(_listens, elements)),
            disruptive=frozenset(element.index for element in _find_disruptive(elements)),
            working=frozenset(element.index for element in working),
        )
        _facts[process] = facts
    return facts


def _listens(element: Element) -> bool:
    return element.call is not None or any(it.event and it.event.type in _PUBLISHED for it in element.catches)


def _add_scopes(elements: list[Element]) -> set[Element]:
    """Return some elements together with all that are around them."""
    found = set()
    while elements:
        element = elements.pop()
        found.add(element)
        if element.scope is not None and element.scope not in found:
            elements.append(element.scope)
    return found


def _find_disruptive(elements: list[Element]) -> set[Element]:
    """Search backwards from what ends other tokens. A join stops the search, because it waits for those tokens."""
    if any(element.has_conditions for element in elements):
        # Any write of a variable may trigger a conditional event.
        return set(elements)
    predecessors: defaultdict[Element | None, list[Element]] = defaultdict(list)
    for element in elements:
        successors = [flow.target for flow in element.outgoing] + element.catches
        scope = element.scope
        if not element.outgoing:
            while scope is not None and not scope.outgoing:
                scope = scope.scope
            if scope is not None:
                successors += [flow.target for flow in scope.outgoing]
        for successor in (*successors, element.start, element.body):
            predecessors[successor].append(element)
    found = set()
    pending = list(filter(_ends_others, elements))
    while pending:
        element = pending.pop()
        if element not in found and element.behavior is not Behavior.JOIN:
            found.add(element)
            pending += predecessors[element]
    return found


def _ends_others(element: Element) -> bool:
    if element.behavior is Behavior.THROW and element.event is not None and element.event.type in _DISRUPTIVE:
        return True
    scope = element.scope
    while scope is not None:
        if scope.ad_hoc is not None or (scope.loop is not None and scope.loop.completion_condition is not None):
            return True
        scope = scope.scope
    return False
