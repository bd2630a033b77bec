"""Plays one instance on a scratch engine, in virtual time and within budgets. Test runs and replays both use this."""

from __future__ import annotations

import time
from collections import Counter
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

from flowplane_engine.core.commands.external_tasks import ExternalAction, ExternalWork
from flowplane_engine.core.flow.job_results import NO_RESULT, JobResult
from flowplane_engine.core.records import events as e
from flowplane_engine.core.tables.instances import Incident, Job, MessageSubscription, SignalSubscription, Timer
from flowplane_engine.languages.bpmn.agent_settings import BUILT_IN_WORKER
from flowplane_engine.languages.bpmn.graph import Behavior, EventType
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from flowplane_engine.core.engine import Engine, FinishedInstance
    from flowplane_engine.core.tables.instances import ElementInstance, Wait
    from flowplane_engine.languages.bpmn.graph import Element, Process, SequenceFlow

MAX_STEPS: Final = 20_000
MAX_WRITTEN_MEGABYTES: Final = 16
# Longer than any recorded instance has run, so that no job of a play times out.
_LOCK_MS: Final = 100 * 365 * 24 * 3600 * 1000
_WORKER: Final = "replay"
_WAITS: Final = (e.JobCreated, e.MessageSubscribed, e.SignalSubscribed, e.TimerStarted, e.IncidentRaised)

# What is the same in each version of a model: a number for the way to an element instance, through its scopes and
# calls, with each one's id and how many of that id its scope has had before.
Place: TypeAlias = int
# The place of a wait's owner, what the wait is for, and how many of these the owner has had before.
WaitPlace: TypeAlias = tuple[Place, str, int]
Places: TypeAlias = dict[tuple[Place, str, int], Place]


class OverBudget(Exception):
    """The instance has used up its steps or its memory. The text says which, as a sentence."""


class OutOfTime(Exception):
    """The job's deadline has come."""


class Action(Enum):
    """What an input does to a wait."""

    COMPLETE = auto()
    FAIL = auto()
    THROW_ERROR = auto()
    # Sends the message or the signal, or fires the timer at the present time.
    TRIGGER = auto()
    RESOLVE = auto()


class Answer(NamedTuple):
    """An input for a wait.

    Attributes:
        local_variables: those that a worker of Camunda 7 gives to its task alone.
        attributes: those that people have changed in a user task, which the listeners of Camunda 7 can read.
    """

    action: Action
    variables: bytes = NO_VARIABLES
    code: str = ""
    message: str = ""
    result: JobResult = NO_RESULT
    local_variables: bytes = NO_VARIABLES
    attributes: Mapping[str, str] | None = None


@dataclass(slots=True, eq=False)
class Step:
    """An element instance, also after its end. `flow` has led to it."""

    key: int
    element: Element
    parent: Step | None
    place: Place
    flow: SequenceFlow | None
    exit: e.Exit | None = None

    @property
    def shown(self) -> Element:
        """The element that a diagram has for it."""
        if self.element.behavior is Behavior.AD_HOC_FLOW and self.element.scope is not None:
            return self.element.scope
        return self.element


