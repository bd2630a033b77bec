"""Starts and continues instances, and reads their typed variables. Each function returns JSON, or nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.camunda7_ids import name_definition, name_execution
from flowplane_engine.core.tables.instances import Job
from flowplane_engine.core.variables.types import visible_types, with_types
from flowplane_engine.core.variables.values import select, visible_json
from flowplane_engine.languages.dmn.camunda7_results import list_rows
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.variable_json import NO_VARIABLES
from flowplane_engine.node.gateway.calls.camunda7 import NO_CONTENT, evaluate_camunda7, run_camunda7, start_camunda7
from flowplane_engine.node.gateway.calls.pending_changes import reply_after_listeners, wait_for_listeners
from flowplane_engine.node.gateway.camunda7.commands import (
    CancelWithoutListeners,
    CompleteTask,
    Deliver,
    Evaluate,
    ReadVariables,
    Start,
    WriteVariables,
)
from flowplane_engine.node.gateway.camunda7.forms import read_form, submit_form
from flowplane_engine.node.gateway.carried import carried
from flowplane_engine.node.gateway.own_protocol import Found
from flowplane_engine.node.gateway.work_kinds import classify_start
from flowplane_engine.node.server.trace_context import TRACEPARENT
from flowplane_engine.protocol.camunda7.variables import write_output, write_variables
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from collections.abc import Collection, Hashable

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.flow.job_results import PendingChange
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.dmn.evaluation import Evaluation
    from flowplane_engine.languages.dmn.model import Decision
    from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.protocol.types import Json


def read_business_key(instance: ElementInstance) -> str | None:
    """Return a process instance's business key. Only in Camunda 8 does a called instance inherit it."""
    if instance.element.process.is_camunda7:
        return instance.business_id or None
    return instance.find_business_id() or None


def describe_instance(state: State, instance: ElementInstance, returns_variables: bool) -> Json:
    """Describe a process instance that has just started."""
    process = instance.element.process
    described: Json = {
        "links": [],
        "id": str(instance.key),
        "definitionId": name_definition(process),
        "definitionKey": process.id,
        "businessKey": read_business_key(instance),
        "caseInstanceId": None,
        "ended": instance.key not in state.instances,
        "suspended": False,
        "tenantId": state.controls.tenant_id or None,
    }
    if returns_variables:
        described["variables"] = write_variables(instance.variables, instance.types)
    return described


def describe_execution(state: State, execution: ElementInstance) -> Json:
    """Describe the receiver of a message."""
    instance = execution.process_instance
    return {
        "id": name_execution(execution),
        "processInstanceId": name_execution(instance),
        "ended": instance.key not in state.instances,
        "tenantId": state.controls.tenant_id or None,
    }


def _classify_start(call: Camunda7Call) -> Hashable:
    return classify_start(call.command.process_id, call.command.process_key, call.variables)


@carried(Start, by=start_camunda7, kind=_classify_start)
def start(partition: Partition, call: Camunda7Call, command: Start) -> Found:
    """Start an instance, and describe it as it is when it first waits."""
    engine = partition.engine
    traceparent = TRACEPARENT.get()

    def start_and_describe(variables: bytes) -> bytes:
        if command.message:
            instance = engine.start_by_message(
                command.process_id, command.message, variables, command.business_key, traceparent
            )
        elif command.instructions is not None:
            instance = engine.start_by_instructions(
                command.process_id,
                command.process_key,
                command.instructions,
                variables,
                business_id=command.business_key,
                traceparent=traceparent,
            )
        else:
            instance = engine.create_instance(
                command.process_id,
                variables,
                process_key=command.process_key,
                start_at=command.start_at,
                traceparent=traceparent,
                business_id=command.business_key,
            )
        return msgspec.json.encode(describe_instance(engine.state, instance, command.returns_variables))

    given = call.variables
    if command.is_from_form:
        event = engine.find_process(command.process_id, command.process_key).root.start
        given = submit_form(event, NO_VARIABLES, given, partition)
    return Found(partition.begin(start_and_describe, given))


@carried(Deliver, by=run_camunda7)
def deliver(partition: Partition, call: Camunda7Call, command: Deliver) -> Reply[Found]:
    """Give a message to a subscription, and describe the execution that has received it."""
    engine = partition.engine

    def deliver_message(variables: bytes) -> bytes | None:
        subscription = engine.state.find_wait(call.key)
        if subscription is None:
            return b""
        if not engine.deliver_message(call.key, variables, 0):
            return None
        instance = subscription.owner.process_instance
        described = describe_execution(engine.state, subscription.owner)
        if command.returns_variables:
            described["variables"] = write_variables(instance.variables, instance.types)
        return msgspec.json.encode(described)

    return partition.submit(deliver_message, call.variables, is_finishing=True).convert(_require_execution)


def _require_execution(execution: bytes | None) -> Found:
    if execution is None:
        reason = "The message's variables do not fit into its receiver, which now has an incident."
        raise Refused(reason, RpcStatus.FAILED_PRECONDITION)
    return Found(execution)


def _has_listed_task(state: State, call: Camunda7Call, job_types: Collection[str]) -> bool:
    scope = _find_scope(state, call.key, of_task=call.command.of_task)
    return any(task.type in job_types for task in _list_locked_tasks(scope))


