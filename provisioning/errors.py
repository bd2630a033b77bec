"""Cluster errors, each with a stable code."""

from __future__ import annotations

from common.errors import Conflict, ControlPlaneError, InvalidRequest, Permanent, Temporary


class InvalidSpec(InvalidRequest):
    """The request names something that is not available. The `field` detail identifies it."""

    code = "invalid_spec"


class DeletionProtected(Conflict):
    """The cluster is protected against deletion."""

    code = "deletion_protected"


class AlreadyDeleting(Conflict):
    """The cluster is being deleted, so this change is no longer possible."""

    code = "already_deleting"


class NotCancellable(Conflict):
    """The operation can no longer be cancelled."""

    code = "not_cancellable"


class NotRetryable(Conflict):
    """The operation did not fail, so there is nothing to retry."""

    code = "not_retryable"


class OperationInProgress(Conflict):
    """Another operation must complete, or be cancelled, before this change can be accepted."""

    code = "change_under_way"


class NotAvailable(Conflict):
    """The change needs a healthy engine."""

    code = "not_available"


class UnsupportedChange(InvalidRequest):
    """The engine cannot go from its current state to the requested one. The `field` detail identifies the cause."""

    code = "path_blocked"
    http_status = 409


class BackupNotUsable(Conflict):
    """The backup is missing, or is incompatible with the target cluster."""

    code = "backup_not_usable"


class NoArchive(Conflict):
    """The cluster has no log archive, so it has no point in time to restore."""

    code = "no_archive"


class TimeNotRestorable(Conflict):
    """The log archive does not cover this time. The details are `reason`, `nearest_before` and `nearest_after`."""

    code = "time_not_restorable"


class NotForceable(Conflict):
    """The operation cannot be forced, or does not need to be forced yet."""

    code = "not_forceable"


class TemporaryCluster(Conflict):
    """The cluster is a temporary copy for a restore test, and is deleted automatically."""

    code = "throw_away_copy"


class Unmanaged(Conflict):
    """The cluster is on a former engine, which Flowplane neither starts nor changes."""

    code = "unmanaged"

    @classmethod
    def of(cls, release: str) -> Unmanaged:
        """Return the error for a cluster on this release."""
        return cls(
            f"Flowplane now has an engine of its own, and does not manage clusters on engine release {release} any "
            "more. The engine and its data are left as they are until the cluster’s owner stops it, starts the cluster "
            "on the new engine, or deletes it."
        )


class NoFormerEngine(Conflict):
    """The request is about a former engine, and the cluster never had one."""

    code = "no_former_engine"


class FormerEngineRunning(Conflict):
    """The former engine has to be stopped first."""

    code = "former_engine_runs"


class NotAvailableYet(Conflict):
    """No request gets this at present. The code stays defined, because programs may match on it."""

    code = "not_available_yet"


class NoEndpointYet(Conflict):
    """The cluster's engine has not been placed yet, so it has no address."""

    code = "no_endpoint_yet"


class SearchTooBroad(InvalidRequest):
    """The history gave up on a search that took too long."""

    code = "search_too_broad"
    http_status = 422


class ViewUnavailable(ControlPlaneError):
    """A cluster's history cannot answer. Only its subclasses are raised."""

    code = "view_unavailable"


class NoView(ViewUnavailable, Conflict):
    """The cluster's engine has no history, or does not offer this feature with its release or with several cells."""

    code = "no_view"


class ScopesNotSupported(Conflict):
    """The cluster's release cannot enforce the scopes of a credential."""

    code = "scopes_not_supported"


class EngineNotRunning(ViewUnavailable, Conflict):
    """The cluster is suspended, being deleted, or has not started yet."""

    code = "engine_not_running"


class ViewUnreachable(ViewUnavailable, Temporary):
    """The cluster's history is starting or temporarily unavailable. Nothing was changed."""

    code = "view_unreachable"


class OutcomeUnknown(ViewUnavailable):
    """The history got a request for a change and did not confirm it, so a blind retry could repeat the change."""

    code = "outcome_unknown"
    http_status = 504


class Fenced(Temporary):
    """A newer reconciliation has taken over. The caller must stop."""

    code = "fenced"


class RegionUnreachable(Temporary):
    """The region is not responding."""

    code = "region_unreachable"


class RegionDiskUnusable(RegionUnreachable):
    """A local region's disk is full, read-only or broken."""


class NoRegionAvailable(Conflict):
    """No region can accept this cluster. The message gives the reason for each region."""

    code = "no_place"


class StoreUnavailable(Temporary):
    """A request to a backup store failed. The message is for operators."""


class StoreRefused(StoreUnavailable):
    """The store has answered, so the error may concern only one cluster's objects."""


class RepairLimitReached(Temporary):
    """The region accepts the repairs of a cluster's drift, but the drift remains or keeps coming back."""


class InMaintenance(Temporary):
    """The region is in maintenance. Changes wait until that ends."""

    code = "in_maintenance"


class NoCapacity(Temporary):
    """The region lacks memory, disk or ports, so nothing was started. The `resource` detail says which."""

    code = "no_capacity"


class PortTaken(Temporary):
    """Another program uses one of the cluster's ports, so the engine cannot start."""

    code = "port_taken"


class EngineCrashLoop(Temporary):
    """The engine exited soon after it started. Restarts are delayed with backoff."""

    code = "engine_keeps_ending"


class DeletionLimitReached(Temporary):
    """Too many unrequested deletions are due at once. An operator must review them."""

    code = "removals_held"
    default_message = (
        "Deletion paused: too many clusters would be deleted without a request. The engine keeps running. An "
        "operator must review this."
    )


class ReconcilePaused(Temporary):
    """The cluster's row may be out of date, so reconciliation is paused until an operator has reviewed it."""

    code = "held_back"


class FormerEngineRestarted(Permanent):
    """A former engine whose data was to be deleted is running again, for example in a replacement pod."""

    code = "former_engine_is_back"


class DataMissing(Permanent):
    """The cluster has disappeared from its region, and Flowplane did not delete it."""

    code = "data_gone"


class DataDamaged(Permanent):
    """The engine cannot read its data."""

    code = "data_damaged"


class BackupFailed(Permanent):
    """The engine did not complete a backup, or no backup store is configured."""

    code = "backup_failed"


class RestoreFailed(Permanent):
    """A backup's data could not be fetched, or the engine does not run on it."""

    code = "restore_failed"


class UpgradeFailed(Permanent):
    """The engine does not run on the new release."""

    code = "upgrade_failed"


class ResizeFailed(Permanent):
    """The engine does not run with the new size."""

    code = "resize_failed"


class DeadlineMissed(Permanent):
    """A step of the operation took longer than its time limit. An operation that is still open needs an operator."""

    code = "deadline_missed"


class MoveTargetSilent(Temporary):
    """A move's new engine runs but does not respond. It may still be loading its data."""


class MoveFailed(Permanent):
    """The cluster could not be taken to the other region."""

    code = "move_failed"


class ReleaseUnavailable(Permanent):
    """The region does not have this release of the engine, and cannot get it."""

    code = "release_unavailable"


class ClusterQuarantined(Permanent):
    """Several reconciliations in a row crashed their worker, so the next one was not started."""

    code = "worker_keeps_dying"


class ConfirmationNeeded(Conflict):
    """A person must confirm that this cluster may sleep, or be suspended by a schedule."""

    code = "confirmation_needed"


class SuspendedByOperator(Conflict):
    """An operator has suspended the cluster or its organization."""

    code = "suspended_by_operator"
