"""Enums for the state of clusters and operations. Pure.

Conditions are for programs, phases for people: nothing branches on a phase.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Self

from provisioning.domain.client_limits import LOCKOUT_REASONS
from provisioning.domain.spec import Lifecycle


class ConditionType(StrEnum):
    """The kinds of condition. On a healthy cluster, the last two are False and the others True."""

    ACCEPTED = "Accepted"
    APPLIED = "Applied"
    AVAILABLE = "Available"
    UP_TO_DATE = "UpToDate"
    STALLED = "Stalled"
    DELETING = "Deleting"
    # A cluster has these only while they are False.
    MANAGEABLE = "Manageable"
    REVOCATIONS_DELIVERED = "RevocationsDelivered"
    HISTORY_KEPT = "HistoryKept"
    NODES_HEALTHY = "NodesHealthy"
    DISKS_SIZED = "DisksSized"
    CLIENTS_ADMITTED = "ClientsAdmitted"


class ConditionStatus(StrEnum):
    """Kubernetes' three-valued condition status."""

    TRUE = "True"
    FALSE = "False"
    UNKNOWN = "Unknown"


@dataclass(frozen=True, slots=True)
class Condition:
    """One fact about a cluster, with a CamelCase reason for programs and a message for people."""

    type: ConditionType
    status: ConditionStatus
    reason: str
    message: str = ""
    observed_generation: int = 0
    last_transition_at: str = ""


class Phase(StrEnum):
    """A one-word summary of a cluster for display, computed on read."""

    CREATING = "creating"
    UPDATING = "updating"
    HEALTHY = "healthy"
    DEGRADED = "degraded"
    UNHEALTHY = "unhealthy"
    SUSPENDING = "suspending"
    SUSPENDED = "suspended"
    RESUMING = "resuming"
    DELETION_SCHEDULED = "deletion_scheduled"
    DELETING = "deleting"
    DELETED = "deleted"


class Stage(StrEnum):
    """What a cluster is for."""

    DEV = "dev"
    TEST = "test"
    STAGE = "stage"
    PROD = "prod"


class OpenEnum(StrEnum):
    """A stored enum that tolerates unknown values.

    During a Flowplane upgrade, newer code writes values that this code does not define. They are kept as read. They
    never become members, so this code only offers or chooses defined values.
    """

    @classmethod
    def _missing_(cls, value: object) -> Self | None:
        if not isinstance(value, str):
            return None
        unknown = str.__new__(cls, value)
        unknown._name_, unknown._value_ = value.upper(), value
        return unknown

    def __reduce_ex__(self, protocol: object) -> tuple[type[Self], tuple[str]]:
        # A member is restored by its value, because an unknown one has no name in the class.
        return type(self), (self.value,)


class OperationKind(OpenEnum):
    """The kind of change that was requested."""

    CREATE = "create"
    UPDATE = "update"
    SUSPEND = "suspend"
    RESUME = "resume"
    DELETE = "delete"
    UNDO_DELETION = "restore"
    REVOKE_ACCESS = "revoke_access"
    RESTART = "restart"
    RESIZE = "resize"
    EXPAND_DISK = "expand_disk"
    UPGRADE = "upgrade"
    DOWNGRADE = "downgrade"
    BACK_UP = "back_up"
    RESTORE_BACKUP = "restore_backup"
    SET_ARCHIVE = "set_archive"
    MOVE = "move"
    RECOVER = "recover"
    CONTINUE = "continue"
    START_NEW_ENGINE = "start_new_engine"
    STOP_FORMER = "stop_former"
    DELETE_FORMER = "delete_former"


class OperationState(StrEnum):
    """An operation's progress. The last three are final, except that a failed one can be retried."""

    PENDING = "pending"
    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    CANCELLED = "cancelled"


OPEN_STATES = (OperationState.PENDING, OperationState.RUNNING)


class StepKind(OpenEnum):
    """The steps of an operation. Each is a kind of planner action, or a stage of a move."""

    TAKE_BACKUP = "take_backup"
    PREPARE_RELEASE = "prepare_release"
    RESTORE_DATA = "restore_data"
    STOP_ENGINE = "stop_engine"
    START_ENGINE = "start_engine"
    ROLLING_RESTART = "roll_brokers"
    AWAIT_HEALTHY = "await_healthy"
    RESCALE = "rescale"  # only in operations of a former engine
    RETIRE_NODES = "retire_brokers"
    REBALANCE = "rebalance"  # only in operations of a former engine
    DISCARD_PREVIOUS = "let_go"
    UNDO_WINDOW = "undo_window"
    REMOVE = "remove"
    FINISH_DELETION = "close"
    STOP_FORMER = "stop_former"
    DELETE_FORMER = "delete_former"
    CHECK_TARGET = "check_target"
    FENCE = "fence"
    COPY_BACKUPS = "copy_backups"
    START_TARGET = "start_target"
    FREEZE = "seal"
    FINAL_BACKUP = "final_backup"
    CATCH_UP = "catch_up"
    SWITCH_REGION = "switch_region"
    UNFREEZE = "unseal"
    CONTINUE = "continue"
    DELIVER_REVOCATION = "revoke_tokens"
    EXPAND_DISK = "expand_disk"
    # These are never stored as steps: they happen during whichever step is in progress.
    RESTART_HUNG = "restart_hung"
    REPAIR_DRIFT = "repair_drift"


class StepState(StrEnum):
    """A step's progress."""

    PENDING = "pending"
    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"
    SKIPPED = "skipped"


# States of the steps that an operation has moved past.
PASSED_STEPS = (StepState.DONE, StepState.SKIPPED)