class Play:
    """One instance with those that it calls. After `OverBudget` or `OutOfTime`, its engine takes no further command.

    Attributes:
        steps: in the order of their beginnings.
        flows: those that tokens have taken.
        waits: the open jobs, subscriptions, timers and incidents.
        opened: the places of the waits that the last input has added.
        events: those of the last input.
        end: the instance, once it has ended.
    """

    def __init__(self, engine: Engine, deadline: float, places: Places | None = None) -> None:
        """Two plays with the same `places` can be compared."""
        self.engine = engine
        self.steps: list[Step] = []
        self.by_key: dict[int, Step] = {}
        self.flows: dict[SequenceFlow, None] = {}
        self.waits: dict[WaitPlace, Wait] = {}
        self.opened: list[WaitPlace] = []
        self.events: list[e.Event] = []
        self.end: FinishedInstance | None = None
        self._state = engine.state
        self._deadline = deadline
        self._places = {} if places is None else places
        self._counts: Counter[tuple[Place, str]] = Counter()
        self._flows_into: dict[Element, dict[int, SequenceFlow]] = {}
        self._postponed: set[int] = set()
        self._rounds = 0
        self._last_byte = engine.written_bytes + MAX_WRITTEN_MEGABYTES * 1024 * 1024

    @property
    def now(self) -> int:
        """The virtual time."""
        return self._state.now

    def start(self, event: Element, variables: bytes, business_id: str, now: int) -> None:
        """Start the instance as if a start event had occurred. Raises `CommandRejected`."""
        self.engine.set_time(now)
        if event is event.process.root.start and event.event is None:
            self.engine.create_instance("", variables, process_key=event.process.key, business_id=business_id)
        else:
            self.engine.start_at_event(event, variables, business_id)
        self._settle()

    def set_time(self, now: int) -> None:
        """Move the clock forward. No timer fires by this."""
        self.engine.set_time(max(now, self.now))

    def answer(self, wait: Wait, answer: Answer) -> None:
        """Give a wait its input. Raises `CommandRejected`."""
        engine = self.engine
        match wait, answer.action:
            case Job(), Action.COMPLETE if answer.local_variables != NO_VARIABLES:
                engine.activate_jobs(wait.type, 1, _LOCK_MS, _WORKER, [wait.key])
                work = ExternalWork(ExternalAction.COMPLETE, _WORKER, answer.variables, answer.local_variables)
                engine.work_on_external_task(wait.key, work)
            case Job(), Action.COMPLETE:
                if answer.attributes:
                    engine.change_user_task(wait.key, answer.attributes)
                engine.complete_job(wait.key, answer.variables, answer.result)
            case Job(), Action.FAIL:
                engine.fail_job(wait.key, 0, message=answer.message, is_manual=True)
            case Job(), Action.THROW_ERROR:
                engine.throw_error(wait.key, answer.code, answer.message, answer.variables)
            case MessageSubscription(), Action.TRIGGER:
                engine.deliver_message(wait.key, answer.variables, 0)
            case SignalSubscription(), Action.TRIGGER:
                engine.broadcast_signal(wait.name, answer.variables)
            case Timer(), Action.TRIGGER:
                engine.fire_timer(wait.key)
            case Incident(), Action.RESOLVE:
                engine.resolve_incident(wait.key)
            case _:
                raise AssertionError(answer.action)
        self._settle()

    def give_to_agent(self, job: Job) -> None:
        """Let the built-in agent take a job. It then outlasts the end of a tool, and keeps the conversation local."""
        self.engine.activate_jobs(job.type, 1, _LOCK_MS, BUILT_IN_WORKER, [job.key])

    def set_variables(self, step: Step, variables: bytes, *, is_local: bool) -> None:
        """Write variables as a client does. Raises `CommandRejected`."""
        self.engine.set_variables(step.key, variables, is_local=is_local)
        self._settle()

    def list_timers(self) -> Iterator[tuple[WaitPlace, Timer]]:
        """Yield the timers that can fire."""
        return ((place, wait) for place, wait in self.waits.items() if isinstance(wait, Timer) and wait.due)

    def advance(self, until: int) -> None:
        """Move the clock forward, and fire each timer at its time."""
        while timer := min((it for _, it in self.list_timers() if it.due <= until), key=_order, default=None):
            self.set_time(timer.due)
            self.answer(timer, Answer(Action.TRIGGER))
        self.set_time(until)

    def discard(self) -> None:
        """End the instance, so that the engine can play another one."""
        if self.steps and self.end is None:
            self.engine.cancel_instance(self.steps[0].key, skips_listeners=True)
        self.engine.take_events()
        self.engine.take_finished()

    def _settle(self) -> None:
        """Run the steps that a long command has postponed, and note all that has happened."""
        self.events = []
        self._take_events()
        while any(key in self._state.waits and self._state.waits[key].due for key in self._postponed):
            self.engine.process_due()
            self._take_events()
        self._postponed.clear()
        waits = self._state.waits
        self.waits = {place: wait for place, wait in self.waits.items() if wait.key in waits}
        self.opened = []
        for event in self.events:
            if isinstance(event, _WAITS) and (wait := waits.get(event.key)) is not None:
                owner = self.by_key[event.owner_key].place
                purpose = _name_purpose(wait)
                place = owner, purpose, self._count(owner, purpose)
                self.waits[place] = wait
                self.opened.append(place)

    def _take_events(self) -> None:
        """Raises `OverBudget` or `OutOfTime`."""
        events = self.engine.take_events()
        self.events += events
        for event in events:
            if type(event) is e.ElementEntered:
                self._enter(event)
            elif type(event) is e.ElementLeft:
                self.by_key[event.key].exit = event.how
            elif type(event) is e.InstanceStarted:
                self._add(event.key, self._state.processes[event.process_key].root, event.parent_key, None)
            elif type(event) is e.TokenArrived:
                self._take_flow(self.by_key[event.key].element, event.flow)
            elif type(event) is e.CompensationStarted:
                self.by_key[event.key].exit = None
            elif type(event) is e.StepPostponed or type(event) is e.ConditionScheduled:
                self._postponed.add(event.key)
        self.end = next(iter(self.engine.take_finished()), self.end)
        self._rounds += 1
        if max(len(self.steps), self._rounds) > MAX_STEPS:
            raise OverBudget(f"It has done more than {MAX_STEPS:,} steps. Look for a loop that never ends.")
        if self.engine.written_bytes > self._last_byte:
            raise OverBudget(f"It has written more than {MAX_WRITTEN_MEGABYTES} MB of variables.")
        if time.monotonic() > self._deadline:
            raise OutOfTime

    def _enter(self, event: e.ElementEntered) -> None:
        element = self.by_key[event.parent_key].element.process.elements[event.element]
        assert element is not None
        self._add(event.key, element, event.parent_key, self._take_flow(element, event.position))

    def _take_flow(self, target: Element, position: int) -> SequenceFlow | None:
        if not target.incoming:
            return None
        if target not in self._flows_into:
            self._index_flows(target.process)
        if flow := self._flows_into[target].get(position):
            self.flows[flow] = None
        return flow

    def _index_flows(self, process: Process) -> None:
        elements = list(filter(None, process.elements))
        self._flows_into |= {element: {} for element in elements}
        for element in elements:
            for flow in element.outgoing:
                self._flows_into[flow.target][flow.index] = flow
        for flow in process.flows.values():
            # The event behind an event-based gateway is entered without a position.
            if flow.target is not flow.source and flow.target in flow.source.catches:
                self._flows_into[flow.target][-1] = flow

    def _add(self, key: int, element: Element, parent_key: int, flow: SequenceFlow | None) -> None:
        parent = self.by_key.get(parent_key)
        around = parent.place if parent else 0
        way = around, element.id, self._count(around, element.id)
        step = Step(key, element, parent, self._places.setdefault(way, len(self._places) + 1), flow)
        self.steps.append(step)
        self.by_key[key] = step

    def _count(self, place: Place, name: str) -> int:
        self._counts[place, name] += 1
        return self._counts[place, name]


def name_element(element: Element) -> str:
    """Return what a page calls an element."""
    name = element.name if element.scope else element.process.name
    return " ".join(name.split())[:200] or element.id


def list_caught_errors(instance: ElementInstance | None) -> Iterator[str]:
    """Yield the code of each event that catches errors from an element instance, or "" for one that catches all."""
    while instance is not None:
        for catcher in instance.element.catches:
            if catcher.event is not None and catcher.event.type is EventType.ERROR:
                yield catcher.event.name.text
        instance = instance.parent


def find_element(wait: Wait) -> Element:
    """Return the element that a person sees waiting, such as a boundary event."""
    element: Element = getattr(wait, "element", wait.owner.element)
    if element.behavior is Behavior.SCOPE and element is not wait.owner.element and element.start is not None:
        return element.start
    return element


def _name_purpose(wait: Wait) -> str:
    """No element's id has a space, so these names are no ids."""
    if isinstance(wait, Job):
        return f"job {wait.listener_event.name}"
    return f"{type(wait).__name__} {find_element(wait).id}"


def _order(timer: Timer) -> tuple[int, int]:
    return timer.due, timer.key
