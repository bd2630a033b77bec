"""Record an operation's progress after a reconciliation, and roll back a change that has failed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any
from uuid import UUID

from provisioning import planner, workqueue
from provisioning import selectors as read
from provisioning.domain.enums import (
    OPEN_STATES,
    PASSED_STEPS,
    OperationState,
    StepKind,
    StepState,
)
from provisioning.domain.spec import Lifecycle
from provisioning.domain.steps import declaration_of_step
from provisioning.errors import (
    DeadlineMissed,
)
from provisioning.models import Cluster, Operation, OperationStep
from provisioning.models.operations import IS_SIDE_OPERATION
from provisioning.policy.kinds import SIDE_KINDS, declaration_of
from provisioning.services import drills
from provisioning.services.notifications.growth_mails import announce_growth
from provisioning.services.notifications.webhook_events import announce_operation
from provisioning.services.operations import reopen_operation
from provisioning.services.outcomes import ReconcileResult
from provisioning.services.rollbacks import roll_back, roll_back_size
from provisioning.services.rollouts import rolled_back_fields


def write_progress(operation_id: UUID, inputs: read.ReconcileInput, result: ReconcileResult) -> Operation | None:
    """Derive the step states from the planner's next action. States are not accumulated, so repeating this is safe."""
    operation = Operation.objects.select_for_update().get(pk=operation_id)
    is_side = operation.kind in SIDE_KINDS
    # A rename raises the generation without fencing this worker. A change succeeds only with the latest generation.
    is_outdated = operation.spec_generation != inputs.row.spec_generation and not is_side and not result.has_failed
    if operation.state not in OPEN_STATES or is_outdated:
        return None
    if result.is_settled:
        result = ReconcileResult(result.observed, None)
    elif result.late_message:
        result = replace(result, error_code=DeadlineMissed.code, error_message=result.late_message)
    steps = _steps_of(operation, result)
    is_side_done = is_side and result.is_complete
    current = len(steps) if is_side_done else _current_position(steps, inputs, result)
    for index, step in enumerate(steps):
        before = _progress_of(step)
        _update_step(step, index - current, result, inputs.now)
        # Few steps change at a time, and `bulk_update` of all would cost as much as the rest of a reconciliation.
        if (progress := _progress_of(step)) != before:
            OperationStep.objects.filter(pk=step.pk).update(**progress)
    operation.started_at = operation.started_at or inputs.now
    operation.error_code, operation.error_message = result.error_code, result.error_message
    operation.state = OperationState.RUNNING
    operation.deadline_at, operation.timed_steps = result.deadline.at, list(result.deadline.timed_steps)
    if result.has_failed:
        operation.state, operation.finished_at = OperationState.FAILED, inputs.now
    elif is_side_done or (current == len(steps) and result.is_complete and not inputs.awaits_upgrade_backup):
        operation.state, operation.finished_at = OperationState.SUCCEEDED, inputs.now
    operation.save()
    announce_operation(inputs.row, operation)
    announce_growth(inputs.row, operation)
    declared = declaration_of(operation.kind)
    if result.is_rolled_back and not declared.changes_size:
        roll_back(operation, operation.kind, rolled_back_fields(operation))
    if result.reverts_size or (result.is_rolled_back and _takes_size_back(operation, inputs, result)):
        roll_back_size(operation, inputs.row)
    if result.is_permanent and inputs.row.drill_of_id is not None and declared.creates_cluster:
        drills.record_failure(inputs.row, result.error_message, fault=result.restore_fault)
    return operation


def _progress_of(step: OperationStep) -> dict[str, Any]:
    return {name: getattr(step, name) for name in ("state", "waits_for", "started_at", "finished_at", "attempts")}


