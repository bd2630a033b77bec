"""Runs listeners: one job after the other, while the element instance does no other step."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.cancelling import end_cancelled
from flowplane_engine.core.flow.command_limits import require_room
from flowplane_engine.core.flow.mappings import apply_mappings, read_job_priority, read_job_type, read_retries
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import (
    IncidentReason,
    JobCreated,
    ListenersAdvanced,
    ListeningChanged,
    Step,
    WaitEnded,
)
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.tables.instances import Incident, Job, Subscription
from flowplane_engine.core.tasks import task_listeners
from flowplane_engine.core.variables import values
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, merge, split

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn import graph

_BEGINNINGS = ListenerEvent.START, ListenerEvent.BEFORE_ALL


def take_step(tokens: Tokens, instance: ElementInstance, step: Step) -> bool:
    """Do a step in place of the element if listeners are due, and return whether they were.

    Raises `EvaluationError`, `CannotContinue` or `StepHeld`.
    """
    listening = instance.listening
    if listening is None:
        return not instance.is_compensating and _begin_start_listeners(tokens, instance, step)
    if step is not _step_of(listening) or _is_waiting(instance, listening, step):
        return True
    listeners = instance.element.listeners.get(listening.event, ())
    if listening.done < len(listeners):
        _create_listener_job(tokens, instance, listening, listeners[listening.done])
    elif instance.is_cancelled:
        task_listeners.apply_attributes(tokens, instance, listening)
        end_cancelled(tokens, instance)
    elif listening.event.is_of_task:
        task_listeners.apply_change(tokens, instance, listening)
    elif step is Step.BEGIN and listening.done == len(listeners) and _map_start_event(tokens, instance):
        # The start event's mapping is counted like one more listener, so that it happens once.
        tokens.emit(ListenersAdvanced(instance.key, listening.done + 1))
        tokens.steps.append((instance, step))
    else:
        return False
    return True


def _step_of(listening: Listening) -> Step:
    if listening.is_finishing:
        return Step.FINISH
    if listening.event in _BEGINNINGS:
        return Step.BEGIN
    return Step.CONTINUE


def _is_waiting(instance: ElementInstance, listening: Listening, step: Step) -> bool:
    if listening.event is ListenerEvent.UNSPECIFIED or (instance.is_cancelled and instance.child_count):
        return True
    for wait in instance.waits:
        if isinstance(wait, Job) and wait.listener_event:
            return True
        if isinstance(wait, Incident) and wait.step == step and not wait.wait_key:
            return True
    return False


def _create_listener_job(tokens: Tokens, instance: ElementInstance, listening: Listening, listener: graph.Job) -> None:
    kind = JobKind.EXECUTION_LISTENER
    headers = merge(instance.element.listener_headers, listener.headers)
    if listening.event.is_of_task:
        kind = JobKind.TASK_LISTENER
        headers = task_listeners.describe_change(instance, listening, listener.headers)
    try:
        create_job(tokens, instance, listener, headers, kind, listening.event)
    except EvaluationError, CannotContinue:
        if listening.done:
            # An earlier listener may have to supply the value, so all run again after the incident.
            tokens.emit(ListenersAdvanced(instance.key, 0))
        raise


def create_job(
    tokens: Tokens, instance: ElementInstance, job: graph.Job, headers: bytes, kind: JobKind, event: ListenerEvent
) -> None:
    """Create the job of a listener or of an ad hoc subprocess. Raises `EvaluationError` or `CannotContinue`."""
    context = tokens.context_of(instance)
    type_ = read_job_type(job.type, context)
    retries = read_retries(job.retries, context)
    priority = read_job_priority(job.priority, context)
    if type_ == NATIVE_USER_TASK_TYPE:
        raise CannotContinue(IncidentReason.EVALUATION, f"The job type {type_!r} is reserved for user tasks.")
    tokens.written_bytes += len(type_) + len(headers)
    tokens.emit(JobCreated(tokens.state.next_key(), instance.key, type_, retries, headers, kind, event, priority))


def complete_listener(tokens: Tokens, job: Job, variables: bytes) -> None:
    """Complete the job of an execution listener."""
    instance = job.owner
    listening = job.owner.listening
    assert listening is not None
    tokens.emit(WaitEnded(job.key))
    if listening.event is ListenerEvent.END and not instance.is_process_instance:
        _pass_out(tokens, instance, variables)
    elif variables != NO_VARIABLES:
        tokens.write(instance.key, variables, instance.key)
    tokens.emit(ListenersAdvanced(instance.key, listening.done + 1))
    tokens.steps.append((instance, _step_of(listening)))


# Start ----------------------------------------------------------------------------------------------------------------


def _begin_start_listeners(tokens: Tokens, instance: ElementInstance, step: Step) -> bool:
    element = instance.element
    if element.loop is None:
        event = ListenerEvent.START
    else:
        event = ListenerEvent.BEFORE_ALL
    # A join has no first step: it starts when its tokens have arrived.
    if element.behavior is Behavior.JOIN:
        first_step = Step.FINISH
    else:
        first_step = Step.BEGIN
    if step is not first_step or event not in element.listeners:
        return False
    if is_entered_from_within(instance):
        return False
    inputs = values.encode(apply_mappings(element.inputs[: element.mapped_inputs], tokens.context_of(instance)))
    if inputs != NO_VARIABLES:
        require_room(tokens, instance, inputs)
        tokens.write(instance.key, inputs)
    tokens.listen(instance, Listening(event, is_finishing=step is Step.FINISH), step)
    if element.upstream and instance.parent is not None:
        tokens.check_inclusive_joins(instance.parent)
    return True


def is_entered_from_within(scope: ElementInstance) -> bool:
    """Return whether an element was activated inside a scope before it began. The scope then skips its start."""
    return bool(scope.entered_children) and _find_start_event(scope) is None


def _find_start_event(scope: ElementInstance) -> ElementInstance | None:
    first = scope.first_child
    element = scope.element
    if first is not None and (first.element is element.start or first.element in element.process.start_events):
        return first
    return None


def _map_start_event(tokens: Tokens, instance: ElementInstance) -> bool:
    """Run a process's start event if it has output mappings, on which the event subprocesses may depend."""
    if not instance.is_process_instance:
        return False
    occurred = _find_start_event(instance)
    start = instance.element.start
    if occurred is not None and occurred.element.outputs:
        tokens.steps.append((occurred, Step.FINISH))
    elif not instance.entered_children and start is not None and start.outputs:
        tokens.enter(instance, start)
    else:
        return False
    return True


