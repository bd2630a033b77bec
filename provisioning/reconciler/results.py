"""Describe how a reconciliation ended, for `services.record_reconciliation`."""

from __future__ import annotations

import random

from common.errors import ControlPlaneError, Permanent, Temporary
from provisioning import selectors as read
from provisioning.domain.enums import StepKind
from provisioning.domain.health import RESIZE_WITHOUT_NODE
from provisioning.domain.operator_notes import DISK_TEXT, STORE_TEXT, with_note, without_notes, word_error
from provisioning.domain.placement import format_minute
from provisioning.domain.spec import ObservedCluster, ReleaseState
from provisioning.errors import (
    ClusterQuarantined,
    DataDamaged,
    DataMissing,
    NoCapacity,
    RegionDiskUnusable,
    RegionUnreachable,
    ReleaseUnavailable,
    ResizeFailed,
    StoreUnavailable,
)
from provisioning.planner import (
    Action,
    DiscardPrevious,
    RemoveCluster,
    RestoreData,
    SetFreeze,
    SleepAction,
    plan_sleep,
)
from provisioning.reconciler import delays
from provisioning.services import ReconcileResult
from provisioning.services.rollouts import END_FIELDS
from provisioning.sql import MAX_WORKER_CRASHES


def converged(inputs: read.ReconcileInput, observed: ObservedCluster) -> ReconcileResult:
    """Return the result for a cluster that matches its desired state."""
    if inputs.awaits_upgrade_backup:
        return ReconcileResult(observed, None, executed=True, due_in_seconds=0.0)
    seconds = delays.adjust_to_sleep(delays.idle_seconds(inputs.row.region, observed), observed)
    if plan_sleep(inputs.desired, observed, is_needed=False) is SleepAction.SLEEP:
        # Flowplane's own work has kept it awake, and no watch reports the end of that.
        # Maintenance can do so to all of a region's clusters, so they share its request budget.
        seconds = min(seconds, delays.resync_seconds(inputs.row.region.cluster_count, observed, is_watched=False))
    seconds *= random.uniform(0.8, 1.2)  # noqa: S311 - jitter, not security
    if not inputs.is_in_undo_window:
        return ReconcileResult(observed, None, due_in_seconds=seconds)
    until = inputs.row.delete_after
    assert until is not None, "an undo window has an end"
    return ReconcileResult(
        observed,
        None,
        waits_for=f"The undo window closes at {format_minute(until)}. Until then, the deletion can be undone.",
        due_in_seconds=min(seconds, (until - inputs.now).total_seconds()),
    )


def without_way_back(observed: ObservedCluster, action: Action) -> ReconcileResult:
    """Return the result that makes an upgrade final. The next reconciliation plans without a rollback."""
    return ReconcileResult(observed, action, due_in_seconds=0.0, extra_fields=END_FIELDS)


def waiting_message(action: Action, observed: ObservedCluster) -> str:
    """Return what the action's step is waiting for, as users read it, or "" if nothing is known."""
    release_detail = observed.release_detail
    if observed.release is ReleaseState.FAILED:
        release_detail = word_error(ReleaseUnavailable.code, release_detail)
    details = {
        StepKind.PREPARE_RELEASE: release_detail,
        StepKind.RESTORE_DATA: observed.data_detail,
        StepKind.TAKE_BACKUP: observed.backup_detail,
        StepKind.REPAIR_DRIFT: f"Changed objects are being repaired: {observed.drift}.",
    }
    message = details.get(action.step, "") or observed.waits_for or release_detail
    if not message and observed.lacks_disk and action.step is StepKind.AWAIT_HEALTHY:
        return "The region has not enlarged the nodes’ disks yet."
    if not message and isinstance(action, RemoveCluster):
        return "The cluster’s resources are being deleted."
    return message


def quarantined(inputs: read.ReconcileInput) -> ReconcileResult:
    """Return the result for a cluster that keeps crashing workers, without even observing it."""
    # Without an operation, a user has nothing to retry. Retry automatically, but rarely.
    is_permanent = inputs.open_operation_id is not None or inputs.stall is not None
    if is_permanent:
        outlook = "It will not be retried automatically."
        due_in_seconds = None
    else:
        outlook = "It will be retried in an hour."
        due_in_seconds = delays.QUARANTINE_SECONDS
    error = ClusterQuarantined(
        "This cluster is quarantined: "
        f"the control plane worker that reconciled it crashed {MAX_WORKER_CRASHES} times in a row. "
        f"{outlook} An operator must investigate."
    )
    return ReconcileResult(
        None,
        None,
        error_code=error.code,
        error_message=error.message,
        is_permanent=is_permanent,
        is_lasting=True,
        due_in_seconds=due_in_seconds,
    )


