"""Decide when a cluster is reconciled next."""

from __future__ import annotations

from datetime import datetime, timedelta

from flowplane_shared.sleep import SleepPhase
from provisioning import selectors as read
from provisioning import workqueue
from provisioning.conditions import from_json
from provisioning.domain.enums import ConditionStatus, ConditionType
from provisioning.domain.health import NodeState
from provisioning.domain.restarts import list_reachable
from provisioning.domain.spec import STOP_GRACE_SECONDS, ObservedCluster
from provisioning.domain.steps import declaration_of_step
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

# A wait is polled at this share of its age, so a fault that lasts costs ever fewer requests.
POLL_SHARE_OF_AGE = 0.125
# The longest such delay while an operation waits in time, and otherwise.
MAX_OPERATION_POLL_SECONDS = 20.0
MAX_FAULT_POLL_SECONDS = 900.0

# No watch of pods reports that a woken cluster has got a client, from when it is billed, or could sleep again.
UNUSED_AWAKE_SECONDS = 60.0
WAKING_SECONDS = 5.0

MAX_BACKOFF_SECONDS = 300.0
# No watch reports that a disk has space again, and a stopped engine waits for that.
MAX_DISK_BACKOFF_SECONDS = 10.0

# A quarantined cluster without an open operation is retried after this delay.
QUARANTINE_SECONDS = 3600.0


def after_action(action: Action, action_result: ActionResult, inputs: read.ReconcileInput) -> float:
    """Return the delay after an action. It is longer for slow actions."""
    if isinstance(action, RemoveCluster) and action_result is ActionResult.STARTED:
        if inputs.deadline.has_passed(inputs.now) and action.step in inputs.deadline.timed_steps:
            return MAX_BACKOFF_SECONDS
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
    if isinstance(action, DeleteFormerData):
        return former.POLL_SECONDS
    if observed is not None and observed.running:
        return RESYNC_SECONDS
    return None


def adjust_to_health(result: ReconcileResult, inputs: read.ReconcileInput) -> float | None:
    """Return a result's delay: longer while a lasting fault is awaited, and shorter if an error could hide more."""
    seconds, observed, action = result.due_in_seconds, result.observed, result.action
    if seconds is None or observed is None or not observed.running:
        return seconds
    health = inputs.assess(observed)
    is_timed = inputs.open_operation_id is not None and not inputs.deadline.has_passed(inputs.now)
    if result.error_code:
        # One node's backoff must hide neither another's exit or hang, nor the time at which it counts as down.
        is_unsettled = any(not node.state.is_serving and not node.is_down for node in health.nodes)
        if (
            inputs.desired.size.cells > 1
            or (health.missing_nodes and is_unsettled)
            or health.list_nodes(NodeState.SILENT)
        ):
            return min(seconds, UNWATCHED_SECONDS)
        return min(seconds, idle_seconds(inputs.row.region, observed)) if health.missing_nodes else seconds
    if action is None or not declaration_of_step(action.step).awaits_nodes or result.step is not None:
        return seconds
    if stops := [node.stopping_seconds for node in list_reachable(observed.nodes) if node.stopping]:
        # The first kill ends a node at once. One that outlasts it is probably on a lost machine.
        return REMOVE_RETRY_SECONDS if min(stops) > STOP_GRACE_SECONDS + REMOVE_RETRY_SECONDS else seconds
    if result.executed or inputs.row.failing_since is not None:
        return seconds
    ages = [node.unhealthy_seconds for node in health.nodes if node.state not in (NodeState.HEALTHY, NodeState.STOPPED)]
    age_seconds = min(ages, default=_seconds_out_of_date(inputs))
    limit = (
        MAX_OPERATION_POLL_SECONDS
        if is_timed
        else min(MAX_FAULT_POLL_SECONDS, idle_seconds(inputs.row.region, observed))
    )
    return max(seconds, min(limit, POLL_SHARE_OF_AGE * age_seconds))


def _seconds_out_of_date(inputs: read.ReconcileInput) -> float:
    for condition in from_json(inputs.row.conditions):
        if (
            condition.type is ConditionType.UP_TO_DATE
            and condition.status is ConditionStatus.FALSE
            and condition.last_transition_at
        ):
            return (inputs.now - datetime.fromisoformat(condition.last_transition_at)).total_seconds()
    return 0.0


def beside_change(result: ReconcileResult, age: timedelta) -> float:
    """Return the delay that a side operation of this age needs."""
    if result.executed and isinstance(result.action, TakeBackup):
        return AFTER_ACTION_SECONDS
    seconds = min(MAX_BACKOFF_SECONDS, POLL_SHARE_OF_AGE * age.total_seconds())
    return max(result.due_in_seconds or WAITING_SECONDS, seconds)


def backoff_seconds(failures: int) -> float:
    """Double the delay with each failure. The exponent is capped, because days of failures would overflow a float."""
    return min(MAX_BACKOFF_SECONDS, 2.0 ** min(failures, 10))


def idle_seconds(region: Region, observed: ObservedCluster) -> float:
    """Return how long a converged cluster goes unobserved, unless it is enqueued."""
    # No watch reports that clients can connect again, or who holds their connections.
    if observed.client_failure or any(it.reached_limits for it in observed.clients.values()):
        return resync_seconds(region.cluster_count, observed, is_watched=False)
    if not observed.observe_requests:
        # The region has no shared API server. There, an observation has an age only if a watch has saved it.
        if observed.running and not observed.age_seconds:
            return UNWATCHED_SECONDS
        return RESYNC_SECONDS
    return resync_seconds(region.cluster_count, observed, is_watched=workqueue.is_watched(region.slug))


def adjust_to_sleep(seconds: float, observed: ObservedCluster) -> float:
    """Return a converged cluster's delay, which is shorter from its wake until it is used or sleeps again."""
    sleep = observed.sleep
    if sleep.phase in (SleepPhase.WAKING, SleepPhase.CLOSED):
        return min(seconds, WAKING_SECONDS)
    if sleep.phase in (SleepPhase.AWAKE, SleepPhase.DOZING) and not sleep.is_used:
        return min(seconds, UNUSED_AWAKE_SECONDS)
    return seconds


def resync_seconds(clusters: int, observed: ObservedCluster, *, is_watched: bool) -> float:
    """Return the resync interval that keeps a region's converged clusters within their shared request budget."""
    per_second = RESYNC_REQUESTS_PER_SECOND
    minimum = RESYNC_SECONDS
    if not is_watched:
        per_second = UNWATCHED_REQUESTS_PER_SECOND
        if observed.running:
            minimum = UNWATCHED_SECONDS
    return max(minimum, clusters * observed.observe_requests / per_second)
