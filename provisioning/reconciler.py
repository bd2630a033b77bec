"""Reconcile one cluster: claim, observe, plan, act, record. Lost or repeated notifications are harmless."""

from __future__ import annotations

import logging
import random
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from uuid import UUID

from django.db import connection

from common.errors import Permanent, Temporary
from provisioning import executor, planner, services, workqueue
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.circuit_breaker import RegionBreaker
from provisioning.conditions import code_of
from provisioning.enums import FormerState, OperationKind, PauseReason, StepKind
from provisioning.errors import (
    BackupFailed,
    ClusterQuarantined,
    DataDamaged,
    DataMissing,
    DeletionLimitReached,
    EngineCrashLoop,
    Fenced,
    FormerEngineRestarted,
    InMaintenance,
    ReconcilePaused,
    RegionUnreachable,
    ReleaseUnavailable,
    RestoreFailed,
    Unmanaged,
    UpgradeFailed,
)
from provisioning.executor import ActionResult
from provisioning.models import Cluster, Region
from provisioning.outage import DatabaseOutage
from provisioning.placement import format_minute
from provisioning.planner import (
    Action,
    DeleteFormerData,
    DiscardPrevious,
    PrepareRelease,
    RemoveCluster,
    Rescale,
    RestoreData,
    StartEngine,
    StopEngine,
    StopFormerEngine,
    TakeBackup,
    Wait,
)
from provisioning.services import ReconcileResult
from provisioning.shared_lock import SharedLock
from provisioning.spec import Lifecycle, ObservedCluster, ReleaseState, TaskState
from provisioning.sql import MAX_WORKER_CRASHES, is_unavailable

logger = logging.getLogger(__name__)

# Backend calls start work and return. The slowest (writing a certificate, starting a process) take about a second on a
# busy machine. The lease allows for ten of them, doubled for a machine that swaps.
LEASE_TTL = timedelta(seconds=20)

# Delays after starting an action, and while waiting for one. A watch enqueues the cluster sooner if it sees a change.
AFTER_ACTION_SECONDS = 0.3
WAITING_SECONDS = 1.0

# A removal takes seconds, and repeating the request does not speed it up. A watch reports completion, so polling then
# only finds out what blocks it. With frequent polling, a hundred concurrent removals would slow each other down.
REMOVE_RETRY_SECONDS = 5.0
REMOVE_WATCHED_RETRY_SECONDS = 30.0

# Delay before repeating a rescale that the engine accepted but did not carry out.
RESCALE_RETRY_SECONDS = 10.0

# A converged cluster is observed this often even without a reported change, because a watch may miss events.
RESYNC_SECONDS = 300.0

# The resync interval for a running engine without a watch. Its exit must still be noticed within half a minute.
UNWATCHED_SECONDS = 20.0

# Request budgets for observing all idle clusters of a region that share an API server. The budget is lower with a
# watch, which reports every change, and reports everything when it starts.
RESYNC_REQUESTS_PER_SECOND = 1.0
UNWATCHED_REQUESTS_PER_SECOND = 10.0

# Former engines are polled, not watched: the interval, and the approximate number of requests per observation.
FORMER_ENGINE_POLL_SECONDS = 60.0
FORMER_ENGINE_OBSERVE_REQUESTS = 3

MAX_BACKOFF_SECONDS = 300.0

# A rollout is rolled back after this many failed starts.
MAX_ROLLOUT_STARTS = 3

# A cluster that waits for an operator is checked this often, in case the cause has gone away.
PAUSED_SECONDS = 60.0

_PAUSE_MESSAGES = {
    PauseReason.STALE_DATABASE: (
        "Changes are paused: Flowplane’s database was restored from an older copy and may lack recent changes to "
        "this cluster. The engine is left as it is. An operator must review this."
    ),
    PauseReason.DELETION_LIMIT: DeletionLimitReached.default_message,
}
# The longest time that one message occupies a worker thread. Mail delivery and worker shutdown wait behind it.
TIME_SLICE_SECONDS = 2.0

# A quarantined cluster without an open operation is retried after this delay.
QUARANTINE_SECONDS = 3600.0

# How long an isolated reconciliation waits for the others: several times the slowest one, and far less than its lease.
ISOLATION_TIMEOUT_SECONDS = 5.0

