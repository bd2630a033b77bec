"""What a model says about the races between its timers, messages and signals."""

from __future__ import annotations

from collections import defaultdict
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

from flowplane_engine.languages.bpmn.graph import Behavior, Element, EventType, Process

_PUBLISHED: Final = (EventType.MESSAGE, EventType.SIGNAL)
_DISRUPTIVE: Final = (EventType.TERMINATE, EventType.ERROR, EventType.ESCALATION, EventType.SIGNAL)
_PROPAGATED: Final = (EventType.ERROR, EventType.ESCALATION)


class RaceFacts(NamedTuple):
    """The facts of one version. Elements are named by their indexes, so that the cache keeps no model alive.

    Attributes:
        listens: an instance may wait for a message or signal, itself or in a process that it calls.
        has_races: a delay can change an instance's path, because it listens or has several timers.
        disruptive: the elements whose token can go on to end a parallel branch, or to decide by its variables.
        last_joins: for an element, the joins behind which its token can end the branches that do not meet there.
    """

    listens: bool
    has_races: bool
    disruptive: frozenset[int]
    last_joins: dict[int, set[int]]


_facts: WeakKeyDictionary[Process, RaceFacts] = WeakKeyDictionary()


def find_race_facts(process: Process) -> RaceFacts:
    """Return the facts of a version, which are computed once."""
    facts = _facts.get(process)
    if facts is None:
        elements = [process.root, *filter(None, process.elements)]
        disruptive, last_joins = _find_disruptive(elements)
        listens = any(map(_listens, elements))
        has_races = listens or _has_several_timers(elements)
        facts = RaceFacts(listens, has_races, frozenset(it.index for it in disruptive), last_joins)
        _facts[process] = facts
    return facts


def leads_to_itself(element: Element) -> bool:
    """Return whether sequence flows can bring a token back to an element."""
    reached: set[Element] = set()
    pending = [element]
    while pending and element not in reached:
        source = pending.pop()
        targets = {flow.target for it in (source, *source.catches) for flow in it.outgoing} - reached
        reached |= targets
        pending += targets
    return element in reached


def _listens(element: Element) -> bool:
    return element.call is not None or any(it.event and it.event.type in _PUBLISHED for it in element.catches)


def _has_several_timers(elements: list[Element]) -> bool:
    timers = {it for element in elements for it in element.catches if it.event and it.event.type is EventType.TIMER}
    return len(timers) > 1


def _find_disruptive(elements: list[Element]) -> tuple[set[Element], dict[int, set[int]]]:
    """Search backwards from what ends other tokens, and return `disruptive` and `last_joins`."""
    if any(element.has_conditions for element in elements):
        # Any write of a variable may trigger a conditional event.
        return set(elements), {}
    predecessors = _find_predecessors(elements)
    catches_throws = any(it.event and it.event.type in _PROPAGATED for element in elements for it in element.catches)
    ending = [it for it in elements if _ends_others(it) or (catches_throws and it.call is not None)]
    found = _search_back(ending, predecessors, stops_at_joins=True)
    last_joins: dict[int, set[int]] = {}
    for join in found:
        if join.behavior is Behavior.JOIN:
            for element in _search_back([join], predecessors, stops_at_joins=False):
                last_joins.setdefault(element.index, set()).add(join.index)
    # The condition behind a timer may read what a message in another branch writes.
    deciding = [it for it in elements if any(flow.condition is not None for flow in it.outgoing)]
    before_conditions = _search_back(deciding, predecessors, stops_at_joins=True)
    return found | {it for it in before_conditions if it.event and it.event.type is EventType.TIMER}, last_joins


def _find_predecessors(elements: list[Element]) -> defaultdict[Element | None, list[Element]]:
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
    return predecessors


def _search_back(
    pending: list[Element], predecessors: defaultdict[Element | None, list[Element]], *, stops_at_joins: bool
) -> set[Element]:
    found = set()
    while pending:
        element = pending.pop()
        if element not in found:
            found.add(element)
            if not (stops_at_joins and element.behavior is Behavior.JOIN):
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