def temporary_failure(
    inputs: read.ReconcileInput, observed: ObservedCluster | None, action: Action | None, error: Temporary
) -> ReconcileResult:
    """Return the result for an error that is retried with backoff."""
    if inputs.resize and isinstance(error, NoCapacity):
        # A suspended cluster has no capacity reserved. If its smaller size does not fit, the previous one cannot.
        resumes_smaller = inputs.declared.keeps_smaller_size and inputs.resize.added_memory_mib < 0
        returns_to_one_node = inputs.row.is_converting and not inputs.row.is_gaining_replicas
        if not resumes_smaller and not returns_to_one_node:
            return _failed_resize(inputs, observed, action, error)
    return retried(inputs, observed, action, error)


def retried(
    inputs: read.ReconcileInput, observed: ObservedCluster | None, action: Action | None, error: Temporary
) -> ReconcileResult:
    """Return the result for a temporary error that undoes nothing."""
    seconds = max(error.retry_after_seconds, delays.backoff_seconds(inputs.row.failures))
    if action is not None and action.step is StepKind.UNFREEZE:
        # Clients wait until the engine is unfrozen, so earlier failures must not add to the delay.
        seconds = max(error.retry_after_seconds, delays.WAITING_SECONDS)
    if isinstance(error, RegionDiskUnusable):
        seconds = min(seconds, delays.MAX_DISK_BACKOFF_SECONDS)
    message = _word_temporary(error, observed, action)
    unreachable_since = inputs.situation.region.unreachable_since
    if isinstance(error, RegionUnreachable) and unreachable_since is not None:
        message += f" It has been unreachable since {format_minute(unreachable_since)}."
    return ReconcileResult(observed, action, error_code=error.code, error_message=message, due_in_seconds=seconds)


def _word_temporary(error: Temporary, observed: ObservedCluster | None, action: Action | None) -> str:
    """Return the message to store, with the cause in place of the general text where the cause is known."""
    if isinstance(error, StoreUnavailable):
        return with_note(STORE_TEXT, error.message)
    if isinstance(error, RegionDiskUnusable):
        return with_note(DISK_TEXT, error.message)
    needs_port = isinstance(action, RestoreData | SetFreeze | DiscardPrevious) or (
        action is not None and action.step is StepKind.TAKE_BACKUP
    )
    if needs_port and observed is not None and observed.management_failure and error.code == Temporary.code:
        return observed.management_failure
    return word_error(error.code, error.message)


def permanent_failure(
    inputs: read.ReconcileInput, observed: ObservedCluster | None, action: Action | None, error: Permanent
) -> ReconcileResult:
    """Return the result for an error that ends the open operation, by a rollback if there is one."""
    is_resizing = inputs.declared.changes_size or inputs.situation.is_growing
    if inputs.resize and (isinstance(error, ResizeFailed) or is_resizing):
        return _failed_resize(inputs, observed, action, error)
    # Without an operation, a user has nothing to retry. Retry automatically.
    is_permanent = inputs.open_operation_id is not None
    is_rolled_back = inputs.with_observed(observed or ObservedCluster()).is_rollout
    if is_permanent:
        due_in_seconds = delays.after_failure(action, observed)
    else:
        due_in_seconds = delays.MAX_BACKOFF_SECONDS
    return ReconcileResult(
        observed,
        action,
        error_code=error.code,
        error_message=word_error(error.code, error.message),
        is_permanent=is_permanent and not is_rolled_back,
        is_lasting=True,
        is_rolled_back=is_rolled_back,
        due_in_seconds=due_in_seconds,
    )


def _failed_resize(
    inputs: read.ReconcileInput, observed: ObservedCluster | None, action: Action | None, error: ControlPlaneError
) -> ReconcileResult:
    """Go back to the previous size. A change that has superseded the resize continues with that size."""
    assert inputs.resize is not None
    is_loss_observed = observed is not None and bool(observed.damage or observed.data_loss)
    outcome = f"The cluster goes back to the size “{inputs.resize.previous}”"
    if not is_loss_observed and not isinstance(error, DataDamaged | DataMissing):
        outcome += ", with its data"
    cause = word_error(error.code, error.message)
    if isinstance(error, ResizeFailed) and inputs.row.is_converting and not inputs.row.is_gaining_replicas:
        # The node's exit status only says that a setting is invalid, which would not explain the failure.
        cause = with_note(
            "The engine did not serve on one node again. "
            "A cluster cannot go back to one node once its nodes have joined.",
            without_notes(cause),
        )
    way_out = ""
    if inputs.declared.changes_size and inputs.desired.gains_room and inputs.assess(observed).missing_nodes:
        way_out = f" {RESIZE_WITHOUT_NODE}"
    return ReconcileResult(
        observed,
        action,
        error_code=error.code,
        error_message=f"{cause} {outcome}.{way_out}",
        is_rolled_back=inputs.declared.changes_size,
        reverts_size=True,
        due_in_seconds=0.0,
    )


def unexpected_failure(observed: ObservedCluster | None, action: Action | None, reconcile_id: str) -> ReconcileResult:
    """Return the result for a bug. The message names the log entry and nothing of the error."""
    message = f"An unexpected error occurred. An operator must investigate. Reference: {reconcile_id}."
    return ReconcileResult(
        observed, action, error_code="internal", error_message=message, due_in_seconds=delays.MAX_BACKOFF_SECONDS
    )