# Long enough for a lease taken just before an outage to expire, and for the clock process to reach its row.
OUTAGE_GRACE_SECONDS = 2 * LEASE_TTL.total_seconds()

_isolation_lock = SharedLock()
_breaker = RegionBreaker()
_outage = DatabaseOutage(OUTAGE_GRACE_SECONDS)


def process_due(*, seconds: float = TIME_SLICE_SECONDS) -> bool:
    """Reconcile due clusters in fair order until none is left. Return True if the time ran out first.

    This never waits for an action. The cluster becomes due again shortly after, and a delayed notification is sent.

    Raises:
        Any error that `sql.is_unavailable` recognizes: the database is unavailable.
    """
    deadline = time.monotonic() + seconds
    while _claim_and_run(_reconcile_guarded) is not None:
        if time.monotonic() >= deadline:
            return True
    return False


def reconcile(cluster_id: UUID) -> int:
    """Reconcile one cluster for as long as it needs a prompt follow-up. Return the number of actions started."""
    actions = 0
    while reconcile_once(cluster_id):
        actions += 1
        time.sleep(AFTER_ACTION_SECONDS)
    return actions


def reconcile_once(cluster_id: UUID) -> bool:
    """Reconcile this cluster if it is due. Return True if an action started and needs a prompt follow-up.

    A converged cluster costs two statements: claim and record.
    """
    return bool(_claim_and_run(_reconcile_or_release, cluster_id))


def _claim_and_run(handler: Callable[[Cluster], bool], cluster_id: UUID | None = None) -> bool | None:
    """Claim a cluster and pass it to `handler`. Return None if there was nothing to claim.

    A cluster that may have crashed a worker is handled while no other reconciliation runs in this process.
    """
    with _isolation_lock.shared():
        with tracking_outage():
            row = Cluster.objects.claim(cluster_id, ttl=LEASE_TTL, is_after_outage=_outage.is_recent)
        if row is None:
            return None
        if not row.worker_crashes or row.worker_crashes >= MAX_WORKER_CRASHES:
            return handler(row)
    with _isolation_lock.exclusive(timeout_seconds=ISOLATION_TIMEOUT_SECONDS):
        with tracking_outage():
            has_started = Cluster.objects.begin_isolated(row, ttl=LEASE_TTL)
        return has_started and handler(row)


@contextmanager
def tracking_outage() -> Iterator[None]:
    """Record whether the database was available for the enclosed statements."""
    try:
        yield
    except Exception as error:
        if is_unavailable(error):
            _outage.record_failure()
        raise
    _outage.record_success()


def _reconcile_guarded(row: Cluster) -> bool:
    """Reconcile a claimed cluster, and keep its errors from affecting the next one."""
    try:
        is_due_soon = _reconcile_or_release(row)
    except Exception as error:  # error boundary: a malformed row must not block other clusters or cause a hot loop
        if is_unavailable(error):
            raise
        logger.exception("reconciliation aborted", extra={"cluster_id": row.pk})
        Cluster.objects.release_lease(row, due_in_seconds=MAX_BACKOFF_SECONDS)
        return False
    if is_due_soon:
        workqueue.notify_later(row.pk, delay_seconds=AFTER_ACTION_SECONDS)
    return is_due_soon


def _reconcile_or_release(row: Cluster) -> bool:
    try:
        return _reconcile_claimed(row)
    except Exception as error:
        if is_unavailable(error):
            _release_after_database_error(row)
        raise


def _release_after_database_error(row: Cluster) -> None:
    """Try to release the lease after the result could not be written (deadlock, full disk).

    An expired lease counts as a worker crash, and three of those quarantine the cluster. If the release fails too, the
    outage is recorded, so that the next claim does not count a crash.
    """
    seconds = _backoff_seconds(row.failures)
    try:
        with tracking_outage():
            connection.close_if_unusable_or_obsolete()
            Cluster.objects.release_lease(row, due_in_seconds=seconds, failures=row.failures + 1)
    except Exception as error:
        if not is_unavailable(error):
            raise


