"""What differs when a client ends a job of a Camunda 7 model. An expression that fails here refuses the command."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.execution.camunda7 import FAILED_ITEM
from flowplane_engine.core.flow.command_limits import check_room
from flowplane_engine.core.flow.juel_steps import JuelStep
from flowplane_engine.core.records.events import Exit, LoopItemCompleted, Step, WaitEnded
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.camunda7_ids import name_task
from flowplane_engine.core.tasks.forms import record_form
from flowplane_engine.core.tasks.task_listeners import decode_headers
from flowplane_engine.core.variables.types import visible_types
from flowplane_engine.languages.bpmn.generated_forms import type_submission
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel import Stored
from flowplane_engine.languages.variable_json import NO_VARIABLES, join

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.causes import ThrownError
    from flowplane_engine.core.tables.instances import ElementInstance, Job
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.languages.bpmn.camunda7_settings import Settings
    from flowplane_engine.languages.bpmn.graph import Element


def complete_user_task(tokens: Tokens, task: Job, settings: Settings, variables: bytes) -> None:
    """Complete a user task, and evaluate its listeners."""
    variables = type_submission(settings.fields, variables, visible_types(task.owner), tokens.state.controls.time_zone)
    step = JuelStep(tokens, task.owner)
    step.host.assume(variables)
    step.host.task_key = task.key
    step.host.task_headers = decode_headers(task.headers)
    try:
        step.notify("complete", settings.listeners.get("complete", ()))
    except EvaluationError as error:
        reason = f"The task was not completed, because its listener failed: {error}."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason) from None
    write = step.plan_writes(check_room)
    record_form(tokens, task)
    tokens.emit(WaitEnded(task.key))
    tokens.complete(task.owner, variables)
    write()


def find_defined_error(
    tokens: Tokens, job: Job, variables: bytes, local_variables: bytes, failure: tuple[str, str] | None
) -> tuple[str, str] | None:
    """Return the code and the message of the first error definition that holds for a worker's report.

    `failure` has the reported message and details. A completion has none, and sees those of the last failure.
    """
    settings = job.owner.element.camunda7
    if settings is None or not settings.error_definitions:
        return None
    last_message, last_details = job.failure or ("", "")
    message, details = failure or (last_message, "")
    step = JuelStep(tokens, job.owner)
    step.host.assume(variables)
    step.host.assume(local_variables, is_local=True)
    step.host.external_task = _describe_external_task(job, message, details or last_details)
    for condition, code in settings.error_definitions:
        try:
            if condition.evaluate(step.context) is True:
                return code, message
        except EvaluationError as error:
            # As in Camunda 7, a failing condition counts as false for a failure. Only the throw can refuse that.
            if failure is None:
                reason = f"The task was not completed, because its error definition failed: {error}."
                raise CommandRejected(RejectionCode.INVALID_STATE, reason) from None
    return None


def _describe_external_task(job: Job, message: str, details: str) -> dict[str, Stored]:
    properties = {
        "id": name_task(job.owner, job.key),
        "activityId": job.owner.element.id,
        "topicName": job.type,
        "workerId": job.worker or None,
        "priority": job.priority,
        "retries": None if job.failure is None else job.retries,
        "errorMessage": message or None,
        "errorDetails": details or None,
    }
    return {name: Stored(join(value)) for name, value in properties.items()}


def throw_error(
    tokens: Tokens,
    catcher: EventCatcher,
    job: Job,
    found: tuple[ElementInstance, Element] | None,
    *,
    cause: ThrownError,
    message: str,
    variables: bytes,
    local_variables: bytes,
) -> None:
    """Give a worker's error to the element that was `found` to catch it. Without one, the token's path ends."""
    instance = job.owner
    is_item = instance.parent is not None and instance.parent.element.body is instance.element
    step = JuelStep(tokens, instance)
    step.host.assume(variables)
    step.host.assume(local_variables, is_local=True)
    try:
        if found is not None:
            step.prepare_catch(*found, cause.code, message)
        else:
            step.prepare_miss()
            if not is_item and (settings := instance.element.camunda7):
                step.end(instance, settings)
    except EvaluationError as error:
        reason = f"The error was not thrown, because an out mapping, end listener or output parameter failed: {error}."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason) from None
    write = step.plan_writes(check_room)
    # A user task is cancelled along with its element.
    if job.key not in tokens.state.user_tasks:
        tokens.emit(WaitEnded(job.key, cause))
    tokens.distribute(instance, variables, instance.key)
    if local_variables != NO_VARIABLES:
        tokens.write(instance.key, local_variables, instance.key)
    write()
    if found is not None:
        is_camunda7 = found[1].camunda7 is not None
        catcher.trigger(*found, NO_VARIABLES if is_camunda7 else variables)
        return
    if is_item:
        # Its loop counts it as completed, and checks the completion condition. But it has nothing to compensate.
        assert instance.parent is not None
        tokens.emit(LoopItemCompleted(instance.parent.key, instance.position, FAILED_ITEM, instance.key))
        tokens.complete(instance, NO_VARIABLES)
        return
    tokens.leave(instance, Exit.TERMINATED)
    if instance.parent is not None and not instance.parent.child_count:
        tokens.steps.append((instance.parent, Step.CONTINUE))
