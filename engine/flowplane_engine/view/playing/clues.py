"""Finds in a recording what must have come from outside. The history has the effects of inputs, and not the inputs."""

from __future__ import annotations

from collections import defaultdict
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.records.causes import FROM_CLIENT
from flowplane_engine.core.tables.instances import Incident, Job, MessageSubscription, SignalSubscription, Timer
from flowplane_engine.languages.bpmn.graph import Behavior, EventType
from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent
from flowplane_engine.view.playing.recordings import Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.view.playing.recordings import RecordedJob, RecordedStep, Recording
    from flowplane_engine.view.queries.step_details.variables import Write

_WAITS: Final[dict[EventType, type[Wait]]] = {
    EventType.MESSAGE: MessageSubscription,
    EventType.SIGNAL: SignalSubscription,
    EventType.TIMER: Timer,
}
_UNCAUGHT: Final = "A worker has thrown an error that nothing caught, and the history lacks its details."


class Clue(NamedTuple):
    """An input that an instance may have got. A signal, for example, may also have come from the instance itself.

    Attributes:
        order: its place among the inputs of the same time.
        step: the recorded element instance that has waited, or the event that it has begun.
        kind: the wait that has got it. A client's write has none.
        begins_step: the wait was that of another element, such as a boundary event's activity.
        written_at: when its variables were written.
    """

    time: int
    order: tuple[float, int]
    step: RecordedStep
    kind: type[Wait] | None
    written_at: int
    begins_step: bool = False
    job: RecordedJob | None = None
    write: Write | None = None

    @property
    def listener_event(self) -> ListenerEvent:
        """Which of its element's jobs it ends."""
        return ListenerEvent[self.job.listener_event] if self.job else ListenerEvent.UNSPECIFIED


def list_clues(recording: Recording, elements: Mapping[int, Element]) -> list[Clue]:
    """Return the clues in the order of the log. `elements` has the element of each step. Raises `Unknown`."""
    jobs: dict[int, list[RecordedJob]] = defaultdict(list)
    for job in recording.jobs:
        jobs[job.owner].append(job)
    clues: list[Clue] = []
    for step in recording.steps:
        own_jobs = jobs.get(step.key, [])
        if own_jobs or step.job_distance or step.key in recording.completed_tasks:
            clues += _find_work(step, own_jobs, recording.completed_tasks.get(step.key))
        element = elements[step.key]
        if element.event is not None and element.event.type in _WAITS and element.behavior is not Behavior.THROW:
            clues += _find_events(step, element, _WAITS[element.event.type], own_jobs)
    steps = {step.key: step for step in recording.steps}
    for write in recording.writes:
        if write.source == FROM_CLIENT and (scope := steps.get(write.scope)):
            clues.append(Clue(write.written_at, (write.last_key, 0), scope, None, write.written_at, write=write))
    for incident in recording.incidents:
        if incident.is_of_job and incident.reason == "uncaught_error":
            raise Unknown(_UNCAUGHT)
        # A job that has failed only ends later.
        if not incident.is_of_job and incident.ended_at and (owner := steps.get(incident.owner)):
            clues.append(Clue(incident.ended_at, (inf, 0), owner, Incident, incident.ended_at))
    return sorted(clues, key=lambda clue: (clue.time, clue.order))


def _find_work(step: RecordedStep, jobs: list[RecordedJob], task_completed_at: int | None) -> Iterator[Clue]:
    for job in jobs:
        if job.ended_at and job.state in ("COMPLETED", "ERROR_THROWN"):
            is_last = job.ended_at == step.ended_at and job is jobs[-1]
            yield Clue(job.ended_at, _order_end(step) if is_last else (job.key, 0), step, Job, job.ended_at, job=job)
    has_own_row = any(job.key == step.key + step.job_distance for job in jobs)
    if step.job_distance and step.is_completed and not has_own_row:
        yield Clue(step.ended_at, _order_end(step), step, Job, step.ended_at)
    if task_completed_at is not None:
        # The person has acted when the last round of completing listeners began, which no listener has denied.
        listeners = [job for job in jobs if job.listener_event == ListenerEvent.COMPLETING.name]
        last_denial = max((job.key for job in listeners if job.is_denied), default=0)
        first = next((job for job in listeners if job.key > last_denial), None) or _find_end_listener(jobs)
        if first is None:
            yield Clue(task_completed_at, _order_end(step), step, Job, task_completed_at)
        else:
            yield Clue(first.created_at, (first.key, -1), step, Job, task_completed_at)


def _find_events(step: RecordedStep, element: Element, kind: type[Wait], jobs: list[RecordedJob]) -> Iterator[Clue]:
    # No token comes along a flow to a boundary event, an event subprocess, or an event behind an event-based gateway.
    if not step.flows:
        yield Clue(step.started_at, (step.key, -1), step, kind, step.started_at, begins_step=True)
    if element in element.catches:
        if listener := _find_end_listener(jobs):
            yield Clue(listener.created_at, (listener.key, -1), step, kind, listener.created_at)
        elif step.is_completed:
            yield Clue(step.ended_at, _order_end(step), step, kind, step.ended_at)


def _find_end_listener(jobs: list[RecordedJob]) -> RecordedJob | None:
    return next((job for job in jobs if job.listener_event == ListenerEvent.END.name), None)


def _order_end(step: RecordedStep) -> tuple[int, int]:
    return step.end_key, step.end_rank