def _reconcile_claimed(row: Cluster) -> bool:
    """Reconcile a claimed cluster and record the result. Return True if it needs a prompt follow-up."""
    inputs = read.build_reconcile_input(row)
    if row.is_observe_only:
        _observe_former_engine(inputs)
        return False
    reconcile_id, started = uuid.uuid4().hex, time.monotonic()
    result = (
        _quarantined_result(inputs)
        if row.worker_crashes >= MAX_WORKER_CRASHES
        else _observe_and_act(inputs, reconcile_id)
    )
    try:
        services.record_reconciliation(inputs, result)
    except Fenced:
        logger.warning("reconciliation was superseded", extra={"cluster_id": row.pk, "reconcile_id": reconcile_id})
        return False
    if result.action is not None or result.error_code:
        logger.info(
            "reconcile: %s%s",
            result.action.step if result.action else "observed",
            "" if result.executed else " (waiting)",
            extra={
                "cluster_id": row.pk,
                "organization_id": row.organization_id,
                "spec_generation": row.spec_generation,
                "reconcile_id": reconcile_id,
                "code": result.error_code,
                "seconds": round(time.monotonic() - started, 3),
            },
        )
    return result.executed and (result.due_in_seconds or 0.0) <= AFTER_ACTION_SECONDS


def _observe_former_engine(inputs: read.ReconcileInput) -> None:
    """Record whether a former engine runs and where its data is. Never act, whatever the desired state."""
    row, observed = inputs.row, None
    # If the region fails, keep the last observation. Users see it with its age.
    with suppress(Temporary, Permanent), _breaker.call(row.region_id):
        observed = executor.backend_of(row.region_id, row.region.backend).former.observe(row.pk)
    seconds = max(
        FORMER_ENGINE_POLL_SECONDS,
        row.region.cluster_count * FORMER_ENGINE_OBSERVE_REQUESTS / RESYNC_REQUESTS_PER_SECOND,
    )
    services.record_former_observation(inputs, observed, due_in_seconds=seconds)


def _quarantined_result(inputs: read.ReconcileInput) -> ReconcileResult:
    """Return the result for a cluster that keeps crashing workers, without even observing it."""
    # Without an operation, a user has nothing to retry. Retry automatically, but rarely.
    is_permanent = inputs.open_operation_id is not None or inputs.stall is not None
    error = ClusterQuarantined(
        f"This cluster is quarantined: the worker that reconciled it crashed {MAX_WORKER_CRASHES} times in a row. "
        + ("It will not be retried automatically. " if is_permanent else "It will be retried in an hour. ")
        + "An operator must investigate."
    )
    return ReconcileResult(
        None,
        None,
        error_code=error.code,
        error_message=error.message,
        is_permanent=is_permanent,
        due_in_seconds=None if is_permanent else QUARANTINE_SECONDS,
    )


def preview_action(cluster_id: UUID) -> tuple[read.ReconcileInput, ObservedCluster, Action | None]:
    """Observe the cluster in its region and return the next action, without executing it.

    Raises:
        Temporary: the region did not respond.
        Unmanaged: the cluster's former engine is only observed. The region is not called.
    """
    inputs = read.load_reconcile_input(cluster_id)
    if inputs.row.is_observe_only:
        raise Unmanaged.of(inputs.row.release_id)
    backend = executor.backend_of(inputs.row.region.slug, inputs.row.region.backend)
    observed = _observe(inputs, backend)
    return inputs, observed, _next_action(inputs, observed)


def _observe(inputs: read.ReconcileInput, backend: ClusterBackend) -> ObservedCluster:
    """Observe Flowplane's own engine. A cluster has none until its former engine is stopped and it has moved."""
    row = inputs.row
    if row.former_engine_state == FormerState.STOPPING:
        return ObservedCluster(exists=True, waits_for="The former engine is stopping.")
    if row.release.is_managed:
        return backend.observe(inputs.desired)
    is_removed = inputs.desired.lifecycle is Lifecycle.DELETED and row.former_engine_state != FormerState.DELETING
    return ObservedCluster(exists=not is_removed or bool(backend.list_resources(row.pk)))


def _next_action(inputs: read.ReconcileInput, observed: ObservedCluster) -> Action | None:
    """Return the planner's action, unless the owner's request for the former engine comes first."""
    row = inputs.row
    if row.former_engine_state == FormerState.STOPPING:
        return StopFormerEngine()
    action = planner.next_action(inputs.desired, observed)
    if row.former_engine_state != FormerState.DELETING:
        return action
    # The first attempt precedes the new engine, which may need the disk space. A slow deletion must not delay it.
    is_first_try = inputs.open_operation_kind is OperationKind.DELETE_FORMER and not (
        inputs.tried_steps or row.failures
    )
    return DeleteFormerData() if action is None or is_first_try or not row.release.is_managed else action


