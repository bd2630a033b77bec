"""Record the result of a reconciliation: the cluster's observed state and its operation's progress."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import F
from django.db.models.functions import Now

from provisioning import planner
from provisioning import selectors as read
from provisioning.conditions import (
    MAX_REVOCATION_DELAY,
    as_failing_over,
    derive,
    derive_history,
    from_json,
    to_json,
    with_transitions,
)
from provisioning.domain.availability import MAX_FAILOVER, MAX_PLANNED_PAUSE, can_fail_over
from provisioning.domain.enums import (
    OPEN_STATES,
    PASSED_STEPS,
    ConditionType,
    OperationKind,
    OperationState,
    PauseReason,
    StepKind,
    StepState,
    is_true,
)
from provisioning.domain.restarts import can_spare_node
from provisioning.domain.spec import Lifecycle, ObservedCluster, RestoreFault, TaskState
from provisioning.errors import (
    ClusterQuarantined,
    DeletionLimitReached,
    Fenced,
    FormerEngineRestarted,
    InMaintenance,
    RestoreFailed,
)
from provisioning.models import Cluster, Operation, OperationStep
from provisioning.services import backups, drills, start_attempts
from provisioning.services.notifications.webhook_events import announce_health, announce_operation
from provisioning.services.operations import open_operation
from provisioning.services.rollouts import ROLLOUT_TIMEOUT, find_start_of_fault, rolled_back_fields
from provisioning.services.stores import backup_damage
from provisioning.services.validating import resizes
from tenants import audit
from tenants import services as tenancy
from tenants.actor import SYSTEM

MAX_EXITS = 20
# These read the cluster's data source, if it has one.
_RESTORING_KINDS = (OperationKind.CREATE, OperationKind.RESTORE_BACKUP)
# No watch reports the end of a failover, so the cluster is observed again after this time.
FAILOVER_POLL_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class ReconcileResult:
    """The result of one reconciliation.

    Attributes:
        observed: the observed state; None if the region did not respond.
        action: the next action; None if the cluster has converged.
        executed: whether this reconciliation executed `action`.
        error_code, error_message: the failure; "" if there was none.
        is_permanent: the failure needs manual intervention.
        is_stall: the cluster is not reconciled further without that intervention.
        finishes_deletion: the region confirmed during this reconciliation that no resources remain.
        is_rolled_back: the failure ends the current operation and reverts the desired state.
        reverts_size: the failure brings back the size from before a resize.
        waits_for: a user-facing description of what the operation is waiting for, or "".
        due_in_seconds: the delay until the next reconciliation; None means not until something changes.
        extra_fields: further cluster fields to write with the result.
        step: the operation's current step, if `action` does not tell it.
        is_target_silent: the failure is that a move's new engine runs but does not respond.
        restore_fault: the known cause if the failure is that of a restore, otherwise None.
    """

    observed: ObservedCluster | None
    action: planner.Action | None
    executed: bool = False
    error_code: str = ""
    error_message: str = ""
    is_permanent: bool = False
    is_rolled_back: bool = False
    reverts_size: bool = False
    waits_for: str = ""
    due_in_seconds: float | None = None
    extra_fields: Mapping[str, Any] = field(default_factory=dict)
    step: StepKind | None = None
    is_target_silent: bool = False

    @property
    def restore_fault(self) -> RestoreFault | None:
        if self.observed is None or self.error_code != RestoreFailed.code:
            return None
        return self.observed.restore_fault

    @property
    def is_stall(self) -> bool:
        if self.error_code == FormerEngineRestarted.code:
            return False
        # A failed backup does not affect the engine or its health.
        return self.is_permanent and (self.action is None or self.action.step is not StepKind.TAKE_BACKUP)

    @property
    def finishes_deletion(self) -> bool:
        return isinstance(self.action, planner.FinishDeletion) and not self.error_code


def record_reconciliation(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """Save a reconciliation's result and release its lease. One statement when no operation is open.

    Raises:
        Fenced: another reconciliation has taken the lease, and nothing was written.
    """
    _mark_damaged_backups(inputs, result)
    if inputs.open_operation_id is None and not result.finishes_deletion:
        _write_observed(inputs, result)
        return
    with transaction.atomic():
        _write_observed(inputs, result)
        _write_backup(inputs, result)
        operation = None
        if inputs.open_operation_id is not None:
            operation = _write_progress(inputs.open_operation_id, inputs, result)
        if result.finishes_deletion:
            _finish_deletion(inputs, operation)
        if operation is not None and operation.state == OperationState.SUCCEEDED:
            _handle_success(inputs, operation)


def _mark_damaged_backups(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """This needs no lease, because a backup is damaged whichever worker has learned of it."""
    if result.observed is not None:
        backup_damage.record_reported(inputs.row, result.observed.damaged_backups)
    is_unusable = result.restore_fault is RestoreFault.BACKUP_UNUSABLE
    if is_unusable and inputs.situation.operation in _RESTORING_KINDS and inputs.row.data_source_id is not None:
        backup_damage.record_unusable(inputs.row.data_source_id)


def _write_backup(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """Update the pending backup's row from the state that the engine reports."""
    if inputs.desired.backup is None:
        return
    if result.observed is not None and result.observed.backup is TaskState.DONE:
        backups.complete_pending(inputs.row)
    elif result.is_permanent or result.is_rolled_back:
        backups.fail_pending(inputs.row, result.error_message)