class BackupReason(StrEnum):
    """Why a backup was taken."""

    MANUAL = "asked_for"
    SCHEDULED = "scheduled"
    BEFORE_UPGRADE = "before_upgrade"
    BEFORE_DOWNGRADE = "before_downgrade"
    POINT_IN_TIME = "point_in_time"
    FOR_MOVE = "for_move"


class BackupState(OpenEnum):
    """A backup's progress. Failed and expired backups are deleted from the store."""

    PENDING = "wanted"
    COMPLETED = "completed"
    FAILED = "failed"
    REMOVING = "removing"
    REMOVED = "removed"


class BackupDamage(OpenEnum):
    """Why a completed backup cannot be restored."""

    NONE = ""
    INCOMPLETE = "incomplete"
    UNREADABLE = "unreadable"


class PauseReason(OpenEnum):
    """Why a cluster's reconciliation is paused until an operator has reviewed it."""

    NONE = ""
    STALE_DATABASE = "set_back"
    DELETION_LIMIT = "unexplained"


class FormerState(StrEnum):
    """The progress of the owner's request for a cluster's former engine."""

    UNTOUCHED = ""
    STOPPING = "stopping"
    STOPPED = "stopped"
    DELETING = "deleting"
    DELETED = "deleted"


class RegionState(StrEnum):
    """A region's state, set by operators. Existing clusters are reconciled in every state except maintenance."""

    OPEN = "open"
    CLOSED = "closed"
    DRAINING = "draining"
    MAINTENANCE = "maintenance"
    LOST = "lost"


class OrphanKind(StrEnum):
    """The kind of entry in the orphan list."""

    CLUSTER = "cluster"
    BACKUP = "backup"
    MISSING_CLUSTER = "loss"
    VOLUMES = "volumes"


class OrphanState(StrEnum):
    """The state of an orphan. FOUND and MISSING wait for an operator; a force delete starts at REMOVING."""

    FOUND = "found"
    # The cluster should be in the region and once was, but none of its resources exist.
    MISSING = "missing"
    REMOVING = "removing"
    GONE = "gone"
    ADOPTED = "adopted"
    # A missing cluster has reappeared, or is no longer desired.
    RESOLVED = "settled"


# These stored values are part of the API, but people read other words for them.
_LABELS: dict[str, str] = {
    OperationState.PENDING: "Queued",
    OperationState.RUNNING: "In progress",
    OperationState.SUCCEEDED: "Completed",
    StepState.DONE: "Completed",
    BackupReason.MANUAL: "Manual",
    BackupState.PENDING: "In progress",
    BackupState.REMOVING: "Deleting",
    BackupState.REMOVED: "Deleted",
    PauseReason.NONE: "Not paused",
    PauseReason.STALE_DATABASE: "Stale database",
    PauseReason.DELETION_LIMIT: "Deletion limit",
    OrphanKind.MISSING_CLUSTER: "Missing cluster",
    OrphanState.RESOLVED: "Resolved",
}


def label_of(value: str) -> str:
    """Return the display label of a stored value: "Deletion scheduled" for deletion_scheduled."""
    # Members compare by value, and a running cluster is not "In progress" like a running operation.
    if value in _LABELS and value is not Lifecycle.RUNNING:
        return _LABELS[value]
    return value.replace("_", " ").capitalize()


def is_true(conditions: Iterable[Condition], kind: ConditionType) -> bool:
    """Return whether the condition's status is True."""
    return any(c.type is kind and c.status is ConditionStatus.TRUE for c in conditions)


def summarize(
    conditions: Iterable[Condition],
    *,
    lifecycle: Lifecycle,
    was_healthy: bool,
    during: Phase | None,
    is_observed: bool = True,
    is_deleted: bool = False,
    is_down: bool = False,
    undo_window_open: bool = False,
) -> Phase:
    """Return the cluster's phase.

    Args:
        during: the phase that the open operation declares, or None without one.
        was_healthy: the cluster has been available at some time.
        is_observed: the latest generation has been observed. Otherwise the conditions describe an older one.
        is_down: it is unavailable, and no planned pause explains that.
    """
    current = tuple(conditions)
    is_converged = is_true(current, ConditionType.UP_TO_DATE) and (is_observed or during is None)
    if is_deleted:
        return Phase.DELETED
    if lifecycle is Lifecycle.DELETED:
        return Phase.DELETION_SCHEDULED if undo_window_open else Phase.DELETING
    if lifecycle is Lifecycle.SUSPENDED:
        return Phase.SUSPENDED if is_converged else Phase.SUSPENDING
    if is_converged and is_true(current, ConditionType.AVAILABLE):
        return Phase.DEGRADED if any(it.reason in LOCKOUT_REASONS for it in current) else Phase.HEALTHY
    # A new engine may serve before its creation is complete.
    if not was_healthy or during is Phase.CREATING:
        return Phase.CREATING
    if is_down and not is_true(current, ConditionType.AVAILABLE):
        return Phase.UNHEALTHY
    # An available engine is never shown as unhealthy, even with actions pending.
    if not is_true(current, ConditionType.AVAILABLE):
        return during or Phase.UNHEALTHY
    if any(condition.type is ConditionType.NODES_HEALTHY for condition in current):
        return Phase.DEGRADED
    return during or Phase.UPDATING


class SuspensionReason(StrEnum):
    """Why a cluster was suspended, if that was not simply a person's request."""

    SCHEDULE = "calendar"
    BUDGET_AT_NIGHT = "budget_at_night"
    BUDGET = "budget"
    BUDGET_CONFIRMED = "budget_confirmed"