def _observe_and_act(inputs: read.ReconcileInput, reconcile_id: str) -> ReconcileResult:
    """Observe, plan and act. Every error except a database outage is returned as a result."""
    observed: ObservedCluster | None = None
    action: Action | None = None
    region = inputs.row.region
    try:
        backend = executor.backend_of(region.slug, region.backend)
        observed = _observe_through_breaker(inputs, backend)
        action = _next_action(inputs, observed)
        if action is None:
            return _converged_result(inputs, observed)
        if inputs.stall is not None:
            return _handle_stall(inputs, backend, observed, action)
        _check_maintenance(inputs)
        _check_action(inputs, observed, action)
        _check_former_engine_stopped(inputs.row, backend, action)
        if isinstance(action, DiscardPrevious):
            services.commit_rollout(inputs.row)
        if isinstance(action, RemoveCluster) and action.step not in inputs.tried_steps:
            services.record_deletion_report(inputs, backend.list_resources(inputs.row.pk))
        action_result = _act(action, backend, inputs)
        is_former_done = action_result is ActionResult.COMPLETED and isinstance(
            action, StopFormerEngine | DeleteFormerData
        )
        former = backend.former.observe(inputs.row.pk) if is_former_done else None
    except Temporary as error:
        seconds = max(error.retry_after_seconds, _backoff_seconds(inputs.row.failures))
        message = error.message
        if isinstance(error, RegionUnreachable) and region.unreachable_since is not None:
            message += f" It has been unreachable since {format_minute(region.unreachable_since)}."
        return ReconcileResult(observed, action, error_code=error.code, error_message=message, due_in_seconds=seconds)
    except Permanent as error:
        # Without an operation, a user has nothing to retry. Retry automatically.
        is_permanent = inputs.open_operation_id is not None
        is_rolled_back = is_permanent and _is_rollout(inputs) and _can_roll_back(inputs, observed)
        return ReconcileResult(
            observed,
            action,
            error_code=error.code,
            error_message=error.message,
            is_permanent=is_permanent and not is_rolled_back,
            is_rolled_back=is_rolled_back,
            due_in_seconds=_delay_after_failure(action, observed) if is_permanent else MAX_BACKOFF_SECONDS,
        )
    except Exception as error:  # error boundary: one broken cluster must not block the others or cause a hot loop
        if is_unavailable(error):
            raise
        logger.exception("reconciliation failed", extra={"cluster_id": inputs.row.pk, "reconcile_id": reconcile_id})
        message = f"An unexpected error occurred. An operator must investigate. Reference: {reconcile_id}."
        return ReconcileResult(
            observed, action, error_code="internal", error_message=message, due_in_seconds=MAX_BACKOFF_SECONDS
        )
    waits_for = _waiting_message(action, observed)
    executed = action_result is not ActionResult.NONE
    due = _delay_after_action(action, action_result, inputs) if executed else WAITING_SECONDS
    return ReconcileResult(observed, action, executed=executed, waits_for=waits_for, due_in_seconds=due, former=former)


def _check_former_engine_stopped(row: Cluster, backend: ClusterBackend, action: Action) -> None:
    """Refuse to delete the data of a former engine that is running again. The owner did not request a stop."""
    if not isinstance(action, DeleteFormerData) or row.release.is_managed or row.lifecycle == Lifecycle.DELETED:
        return
    if backend.former.observe(row.pk).is_running:
        raise FormerEngineRestarted("The former engine is running again, so nothing was deleted. Stop it first.")


def _act(action: Action, backend: ClusterBackend, inputs: read.ReconcileInput) -> ActionResult:
    if not isinstance(action, Wait):
        services.record_action()
    return executor.execute(action, backend, inputs.desired, fencing_token=inputs.row.fencing_token)