def _finish_deletion(inputs: read.ReconcileInput, operation: Operation | None) -> None:
    tenancy.close_audience(inputs.row.audience_id)
    has_window = operation is None or operation.steps.filter(kind=StepKind.UNDO_WINDOW).exists()
    if not has_window and inputs.row.drill_of_id is None:
        backups.purge_backups(inputs.row)


def _handle_success(inputs: read.ReconcileInput, operation: Operation) -> None:
    """Finish the rollout or restore test of an operation that succeeded."""
    row = inputs.row
    if row.is_rolling_out or row.previous_release_id is not None:
        Cluster.objects.filter(pk=row.pk).update(previous_release=None, is_rolling_out=False, rollout_deadline=None)
    if operation.kind in _RESTORING_KINDS and row.data_source_id is not None:
        backup_damage.record_restored(row.data_source_id)
    # During maintenance the recovery time is unknown. The test is cancelled when the maintenance ends.
    is_measured = row.drill_of_id is not None and row.region.maintenance_since is None
    if operation.kind == OperationKind.CREATE and is_measured:
        drills.record_success(row, inputs.now)


def _write_observed(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """Write only the fields that changed since the claim. Most reconciliations find no change."""
    row = inputs.row
    fields = _observed_fields(inputs, result)
    changed = {name: value for name, value in fields.items() if value != getattr(row, name)}
    changed |= result.extra_fields
    due = result.due_in_seconds
    if fields["unavailable_since"] and _is_failing_over(inputs, result):
        due = FAILOVER_POLL_SECONDS if due is None else min(due, FAILOVER_POLL_SECONDS)
    is_unhealthy = changed.get("is_announced_unhealthy")
    with nullcontext() if is_unhealthy is None else transaction.atomic():
        if not Cluster.objects.release_lease(row, due_in_seconds=due, is_deleted=result.finishes_deletion, **changed):
            raise Fenced("Another reconciliation took over.")
        if is_unhealthy is not None:
            announce_health(row, is_unhealthy=is_unhealthy)


def _start_of_pause(inputs: read.ReconcileInput) -> datetime:
    """Return since when a cluster that does not serve now has not served. The clock may have gone back since."""
    return min(inputs.row.unavailable_since or inputs.now, inputs.now)


def _is_failing_over(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether it is too early to report a cluster that does not serve in this observation."""
    if result.observed is None or not can_fail_over(inputs.desired.size, result.observed, inputs.row.cells_with_data):
        return False
    was_available = is_true(from_json(inputs.row.conditions), ConditionType.AVAILABLE)
    return was_available and inputs.now - _start_of_pause(inputs) < MAX_FAILOVER


def _is_unhealthy(inputs: read.ReconcileInput, result: ReconcileResult, *, is_available: bool) -> bool:
    """Return whether the cluster has stopped serving beyond a planned pause, and has not served since."""
    row = inputs.row
    is_changing = inputs.situation.operation not in (None, OperationKind.BACK_UP) and not result.is_stall
    has_lost_data = result.observed is not None and result.observed.data_loss is not None
    is_planned = is_changing and not has_lost_data and inputs.now - _start_of_pause(inputs) < MAX_PLANNED_PAUSE
    should_serve = row.was_healthy and row.lifecycle == Lifecycle.RUNNING and not is_planned
    return not is_available and (should_serve or row.is_announced_unhealthy)


def _is_revocation_overdue(inputs: read.ReconcileInput) -> bool:
    row = inputs.row
    since = row.revocation_undelivered_since
    is_being_sent = row.lifecycle == Lifecycle.RUNNING and row.audience.delivery_due_at is not None
    return is_being_sent and since is not None and inputs.now - since >= MAX_REVOCATION_DELAY


def _observed_fields(inputs: read.ReconcileInput, result: ReconcileResult) -> dict[str, Any]:
    row, observed = inputs.row, result.observed
    previous = from_json(row.conditions)
    derived = derive(
        inputs.desired,
        observed,
        result.action,
        deletion_requested=row.lifecycle == Lifecycle.DELETED,
        stalled_reason=result.error_code if result.is_stall else "",
        unobserved_reason=result.error_code,
        held_reason=result.error_code if result.error_code == InMaintenance.code else "",
        message=result.error_message or result.waits_for,
        is_revocation_overdue=_is_revocation_overdue(inputs),
    )
    should_serve = row.was_healthy and row.lifecycle == Lifecycle.RUNNING
    is_interrupted = should_serve and not is_true(derived, ConditionType.AVAILABLE)
    if is_interrupted and _is_failing_over(inputs, result):
        derived = as_failing_over(derived)
    derived += derive_history(inputs.desired, observed, previous, now=inputs.now)
    conditions = with_transitions(derived, previous, now=inputs.now.isoformat())
    is_available = is_true(conditions, ConditionType.AVAILABLE)
    # Some clients may reach an engine that Flowplane cannot, or have done so before a shortage. Its data counts too.
    has_served = is_available or bool(observed and (observed.client_failure or observed.shortage))
    fields: dict[str, Any] = {
        "conditions": to_json(conditions),
        "was_healthy": row.was_healthy or has_served,
        "unavailable_since": _start_of_pause(inputs) if is_interrupted else None,
        "failing_since": find_start_of_fault(inputs, observed),
        "is_announced_unhealthy": _is_unhealthy(inputs, result, is_available=is_available),
        "is_recovering": row.is_recovering and not has_served,
        "is_lost": row.is_lost and (observed is None or row.region.unreachable_since is not None),
        "failures": _count_failures(row, result),
        "worker_crashes": row.worker_crashes if result.error_code == ClusterQuarantined.code else 0,
        "observed_at": inputs.now,
        "exits": _with_new_exits(inputs, observed),
    }
    if not result.error_code:
        fields["observed_generation"] = row.spec_generation
    if observed is not None and observed.endpoint is not None:
        fields |= {"endpoint_grpc": observed.endpoint.grpc, "endpoint_rest": observed.endpoint.rest}
    if observed is not None:
        fields["cells_with_data"] = max(row.cells_with_data, planner.count_cells_with_data(inputs.desired, observed))
    if observed is not None and observed.attention is not None:
        fields["attention"] = observed.attention
    is_start = isinstance(result.action, planner.StartEngine) and result.executed
    fields |= start_attempts.fields_after(inputs, observed, result.action if result.executed else None)
    fields |= _loss_fields(result)
    fields |= _deadline_fields(inputs, result, is_start=is_start)
    if result.error_code == Fenced.code:
        # This worker holds the lease, so the region's higher fencing token came from a newer database.
        fields["pause_reason"] = PauseReason.STALE_DATABASE.value
    elif result.error_code == DeletionLimitReached.code:
        fields["pause_reason"] = PauseReason.DELETION_LIMIT.value
    elif row.pause_reason and result.action is None and not result.error_code and row.lifecycle != Lifecycle.DELETED:
        # The observed state matches the desired state, so unpausing is safe.
        fields["pause_reason"] = PauseReason.NONE.value
    if result.finishes_deletion:
        fields |= {"deleted_at": inputs.now, "cleanup_due_at": inputs.now, "endpoint_grpc": "", "endpoint_rest": ""}
    return fields


def _loss_fields(result: ReconcileResult) -> dict[str, Any]:
    """Record a lost majority. A decision ends once it is carried out or needless, so a later loss needs its own."""
    observed, action = result.observed, result.action
    if observed is None:
        return {}
    fields: dict[str, Any] = {"data_loss": observed.data_loss.to_json() if observed.data_loss else None}
    is_carried_out = isinstance(action, planner.ContinueAfterLoss) and action.is_last and result.executed
    if is_carried_out or observed.available:
        fields["loss_accepted_at"] = None
    return fields


def _count_failures(row: Cluster, result: ReconcileResult) -> int:
    if result.error_code:
        return row.failures + 1
    # Only the next observation shows whether a repair has worked. A reset would keep interrupting the alert.
    return row.failures if isinstance(result.action, planner.RepairDrift) else 0


def _with_new_exits(inputs: read.ReconcileInput, observed: ObservedCluster | None) -> list[dict[str, Any]]:
    """Return the cluster's latest exits. One that the region still shows is kept, or it would be recorded again."""
    shown = {found.run: found for found in (observed.exits if observed else ())}
    known = {entry["run"] for entry in inputs.row.exits}
    new = [{**asdict(found), "at": inputs.now.isoformat()} for run, found in shown.items() if run not in known]
    entries = [*inputs.row.exits, *new]
    return [*(entry for entry in entries[:-MAX_EXITS] if entry["run"] in shown), *entries[-MAX_EXITS:]]


def _deadline_fields(inputs: read.ReconcileInput, result: ReconcileResult, *, is_start: bool) -> dict[str, Any]:
    """Set the deadline of a rollout or resize when its engine starts. End a resize that is final."""
    row = inputs.row
    is_final = bool(row.previous_size_id) and _is_resize_final(inputs, result)
    if is_final and not row.is_rolling_out:
        return resizes.final_size_fields(row) | {"rollout_deadline": None}
    fields = resizes.final_size_fields(row) if is_final else {}
    is_resizing = inputs.resize and inputs.desired.lifecycle is Lifecycle.RUNNING
    # The nodes of many cells cannot all restart within one timeout, so it begins again with each of them.
    is_next_node = row.size.cells > 1 and result.executed and isinstance(result.action, planner.StopEngine)
    is_progress = is_next_node and result.observed is not None and can_spare_node(inputs.desired, result.observed)
    needs_deadline = (row.is_rolling_out or is_resizing) and (row.rollout_deadline is None or is_progress)
    if needs_deadline and (is_start or _runs_desired_state(inputs, result.observed)):
        fields["rollout_deadline"] = inputs.now + ROLLOUT_TIMEOUT
    return fields


def _is_resize_final(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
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
    return _is_converged(result) or (has_grown and planner.is_applied(desired, observed))


def _runs_desired_state(inputs: read.ReconcileInput, observed: ObservedCluster | None) -> bool:
    """Return whether a node runs the release and data being rolled out, regardless of what started it.

    The worker that started it may have crashed before recording that, or the region may have restarted it. Until an
    upgrade's backup completes, the desired state is still the previous one and does not count.
    """
    if observed is None or inputs.awaits_upgrade_backup:
        return False
    digest = inputs.desired.digest
    return any(node.running and node.digest == digest and node.has_desired_data for node in observed.nodes)


def _write_progress(operation_id: UUID, inputs: read.ReconcileInput, result: ReconcileResult) -> Operation | None:
    """Derive the step states from the planner's next action. States are not accumulated, so repeating this is safe."""
    operation = Operation.objects.select_for_update().get(pk=operation_id)
    if operation.state not in OPEN_STATES or operation.spec_generation != inputs.row.spec_generation:
        return None
    steps = _steps_of(operation, result)
    current = _current_position(steps, inputs, result)
    for index, step in enumerate(steps):
        before = _progress_of(step)
        _update_step(step, index - current, result, inputs.now)
        # Few steps change at a time, and `bulk_update` of all would cost as much as the rest of a reconciliation.
        if (progress := _progress_of(step)) != before:
            OperationStep.objects.filter(pk=step.pk).update(**progress)
    operation.started_at = operation.started_at or inputs.now
    operation.error_code, operation.error_message = result.error_code, result.error_message
    operation.state = OperationState.RUNNING
    if result.is_permanent or result.is_rolled_back:
        operation.state, operation.finished_at = OperationState.FAILED, inputs.now
    elif current == len(steps) and _is_converged(result) and not inputs.awaits_upgrade_backup:
        operation.state, operation.finished_at = OperationState.SUCCEEDED, inputs.now
    operation.save()
    announce_operation(inputs.row, operation)
    if result.is_rolled_back and operation.kind != OperationKind.RESIZE:
        _roll_back(operation, operation.kind, rolled_back_fields(operation))
    if result.reverts_size or (result.is_rolled_back and _takes_size_back(operation, inputs, result)):
        _roll_back_size(operation, inputs.row)
    if result.is_permanent and inputs.row.drill_of_id is not None and operation.kind == OperationKind.CREATE:
        drills.record_failure(inputs.row, result.error_message, fault=result.restore_fault)
    return operation


def _progress_of(step: OperationStep) -> dict[str, Any]:
    return {name: getattr(step, name) for name in ("state", "waits_for", "started_at", "finished_at", "attempts")}


def _takes_size_back(operation: Operation, inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether a rollback includes the size. A cluster that is suspended again tries it when it resumes."""
    return inputs.resize is not None and "lifecycle" not in operation.changes and not _is_resize_final(inputs, result)


def _roll_back_size(operation: Operation, row: Cluster) -> None:
    _roll_back(operation, OperationKind.RESIZE, resizes.previous_size_fields(row))
    if row.is_gaining_replicas and operation.state not in OPEN_STATES:
        # The engine may refuse to go back, and only an open operation has a deadline and a fallback.
        steps = (StepKind.STOP_ENGINE, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY, StepKind.RETIRE_NODES)
        changes = {"plan_type": [row.size_id, row.previous_size_id]}
        open_operation(SYSTEM, Cluster.objects.get(pk=row.pk), OperationKind.RESIZE, steps, changes)


def _roll_back(operation: Operation, kind: str, previous: dict[str, Any]) -> None:
    """Revert the desired state to before a change of this kind, and make the cluster due immediately."""
    fields = previous | {"start_attempts": 0, "start_after": None, "failures": 0, "failing_since": None}
    Operation.objects.filter(pk=operation.pk, state__in=OPEN_STATES).update(spec_generation=F("spec_generation") + 1)
    Cluster.objects.filter(pk=operation.cluster_id).update(
        spec_generation=F("spec_generation") + 1, due_at=Now(), **fields
    )
    audit.record(SYSTEM, action=f"cluster.{kind}_withdrawn", target=operation.cluster)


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


def _is_converged(result: ReconcileResult) -> bool:
    """Return whether no action remains. Even an operation without steps must wait for this."""
    return result.finishes_deletion or (not result.error_code and result.action is None)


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
            step.started_at = step.started_at or (now if acted else None)
            step.state = StepState.DONE if step.started_at else StepState.SKIPPED
            step.finished_at, step.waits_for = now, ""
        return
    if ahead > 0:
        step.state, step.started_at, step.finished_at, step.waits_for = StepState.PENDING, None, None, ""
        return
    has_failed = result.is_permanent or result.is_rolled_back
    step.state = StepState.FAILED if has_failed else StepState.RUNNING
    step.started_at = step.started_at or now
    step.finished_at = now if has_failed else None
    step.waits_for = result.error_message or result.waits_for
