"""Undoes the events of jobs, timers, subscriptions, incidents and postponed steps."""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.tables.instances import Incident, Job, MessageSubscription

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.state.undo.entries import Plan, Undo
    from flowplane_engine.core.tables.instances import ElementInstance, Wait


def _remove(state: State, key: int) -> None:
    if (wait := state.waits.pop(key, None)) is not None:
        wait.owner.waits = tuple(other for other in wait.owner.waits if other is not wait)
        state.remove_from_index(wait)


def put_back(state: State, wait: Wait) -> ElementInstance:
    """Restore a wait that has ended. A job gets its place in the queue again."""
    if wait.key not in state.waits:
        state.restore_wait(wait, getattr(wait, "rank", None))
        wait.owner.waits = tuple(sorted(set(wait.owner.waits), key=attrgetter("key")))
    return wait.owner


def _plan_ending(state: State, event: Any) -> Undo:
    wait = state.waits[event.key]
    if type(wait) is Incident and isinstance(blocked := state.waits.get(wait.wait_key), MessageSubscription):
        return _block_again, wait, blocked, blocked.opened_at
    return put_back, wait


def _block_again(state: State, incident: Incident, blocked: MessageSubscription, opened_at: int) -> ElementInstance:
    blocked.opened_at = opened_at
    return put_back(state, incident)


def _plan_lease(state: State, event: Any) -> Undo:
    job = state.waits[event.key]
    assert isinstance(job, Job)
    return _restore_lease, job, job.lease


def _restore_lease(_: State, job: Job, lease: str) -> ElementInstance:
    job.lease = lease
    return job.owner


def _plan_fields(*names: str) -> Plan:
    """Plan to restore two or more fields. For a single one, `attrgetter` would return no tuple."""
    read = attrgetter(*names)

    def restore(state: State, wait: Wait, values: tuple[object, ...]) -> ElementInstance:
        _remove(state, wait.key)
        for name, value in zip(names, values, strict=True):
            setattr(wait, name, value)
        return put_back(state, wait)

    def plan(state: State, event: Any) -> Undo:
        wait = state.waits[event.key]
        return restore, wait, read(wait)

    return plan


_OPENING: Final = (
    e.JobCreated,
    e.TimerStarted,
    e.MessageSubscribed,
    e.SignalSubscribed,
    e.ConditionSubscribed,
    e.IncidentRaised,
    e.StepPostponed,
)
_ENDING: Final = (e.WaitEnded, e.JobDenied, e.JobCancelled)
_CHANGING_JOBS: Final = (e.JobReleased, e.JobFailed, e.JobRetriesUpdated, e.JobDeadlineUpdated, e.JobHeadersChanged)
_JOB_FIELDS: Final = ("due", "is_active", "worker", "is_blocked", "rank", "retries", "failure", "own_headers")

PLANS: Final[dict[type[e.Event], Plan]] = {
    **dict.fromkeys(_OPENING, lambda _, event: (_remove, event.key)),
    **dict.fromkeys(_ENDING, _plan_ending),
    **dict.fromkeys(_CHANGING_JOBS, _plan_fields(*_JOB_FIELDS)),
    e.JobActivated: _plan_fields("due", "is_active", "worker", "lease"),
    e.JobLeased: _plan_lease,
    e.TimerRepeated: _plan_fields("due", "repetitions", "interval"),
    e.ConditionScheduled: _plan_fields("due", "element"),
}