def _observe_through_breaker(inputs: read.ReconcileInput, backend: ClusterBackend) -> ObservedCluster:
    """Observe through the circuit breaker. During maintenance, a region's errors are reported as `InMaintenance`."""
    try:
        with _breaker.call(inputs.row.region_id):
            return _observe(inputs, backend)
    except (Temporary, Permanent):
        _check_maintenance(inputs)
        raise


def _check_maintenance(inputs: read.ReconcileInput) -> None:
    """Raise `InMaintenance` if the cluster's region is in maintenance."""
    region = inputs.row.region
    if region.maintenance_since is not None:
        note = f" {region.maintenance_note}" if region.maintenance_note else ""
        raise InMaintenance(
            f"The region “{region.name}” has been in maintenance since {format_minute(region.maintenance_since)}."
            f"{note} Your changes will be applied when maintenance ends.",
            retry_after_seconds=PAUSED_SECONDS,
        )


def _delay_after_action(action: Action, action_result: ActionResult, inputs: read.ReconcileInput) -> float:
    """Return the delay after an action. It is longer for slow actions, and for repeats of one that had no effect."""
    is_proxy_only = isinstance(action, StartEngine) and not action.node_ids
    if action.step in inputs.tried_steps and isinstance(action, Rescale):
        return RESCALE_RETRY_SECONDS
    if isinstance(action, RemoveCluster) and action_result is ActionResult.STARTED:
        is_watched = workqueue.is_watched(inputs.row.region_id)
        return REMOVE_WATCHED_RETRY_SECONDS if is_watched else REMOVE_RETRY_SECONDS
    if isinstance(action, StopFormerEngine | DeleteFormerData) and action_result is ActionResult.STARTED:
        return WAITING_SECONDS
    return WAITING_SECONDS if is_proxy_only else AFTER_ACTION_SECONDS


def _waiting_message(action: Action, observed: ObservedCluster) -> str:
    details = {
        StepKind.PREPARE_RELEASE: observed.release_detail,
        StepKind.RESTORE_DATA: observed.data_detail,
        StepKind.TAKE_BACKUP: observed.backup_detail,
        StepKind.RESCALE: "The engine is moving its partitions." if observed.is_rescaling else "",
    }
    message = details.get(action.step, "") or observed.waits_for or observed.release_detail
    return message or ("The cluster’s resources are being deleted." if isinstance(action, RemoveCluster) else "")


def _backoff_seconds(failures: int) -> float:
    """Double the delay with each failure. The exponent is capped, because days of failures would overflow a float."""
    return min(MAX_BACKOFF_SECONDS, 2.0 ** min(failures, 10))


def _converged_result(inputs: read.ReconcileInput, observed: ObservedCluster) -> ReconcileResult:
    """Return the result for a cluster that matches its desired state."""
    if inputs.awaits_upgrade_backup:
        return ReconcileResult(observed, None, executed=True, due_in_seconds=0.0)
    seconds = _idle_seconds(inputs.row.region, observed)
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


def _idle_seconds(region: Region, observed: ObservedCluster) -> float:
    """Return how long a converged cluster goes unobserved, unless it is enqueued."""
    if not observed.observe_requests:
        return UNWATCHED_SECONDS if observed.running and not observed.age_seconds else RESYNC_SECONDS
    return resync_seconds(region.cluster_count, observed, is_watched=workqueue.is_watched(region.slug))


def resync_seconds(clusters: int, observed: ObservedCluster, *, is_watched: bool) -> float:
    """Return the resync interval that keeps a region's converged clusters within their shared request budget."""
    per_second = RESYNC_REQUESTS_PER_SECOND if is_watched else UNWATCHED_REQUESTS_PER_SECOND
    minimum = RESYNC_SECONDS if is_watched or not observed.running else UNWATCHED_SECONDS
    return max(minimum, clusters * observed.observe_requests / per_second)


def _handle_stall(
    inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster, action: Action
) -> ReconcileResult:
    """Keep a stalled cluster waiting for a user, but restart nodes that exit while the others are serving."""
    row, stall = inputs.row, inputs.stall
    assert stall is not None, "only a stalled cluster comes here"
    is_paused = bool(row.pause_reason) or row.region.maintenance_since is not None
    # With no nodes to start, this only reapplies network rules. They also apply to an engine that fails to start.
    is_repair = isinstance(action, StartEngine) and (observed.available or not action.node_ids) and not is_paused
    may_start = is_repair and (row.start_after is None or row.start_after <= inputs.now)
    return ReconcileResult(
        observed,
        action,
        executed=may_start and _act(action, backend, inputs) is not ActionResult.NONE,
        error_code=code_of(stall),
        error_message=stall.message,
        is_permanent=True,
        due_in_seconds=UNWATCHED_SECONDS if is_repair else _delay_after_failure(action, observed),
    )