@carried(ReadVariables, by=run_camunda7, admits_limited=_has_listed_task)
def read_variables(partition: Partition, call: Camunda7Call, command: ReadVariables) -> Found:
    """Return variables by their names."""
    scope = _find_scope(partition.engine.state, call.key, of_task=command.of_task)
    if command.needs_lock and not _list_locked_tasks(scope):
        reason = f"No task in {call.key} is locked, so reading its files needs the scope instances:read."
        raise Refused(reason, RpcStatus.PERMISSION_DENIED)
    types = visible_types(scope)
    if command.of_form:
        variables, of_defaults = read_form(scope.element, _read_visible(scope), partition)
        types |= of_defaults
    elif command.is_local and not command.of_task and not _is_scope(scope):
        variables = NO_VARIABLES
    elif command.is_local:
        variables = scope.variables
    else:
        variables = visible_json(scope)
    selected = select(variables, command.names)
    if command.is_raw:
        return Found(selected)
    return Found(msgspec.json.encode(write_variables(selected, types, deserializes=command.deserializes)))


@carried(WriteVariables, by=run_camunda7)
def set_variables(partition: Partition, call: Camunda7Call, command: WriteVariables) -> Found | Reply[Found]:
    """Write variables."""
    engine = partition.engine
    scope = _find_scope(engine.state, call.key, of_task=command.of_task)
    if command.is_local and not command.of_task and not _is_scope(scope):
        reason = f"The execution {call.key} is a parallel path, which has no local variables in this engine."
        advice = f"Give {scope.element.label} an input parameter to make it a scope, or set the instance's variables."
        raise CommandRejected(RejectionCode.INVALID_STATE, f"{reason} {advice}")
    change = partition.begin(
        engine.set_variables, scope.key, call.variables, is_local=command.is_local, is_finishing=True
    )
    return reply_after_listeners(partition, change, NO_CONTENT)


@carried(CompleteTask, by=run_camunda7)
def complete_task(partition: Partition, call: Camunda7Call, command: CompleteTask) -> Found | Reply[Found]:
    """Complete a user task, and return its instance's variables if the command asks for them."""
    engine = partition.engine
    scope = _find_scope(engine.state, call.key, of_task=True)
    instance = scope.process_instance
    variables = call.variables
    if command.is_from_form:
        variables = submit_form(scope.element, _read_visible(scope), variables, partition)
    change = partition.begin(engine.complete_user_task, call.key, variables, is_finishing=True)
    if not command.returns_variables:
        return reply_after_listeners(partition, change, NO_CONTENT)
    if change is None:
        return _describe_variables(engine.state, instance)
    return Reply(_describe_after_listeners(partition, engine, change, instance))


async def _describe_after_listeners(
    partition: Partition, engine: Engine, change: PendingChange, instance: ElementInstance
) -> Found:
    await wait_for_listeners(partition, engine, change)
    async with partition.reading() as state:
        return _describe_variables(state, instance)


def _describe_variables(state: State, instance: ElementInstance) -> Found:
    # The instance may have been paged out and loaded again while the task's listeners ran.
    instance = state.find_instance(instance.key) or instance
    return Found(msgspec.json.encode(write_variables(instance.variables, instance.types)))


@carried(CancelWithoutListeners, by=run_camunda7)
def cancel_without_listeners(partition: Partition, call: Camunda7Call, _command: object) -> Found:
    """Cancel an instance."""
    partition.begin(partition.engine.cancel_instance, call.key, True, is_finishing=True)
    return NO_CONTENT


def _classify_evaluation(call: Camunda7Call) -> Hashable:
    return hash((call.command.decision_id, call.command.decision_key))


@carried(Evaluate, by=evaluate_camunda7, kind=_classify_evaluation)
def evaluate(partition: Partition, call: Camunda7Call, command: Evaluate) -> Reply[Found]:
    """Return a decision's result, as a list with the outputs of each matching rule."""
    evaluated = partition.submit(
        partition.engine.evaluate_decision, command.decision_id, command.decision_key, call.variables, is_finishing=True
    )
    return evaluated.convert(_describe_evaluation)


def _describe_evaluation(evaluated: tuple[Decision, Evaluation, int]) -> Found:
    _, evaluation, _ = evaluated
    if evaluation.failure:
        raise Refused(evaluation.failure, RpcStatus.INTERNAL)
    try:
        rows = [{name: write_output(*stored) for name, stored in row.items()} for row in list_rows(evaluation)]
    except EvaluationError as error:
        raise Refused(f"The decision's result cannot be returned: {error}.", RpcStatus.INTERNAL) from None
    return Found(msgspec.json.encode(rows))


def _list_locked_tasks(scope: ElementInstance) -> list[Job]:
    own = (element for element in scope.walk() if element.process_instance is scope.process_instance)
    return [wait for element in own for wait in element.waits if isinstance(wait, Job) and wait.is_active]


def _is_scope(instance: ElementInstance) -> bool:
    settings = instance.element.camunda7
    return settings is None or settings.is_scope or instance.is_process_instance


def _find_scope(state: State, key: int, *, of_task: bool) -> ElementInstance:
    state.pages.load(key)
    if of_task and key in state.user_tasks:
        return state.user_tasks[key].owner
    instance = state.find_instance(key)
    if not of_task and instance is not None:
        parent = instance.parent
        # In Camunda 7, the only token of a scope runs in that scope's execution, unless its element is a scope too.
        if parent is not None and parent.child_count == 1 and not _is_scope(instance):
            return parent
        return instance
    noun = "open task" if of_task else "running process instance or execution"
    raise CommandRejected(RejectionCode.NOT_FOUND, f"No {noun} has the id {key}: it may have ended.")


def _read_visible(scope: ElementInstance) -> bytes:
    return with_types(visible_json(scope), visible_types(scope))
