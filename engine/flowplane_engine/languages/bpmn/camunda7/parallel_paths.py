"""Finds the parts of a process that can run beside each other, and what differs there from Camunda 7.

Conditions are not evaluated, so every path that the diagram allows counts.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.difference_table import ParallelPaths
from flowplane_engine.languages.bpmn.camunda7.expression_differences import list_variable_calls
from flowplane_engine.languages.bpmn.dialects import read_setting
from flowplane_engine.languages.bpmn.graph import Behavior, EventType, TimerKind
from flowplane_engine.languages.bpmn.problems import shorten

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from flowplane_engine.languages.bpmn.camunda7.difference_table import Finding
    from flowplane_engine.languages.bpmn.graph import Element, SequenceFlow
    from flowplane_engine.languages.bpmn.reading.draft import Draft

# Each fork is followed to the end of its scope. This bounds the time for a model with thousands of them.
_MAX_STEPS: Final = 200_000
_WAITING: Final = (Behavior.JOB, Behavior.CATCH, Behavior.JOIN, Behavior.CALL)
_ENDING_OTHERS: Final = (EventType.TERMINATE, EventType.ERROR, EventType.ESCALATION)


class _TooLarge(Exception):
    pass


@dataclass(slots=True)
class _Effects:
    """What a path does before Camunda 7 would leave it for the next one.

    Attributes:
        code: a delegate or a script, which may use any variable.
        ending: an event that ends the other paths.
    """

    reads: set[str] = field(default_factory=set)
    writes: set[str] = field(default_factory=set)
    code: Element | None = None
    ending: Element | None = None


class PathCheck:
    """Follows the paths of each fork.

    Attributes:
        findings: the differences at forks and joins.
        is_complete: whether all forks were followed. Otherwise everything counts as parallel.
    """

    def __init__(self, draft: Draft) -> None:
        self._draft = draft
        self._steps = 0
        self._parallel: set[Element | SequenceFlow] = set()
        # A scope whose event subprocess does not interrupt runs all its elements beside that.
        self._shared_scopes: set[Element | None] = set()
        self._found: dict[Element, dict[ParallelPaths, Finding]] = {}
        self.is_complete = True
        try:
            for element in draft.origins:
                self._check(element)
        except _TooLarge:
            self.is_complete = False
        self.findings = {element: list(found.values()) for element, found in self._found.items()}

    def is_parallel(self, part: Element | SequenceFlow, scope: Element | None) -> bool:
        """Return whether another token can be in its scope at the same time."""
        return part in self._parallel or scope in self._shared_scopes or not self.is_complete

    def _add(self, element: Element, difference: ParallelPaths, **fields: str) -> None:
        self._found.setdefault(element, {}).setdefault(difference, difference.describe(**fields))

    def _spend(self, steps: int) -> None:
        self._steps += steps
        if self._steps > _MAX_STEPS:
            raise _TooLarge

    def _check(self, element: Element) -> None:
        if element.compensation_handler is not None:
            self._parallel.add(element.compensation_handler)
        if element.behavior is Behavior.SCOPE and element.event and not element.is_interrupting:
            self._shared_scopes.add(element.scope)
        taken_together = [flow for flow in element.outgoing if flow is not element.default_flow]
        if len(taken_together) > 1 and not element.is_exclusive:
            self._check_fork(element, [[flow] for flow in taken_together])
            self._check_order(element, taken_together)
        for event in _list_events(element):
            if not event.is_interrupting:
                self._parallel.add(event)
                others = [flow for flow in _list_exits(element) if flow.source is not event]
                self._check_fork(element, [event.outgoing, others])
                if _can_repeat(event):
                    self._check_repeated(element, event)

    def _follow(self, flows: list[SequenceFlow], ends: Collection[Element]) -> list[SequenceFlow]:
        """Return these flows and all that follow them, up to some elements."""
        followed = list(flows)
        seen = set()
        for flow in followed:
            self._spend(1)
            if flow.target not in seen and flow.target not in ends:
                seen.add(flow.target)
                self._spend(len(flow.target.catches))
                followed += _list_exits(flow.target)
        return followed

    def _check_fork(self, fork: Element, paths: list[list[SequenceFlow]]) -> None:
        reached: Counter[Element] = Counter()
        for path in paths:
            reached.update({it.target for it in self._follow(path, {fork}) if it.target.behavior is Behavior.JOIN})
        # After a join of all paths, one token is left.
        closing = {join for join, count in reached.items() if count == len(paths)} | {fork}
        flows = self._follow([flow for path in paths for flow in path], closing)
        self._parallel.update(flows)
        for element in {flow.target for flow in flows}:
            self._parallel.update((element, *_list_events(element)))
        meeting = {join for join, count in reached.items() if count > 1} | {fork}
        taken: set[SequenceFlow] = set()
        for path in paths:
            flows = self._follow(path, meeting)
            for flow in flows:
                if flow in taken and self._is_parallel_join(flow.target):
                    self._add(flow.target, ParallelPaths.COUNTED_TOKENS, source=flow.source.label)
            taken.update(flows)
            for join in {it.target for it in flows if it.target in meeting and it.target.upstream} - {fork}:
                self._check_exits(join, flows)

    def _check_repeated(self, activity: Element, event: Element) -> None:
        for flow in self._follow(event.outgoing, {activity}):
            if self._is_parallel_join(flow.target):
                self._add(flow.target, ParallelPaths.COUNTED_TOKENS, source=event.label)
                return

    def _is_parallel_join(self, element: Element) -> bool:
        return element.behavior is Behavior.JOIN and not element.upstream

    def _check_exits(self, join: Element, flows: list[SequenceFlow]) -> None:
        """Look for the place at which a token that an inclusive gateway waits for can take another way."""
        self._spend(len(flows))
        for element in dict.fromkeys(flow.target for flow in flows if flow.target in join.upstream):
            ways = [it for it in _list_events(element) if it.is_interrupting]
            if not element.is_unconditional:
                ways += [flow.target for flow in element.outgoing]
            if any(it is not join and it not in join.upstream for it in ways):
                self._add(join, ParallelPaths.ENDED_PATH, exit=element.label)

    def _check_order(self, fork: Element, flows: list[SequenceFlow]) -> None:
        earlier = _Effects()
        for flow in flows:
            effects = self._find_effects(flow)
            if cause := _explain_conflict(earlier, effects) or _explain_conflict(effects, earlier):
                self._add(fork, ParallelPaths.ORDER, cause=cause)
                return
            earlier.reads |= effects.reads
            earlier.writes |= effects.writes
            earlier.code = earlier.code or effects.code
            earlier.ending = earlier.ending or effects.ending

    def _find_effects(self, first: SequenceFlow) -> _Effects:
        effects = _Effects()
        waiting: list[Element] = []
        self._take(first, effects, waiting)
        seen = {first.source}
        for element in waiting:
            self._spend(1)
            if element in seen:
                continue
            seen.add(element)
            if not self._run(element, effects):
                continue
            if inner := (element.body or element).start:
                waiting.append(inner)
                continue
            last = element
            while not last.outgoing and last.scope is not None and last.scope is not first.source.scope:
                last = last.scope
            for flow in last.outgoing:
                self._take(flow, effects, waiting)
        return effects

    def _take(self, flow: SequenceFlow, effects: _Effects, waiting: list[Element]) -> None:
        self._note_expressions(flow.id, effects)
        waiting.append(flow.target)

    def _run(self, element: Element, effects: _Effects) -> bool:
        """Note what an element does at once, and return whether Camunda 7 then stays on its path."""
        xml = self._draft.origins[element]
        activity = element.body or element
        settings = activity.camunda7
        if settings is None or "true" in (read_setting(xml, "asyncBefore"), read_setting(xml, "async")):
            return False
        is_code = activity.job is not None and not _waits_for_others(xml)
        if activity.behavior in _WAITING and not is_code:
            later = [value for _, value in settings.outputs] + [it.source for it in settings.returned]
            later += [*settings.listeners.get("end", ()), *settings.listeners.get("complete", ())]
            self._note_expressions(element.id, effects, {id(it) for it in later})
            return False
        self._note_expressions(element.id, effects)
        effects.writes.update(name for name, _ in settings.outputs)
        if name := activity.decision.result_name if activity.decision else settings.result_name:
            effects.writes.add(name)
        if is_code:
            effects.code = element
        if element.behavior is Behavior.THROW and element.event and element.event.type in _ENDING_OTHERS:
            effects.ending = element
        return read_setting(xml, "asyncAfter") != "true"

    def _note_expressions(self, element_id: str, effects: _Effects, skipped: Collection[int] = ()) -> None:
        expressions = [it for it in self._draft.source.juel_by_id.get(element_id, ()) if id(it) not in skipped]
        self._spend(sum(len(it.text) // 10 + 1 for it in expressions))
        for expression in expressions:
            effects.reads |= expression.names
        for call in list_variable_calls(expressions):
            # Local variables belong to an element, or have a warning of their own.
            if not call.is_local:
                (effects.writes if call.writes else effects.reads).add(call.name)


def _explain_conflict(one: _Effects, other: _Effects) -> str:
    if shared := (one.writes & other.reads) | (one.writes & other.writes):
        return f"one sets {shorten(min(shared))!r}, which another uses"
    if one.code and (other.code or other.reads or other.writes):
        return f"{one.code.label} may share variables with another path"
    if one.ending and (other.code or other.writes):
        return f"{one.ending.label} may end another path halfway"
    return ""


def _waits_for_others(xml: document.XmlElement) -> bool:
    """Return whether an element with a job waits in Camunda 7 too. A delegate or a script does not."""
    holders = (xml, *document.children(xml, "messageEventDefinition"))
    return document.kind(xml) == "userTask" or any(read_setting(it, "type") for it in holders)


def _can_repeat(event: Element) -> bool:
    definition = event.event
    return definition is not None and (
        definition.type is not EventType.TIMER or definition.timer_kind is TimerKind.CYCLE
    )


def _list_events(element: Element) -> Iterator[Element]:
    """Yield an activity's boundary events, or the events behind a gateway."""
    return (it for it in element.catches if it is not element and it.scope is element.scope)


def _list_exits(element: Element) -> list[SequenceFlow]:
    return element.outgoing + [flow for event in _list_events(element) for flow in event.outgoing]