def _delay_after_failure(action: Action | None, observed: ObservedCluster | None) -> float | None:
    """Return the delay after a permanent failure. None waits for a user; a running engine is still observed."""
    if isinstance(action, TakeBackup | Wait) and action.step is StepKind.TAKE_BACKUP:
        return 0.0  # the failure is recorded, and the engine is unaffected
    if isinstance(action, DeleteFormerData):
        return FORMER_ENGINE_POLL_SECONDS
    return RESYNC_SECONDS if observed is not None and observed.running else None


def _check_action(inputs: read.ReconcileInput, observed: ObservedCluster, action: Action) -> None:
    """Raise if the action was just tried and failed, or must not be executed at all."""
    if inputs.row.pause_reason:
        raise ReconcilePaused(_PAUSE_MESSAGES[PauseReason(inputs.row.pause_reason)], retry_after_seconds=PAUSED_SECONDS)
    # Without an operation, every second reconciliation retries, with the maximum backoff in between.
    has_tried = action.step in inputs.tried_steps if inputs.open_operation_id else not inputs.row.failures
    match action:
        case PrepareRelease() if observed.release is ReleaseState.FAILED and has_tried:
            raise ReleaseUnavailable(observed.release_detail)
        case RestoreData() if observed.data is TaskState.FAILED and has_tried:
            raise RestoreFailed(observed.data_detail)
        case RestoreData() if not _is_rollout(inputs):
            # No restore was requested. The data source is the backup from which the cluster was cloned or restored.
            _check_data_exists(inputs, observed)
        case TakeBackup() if observed.backup is TaskState.FAILED:
            raise BackupFailed(observed.backup_detail)
        case RemoveCluster():
            _check_deletion_limit(inputs)
        case StopEngine():
            _check_no_downgrade(inputs, observed)
        case StartEngine(node_ids) if node_ids:
            _check_start(inputs, observed)
        case Wait(StepKind.AWAIT_HEALTHY) if observed.damage:
            raise _damage_error(inputs, observed)
        case Wait(StepKind.AWAIT_HEALTHY) if (
            inputs.row.rollout_deadline and observed.failed_starts >= MAX_ROLLOUT_STARTS
        ):
            raise _rollout_error(inputs, observed, observed.last_exit)
        case _:
            pass
    _check_rollout_deadline(inputs, observed)


def _check_no_downgrade(inputs: read.ReconcileInput, observed: ObservedCluster) -> None:
    """Refuse to stop an engine that is newer than the desired release, because that release cannot read its data.

    This happens when Flowplane's database was restored from a copy that predates an upgrade.
    """
    release = inputs.row.previous_release if inputs.awaits_upgrade_backup else inputs.row.release
    assert release is not None, "an upgrade that waits for its backup has a previous release"
    desired = inputs.desired
    if desired.size.nodes > 1 or observed.keeps_previous or desired.lifecycle is not Lifecycle.RUNNING:
        return
    readable = ("", release.pk, *release.upgrades_from)
    unreadable = [node.release for node in observed.nodes if node.has_desired_data and node.release not in readable]
    if unreadable:
        raise ReconcilePaused(
            f"The engine runs {unreadable[0]}, but the desired release is {release.pk}. Its data cannot be "
            "downgraded, so it keeps running until an operator corrects the desired release.",
            retry_after_seconds=PAUSED_SECONDS,
        )


def _check_start(inputs: read.ReconcileInput, observed: ObservedCluster) -> None:
    row = inputs.row
    _check_data_exists(inputs, observed)
    # A new operation or a retry gets one start, because the files may have been repaired.
    if observed.damage and (inputs.open_operation_id is None or StepKind.START_ENGINE in inputs.tried_steps):
        raise _damage_error(inputs, observed)
    if row.rollout_deadline is not None and row.start_attempts >= MAX_ROLLOUT_STARTS:
        raise _rollout_error(inputs, observed, observed.last_exit or "The engine exited soon after it started.")
    if row.start_after is not None and row.start_after > inputs.now:
        raise _crash_loop_error(row.start_attempts, observed, wait=row.start_after - inputs.now)


