"""Deletes versions of processes, DMN files and forms. The first partition decides, and tells the others.

The gateway first asks every partition for running instances. One that starts elsewhere after that keeps its model and
runs to its end. Locking the version instead would stop its messages and calls for as long as any partition is down.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.core.commands.controls import change_controls
from flowplane_engine.core.commands.start_timers import continue_cycles
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.records.events import ResourceDeleted, TimerStarted, WaitEnded
from flowplane_engine.core.records.requests import DeleteResource
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, require_format
from flowplane_engine.core.state.listings import count_users
from flowplane_engine.languages.bpmn.graph import EventType, ResourceKind
from flowplane_engine.languages.feel import Context, EvaluationError

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.waits.catching import EventCatcher, PlannedWait
    from flowplane_engine.languages.bpmn.graph import Process


def check_unused(state: State, key: int) -> None:
    """Raise `CommandRejected` if an instance on this partition needs a deployed version."""
    if key in state.catalogue.deployed and count_users(state, key):
        process_id, version = state.catalogue.identify(key)
        reason = f"Version {version} of {process_id!r} has running instances. Let them end, or cancel or migrate them."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)


def check_deletion(state: State, catcher: EventCatcher, key: int) -> None:
    """Refuse as `delete_resource` would, but change nothing."""
    _plan_deletion(state, catcher, key)


def _plan_deletion(state: State, catcher: EventCatcher, key: int) -> tuple[int, list[PlannedWait]]:
    """Return the key of the process version that becomes the latest again, or 0, and the waits of its start events."""
    if key not in state.catalogue.deployed:
        reason = f"No process, DMN file or form with the key {key} is deployed."
        if file := state.resources.decisions.get(key):
            reason += f" This is a decision, whose file has the key {file.key}."
        raise CommandRejected(RejectionCode.NOT_FOUND, reason)
    check_unused(state, key)
    model_id, _ = state.catalogue.identify(key)
    if key not in state.processes or state.latest[model_id].key != key:
        return 0, []
    previous = state.catalogue.find_latest(ResourceKind.PROCESS, model_id, without=key)
    if not previous:
        return 0, []
    context = Context({}, state.now, state.cluster_variables.platform, state.controls.time_zone)
    process = state.processes[previous]
    return previous, continue_cycles(state, process, _plan_return(catcher, process, context))


def delete_resource(tokens: Tokens, catcher: EventCatcher, key: int, max_format: int) -> None:
    """Delete a version on all partitions. Raises `CommandRejected`."""
    state = tokens.state
    previous, waits = _plan_deletion(state, catcher, key)
    model_id, _ = state.catalogue.identify(key)
    is_latest = key in state.processes and state.latest[model_id].key == key
    require_format(tokens, CONTROLS_FORMAT, max_format, "Deletions of resources")
    for definition in filter(None, map(state.instances.get, (key, previous))):
        for wait in definition.waits:
            tokens.emit(WaitEnded(wait.key))
    tokens.emit(ResourceDeleted(key))
    tokens.send(ALL_OTHERS, DeleteResource(key))
    if previous:
        catcher.open_waits(state.instances[previous], waits)
    elif is_latest:
        # Nobody could resume a process that is gone.
        change_controls(tokens, replace(state.controls, paused=tuple(sorted(state.paused - {model_id}))), max_format)


def adopt_deletion(tokens: Tokens, key: int) -> None:
    """Apply a deletion that the first partition has decided, and free deleted models that are no longer in use."""
    state = tokens.state
    if key not in state.catalogue.deployed:
        return
    require_format(tokens, CONTROLS_FORMAT, CONTROLS_FORMAT)
    for left in sorted(state.catalogue.deleted.keys() & state.processes):
        if not count_users(state, left):
            tokens.emit(ResourceDeleted(left))
    tokens.emit(ResourceDeleted(key, is_in_use=count_users(state, key) > 0))


def _plan_return(catcher: EventCatcher, process: Process, context: Context) -> list[PlannedWait]:
    """Plan the timers and signals of a version that is the latest again."""

    def is_past(wait: PlannedWait) -> bool:
        """Return whether a wait is a timer for a past date, which has started its instance already."""
        event = wait(0, 0)
        return isinstance(event, TimerStarted) and not event.repetitions and event.due <= context.now_ms

    starts = [
        start
        for start in process.start_events
        if start.event and start.event.type in (EventType.TIMER, EventType.SIGNAL)
    ]
    try:
        return [wait for wait in catcher.plan_waits(starts, context) if not is_past(wait)]
    except (EvaluationError, CannotContinue) as error:
        reason = f"Version {process.version} would become the latest, but its start event cannot be evaluated: {error}."
        raise CommandRejected(RejectionCode.INVALID_STATE, f"{reason} Delete that version first.") from None