def _takes_size_back(operation: Operation, inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether a rollback includes the size. A cluster that is suspended again tries it when it resumes."""
    return inputs.resize is not None and "lifecycle" not in operation.changes and not is_resize_final(inputs, result)


def _steps_of(operation: Operation, result: ReconcileResult) -> list[OperationStep]:
    """Return the operation's steps, prepending one if the release unexpectedly has to be prepared again."""
    steps = list(operation.steps.order_by("position"))
    kind = StepKind.PREPARE_RELEASE
    if result.action is None or result.action.step is not kind or any(step.kind == kind for step in steps):
        return steps
    first = OperationStep.objects.create(
        organization_id=operation.organization_id, operation=operation, position=0, kind=kind.value
    )
    return [first, *steps]


def _current_position(steps: Sequence[OperationStep], inputs: read.ReconcileInput, result: ReconcileResult) -> int:
    """Return the index of the current step, or `len(steps)` when all are done."""
    if result.observed is None and result.action is None:
        return next((i for i, step in enumerate(steps) if step.state not in PASSED_STEPS), 0)
    kind = result.step or (result.action.step if result.action else None)
    if kind is None and inputs.desired.lifecycle is not Lifecycle(inputs.row.lifecycle):
        kind = StepKind.UNDO_WINDOW
    if kind is StepKind.AWAIT_HEALTHY and inputs.desired.loss_accepted_at is not None:
        # The nodes are still starting, and have not been told to continue.
        kind = StepKind.CONTINUE
    if kind is StepKind.FINISH_DELETION:
        kind = None
    first_open = next((i for i, step in enumerate(steps) if step.state not in PASSED_STEPS), len(steps))
    # An action without a step of its own, such as a repair, leaves the operation where it is.
    position = next((index for index, step in enumerate(steps) if step.kind == kind), first_open)
    if kind is None:
        position = first_open + 1 if inputs.awaits_upgrade_backup else len(steps)
    # The start step is complete when the call returns. Waiting for the engine is the next step.
    is_start_step = kind is StepKind.START_ENGINE and any(step.kind == kind for step in steps)
    return position + 1 if result.executed and is_start_step else position


def _update_step(step: OperationStep, ahead: int, result: ReconcileResult, now: datetime) -> None:
    """Update one step. `ahead` is its offset from the current step."""
    acted = result.executed and result.action is not None and step.kind == result.action.step
    step.attempts += 1 if acted else 0
    if ahead < 0:
        if step.state not in PASSED_STEPS or acted:
            has_happened = acted or declaration_of_step(step.kind).may_finish_unseen
            step.started_at = step.started_at or (now if has_happened else None)
            step.state = StepState.DONE if step.started_at else StepState.SKIPPED
            step.finished_at, step.waits_for = now, ""
        return
    if ahead > 0:
        step.state, step.started_at, step.finished_at, step.waits_for = StepState.PENDING, None, None, ""
        return
    has_failed = result.has_failed
    step.state = StepState.FAILED if has_failed else StepState.RUNNING
    step.started_at = step.started_at or now
    step.finished_at = now if has_failed else None
    step.waits_for = result.error_message or result.waits_for


def is_resize_final(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether the cluster runs with its size. An engine that responds with more memory may not fit into less."""
    desired, observed = inputs.desired, result.observed
    if desired.lifecycle is not Lifecycle.RUNNING or observed is None:
        return result.finishes_deletion
    if inputs.row.is_gaining_replicas and observed.data_loss and 0 in observed.data_loss.empty_nodes:
        # The single node has no data to go back to, and an unfinished conversion would block a restore.
        return not result.reverts_size
    if inputs.row.is_converting:
        # A single node responds only once it has its data back. Replicas that are short of room have joined too.
        first = observed.node(0)
        serves = (first.healthy or observed.available) if inputs.row.is_gaining_replicas else first.responds
        return serves and first.digest == desired.digest and not result.reverts_size
    has_grown = inputs.resize is not None and inputs.resize.added_memory_mib > 0
    return result.is_complete or (has_grown and planner.is_applied(desired, observed) and not observed.lacks_disk)


def reopen_late(row: Cluster, *, is_on_all_nodes: bool) -> None:
    """Retry the change that failed at its deadline, now that it has taken effect. The caller holds the row's lock.

    It would otherwise stay the cluster's latest failure, and cancelling a creation would delete a cluster in use.
    """
    late = row.operations.exclude(IS_SIDE_OPERATION).filter(
        state=OperationState.FAILED, error_code=DeadlineMissed.code, spec_generation=row.spec_generation
    )
    for operation in late:
        if is_on_all_nodes or declaration_of(operation.kind).succeeds_with_majority:
            reopen_operation(operation)
            workqueue.enqueue(row.pk)