def _check_data_exists(inputs: read.ReconcileInput, observed: ObservedCluster) -> None:
    """Refuse to replace a cluster that has disappeared, whether with an empty one or from its last restored backup."""
    if inputs.row.requires_data and not (observed.exists and observed.nodes):
        raise DataMissing(
            "This cluster and its data are missing from the region. No empty engine is started in its place. It "
            "resumes if an operator brings the data back. Otherwise, restore a backup into this cluster, or delete "
            "it."
        )


def _damage_error(inputs: read.ReconcileInput, observed: ObservedCluster) -> Permanent:
    """Return the error for damaged data. It is permanent, because neither waiting nor a restart helps."""
    if _is_rollout(inputs):
        return _rollout_error(inputs, observed, observed.damage)
    return DataDamaged(
        f"{observed.damage} The files are kept for an operator to examine. Restore a backup into this cluster. "
        "Without a backup, suspend the cluster, have an operator repair its files, and resume it; or delete it."
    )


def _check_rollout_deadline(inputs: read.ReconcileInput, observed: ObservedCluster) -> None:
    if inputs.row.region.unreachable_since is not None:
        return  # the region responds again, but the deadline has not been extended by the outage yet
    ends_at = inputs.row.rollout_deadline
    if ends_at is not None and ends_at < inputs.now and not planner.is_fully_serving(inputs.desired, observed):
        raise _rollout_error(inputs, observed, f"The engine was not healthy in time. {observed.waits_for}".strip())


def _is_rollout(inputs: read.ReconcileInput) -> bool:
    return inputs.row.is_rolling_out and inputs.open_operation_kind in read.ROLLOUT_KINDS


def _can_roll_back(inputs: read.ReconcileInput, observed: ObservedCluster | None) -> bool:
    """Return whether the rollout can still be rolled back.

    Once a node has served on the new release next to others, its acknowledged writes exist nowhere else. From then on
    the upgrade can only be completed, while the other nodes keep serving.
    """
    release = inputs.desired.release.version
    nodes = observed.nodes if observed is not None and inputs.desired.size.replication_factor > 1 else ()
    is_upgrading = inputs.row.previous_release_id is not None and not inputs.awaits_upgrade_backup
    return not (is_upgrading and any(node.healthy and node.release == release for node in nodes))


def _rollout_error(
    inputs: read.ReconcileInput, observed: ObservedCluster, reason: str
) -> UpgradeFailed | RestoreFailed:
    if inputs.open_operation_kind is OperationKind.UPGRADE:
        previous = inputs.row.previous_release_id
        if _can_roll_back(inputs, observed):
            return UpgradeFailed(f"{reason} The cluster is rolled back to {previous}, with its previous data.")
        return UpgradeFailed(
            f"{reason} Other nodes already run the new release, so only the pre-upgrade backup can undo this. The "
            "cluster keeps serving with its remaining nodes."
        )
    return RestoreFailed(f"{reason} The cluster is rolled back to its previous data.")


def _check_deletion_limit(inputs: read.ReconcileInput) -> None:
    """Allow a requested deletion. Pause unrequested ones if there are too many.

    Raises:
        DeletionLimitReached: the unrequested deletions that are due in this region exceed the limit.
    """
    counts = read.unrequested_deletions(inputs.row)
    if counts is not None:
        logger.error(
            "%d of a region's %d clusters would be deleted without a request; the limit is %d",
            counts.due,
            counts.live,
            counts.allowed,
            extra={"cluster_id": inputs.row.pk},
        )
        raise DeletionLimitReached(DeletionLimitReached.default_message, retry_after_seconds=PAUSED_SECONDS)


def _crash_loop_error(attempts: int, observed: ObservedCluster, *, wait: timedelta) -> Temporary:
    reason = observed.last_exit or "The engine exited soon after it started."
    seconds = wait.total_seconds()
    message = f"{reason} Start attempt {attempts + 1} follows in {seconds:.0f} s."
    return EngineCrashLoop(message, retry_after_seconds=seconds, attempts=attempts)