def reset_start(tokens: Tokens, instance: ElementInstance) -> None:
    """Let an element whose first step has failed run its input mappings and start listeners again.

    A corrected variable may reach the element only through one of these.
    """
    # A process has no input mappings, and its start event may be over.
    if instance.listening is not None and not instance.is_process_instance:
        tokens.emit(ListeningChanged(instance.key, None))


def end_start_listeners(tokens: Tokens, instance: ElementInstance) -> None:
    """Let an instance do its own steps again, now that it has begun."""
    if instance.key in tokens.state.instances and instance.listening and instance.listening.event in _BEGINNINGS:
        tokens.emit(ListeningChanged(instance.key, None))
        if instance.entered_children and not instance.child_count:
            # The instance's children have ended while it waited for its listeners.
            tokens.steps.append((instance, Step.CONTINUE))


# End ------------------------------------------------------------------------------------------------------------------


def begin_end_listeners(tokens: Tokens, instance: ElementInstance, outputs: bytes) -> None:
    """Write an instance's output, and run its end listeners. Its work is done, so its own events no longer occur."""
    require_room(tokens, instance.parent or instance, outputs)
    for wait in instance.waits:
        if isinstance(wait, Subscription):
            tokens.end_wait(wait)
    _pass_out(tokens, instance, outputs)
    tokens.listen(instance, Listening(ListenerEvent.END, is_finishing=True), Step.FINISH)


def _pass_out(tokens: Tokens, instance: ElementInstance, variables: bytes) -> None:
    """Write variables as an output, in a way that the instance's next listener sees them too."""
    if variables == NO_VARIABLES:
        return
    parent = instance.parent
    outer = split(variables)
    assert parent is not None
    loop = parent.element.loop
    if loop is not None and parent.element.body is instance.element:
        # The item's result is computed later, when other items may have overwritten the shared variables.
        own = outer
        outer = {name: value for name, value in outer.items() if name not in (loop.own_result_name, loop.item_name)}
    else:
        present = tokens.state.open_scopes.read_fields(instance)
        own = {name: value for name, value in outer.items() if name in present}
    if own:
        tokens.write(instance.key, join(own), instance.key)
    tokens.distribute(parent, join(outer), instance.key)
