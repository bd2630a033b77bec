"""Decide when a cluster is reconciled next."""

from __future__ import annotations

from provisioning import selectors as read
from provisioning import workqueue
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import ObservedCluster
from provisioning.executor import ActionResult
from provisioning.former import reconciling as former
from provisioning.models import Region
from provisioning.planner import (
    Action,
    DeleteFormerData,
    RemoveCluster,
    RepairDrift,
    StopFormerEngine,
    TakeBackup,
    Wait,
)
from provisioning.services import ReconcileResult

# Delays after starting an action, and while waiting for one. A watch enqueues the cluster sooner if it sees a change.
AFTER_ACTION_SECONDS = 0.3
WAITING_SECONDS = 1.0

# A removal takes seconds, and repeating the request does not speed it up. A watch reports completion, so polling then
# only finds out what blocks it. With frequent polling, a hundred concurrent removals would slow each other down.
REMOVE_RETRY_SECONDS = 5.0
REMOVE_WATCHED_RETRY_SECONDS = 30.0

# A converged cluster is observed this often even without a reported change, because a watch may miss events.
RESYNC_SECONDS = 300.0

# The resync interval for a running engine without a watch. Its exit must still be noticed within half a minute.
UNWATCHED_SECONDS = 20.0

# Request budgets for observing all idle clusters of a region that share an API server. The budget is lower with a
# watch, which reports every change, and reports everything when it starts.
RESYNC_REQUESTS_PER_SECOND = 1.0
UNWATCHED_REQUESTS_PER_SECOND = 10.0

MAX_BACKOFF_SECONDS = 300.0
# No watch reports that a disk has space again, and a stopped engine waits for that.
MAX_DISK_BACKOFF_SECONDS = 10.0

# A quarantined cluster without an open operation is retried after this delay.
QUARANTINE_SECONDS = 3600.0


def after_action(action: Action, action_result: ActionResult, inputs: read.ReconcileInput) -> float:
    """Return the delay after an action. It is longer for slow actions."""
    if isinstance(action, RemoveCluster) and action_result is ActionResult.STARTED:
        if workqueue.is_watched(inputs.row.region_id):
            return REMOVE_WATCHED_RETRY_SECONDS
        return REMOVE_RETRY_SECONDS
    if isinstance(action, StopFormerEngine | DeleteFormerData) and action_result is ActionResult.STARTED:
        return WAITING_SECONDS
    if isinstance(action, RepairDrift):
        return WAITING_SECONDS
    return AFTER_ACTION_SECONDS


def after_failure(action: Action | None, observed: ObservedCluster | None) -> float | None:
    """Return the delay after a permanent failure, or None to wait for a user. A running engine is still observed."""
    if isinstance(action, TakeBackup | Wait) and action.step is StepKind.TAKE_BACKUP:
        return 0.0  # the failure is recorded, and the engine is unaffected
    if isinstance(action, DeleteFormerData):
        return former.POLL_SECONDS
    if observed is not None and observed.running:
        return RESYNC_SECONDS
    return None


def limit_for_other_cells(result: ReconcileResult, inputs: read.ReconcileInput) -> float | None:
    """Return a result's delay, shortened so that a failure in one cell does not hide an exit in another."""
    seconds, observed = result.due_in_seconds, result.observed
    if seconds is None or not result.error_code or inputs.desired.size.cells == 1:
        return seconds
    return min(seconds, UNWATCHED_SECONDS) if observed is not None and observed.running else seconds


def backoff_seconds(failures: int) -> float:
    """Double the delay with each failure. The exponent is capped, because days of failures would overflow a float."""
    return min(MAX_BACKOFF_SECONDS, 2.0 ** min(failures, 10))


def idle_seconds(region: Region, observed: ObservedCluster) -> float:
    """Return how long a converged cluster goes unobserved, unless it is enqueued."""
    if observed.client_failure:  # no watch reports that clients can connect again
        return resync_seconds(region.cluster_count, observed, is_watched=False)
    if not observed.observe_requests:
        # The region has no shared API server. There, an observation has an age only if a watch has saved it.
        if observed.running and not observed.age_seconds:
            return UNWATCHED_SECONDS
        return RESYNC_SECONDS
    return resync_seconds(region.cluster_count, observed, is_watched=workqueue.is_watched(region.slug))


def resync_seconds(clusters: int, observed: ObservedCluster, *, is_watched: bool) -> float:
    """Return the resync interval that keeps a region's converged clusters within their shared request budget."""
    per_second = RESYNC_REQUESTS_PER_SECOND
    minimum = RESYNC_SECONDS
    if not is_watched:
        per_second = UNWATCHED_REQUESTS_PER_SECOND
        if observed.running:
            minimum = UNWATCHED_SECONDS
    return max(minimum, clusters * observed.observe_requests / per_second)
