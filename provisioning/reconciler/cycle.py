"""One reconciliation of a claimed cluster: observe, plan, ask the policy, act, record."""

from __future__ import annotations

import logging
import time
import uuid
from dataclasses import replace
from functools import partial

from opentelemetry.trace import Span

from common.errors import Permanent, Temporary
from common.tracing import mark_failed, traced
from provisioning import executor, planner, policy, services
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.conditions import code_of
from provisioning.domain.enums import Condition, FormerState
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.errors import (
    DeletionLimitReached,
    Fenced,
)
from provisioning.executor import ActionResult
from provisioning.former import reconciling as former
from provisioning.former.observations import record_former_observation
from provisioning.models import Cluster
from provisioning.planner import (
    Action,
    DiscardPrevious,
    RemoveCluster,
    RepairDrift,
    RestoreData,
    StartEngine,
    StopEngine,
    Wait,
)
from provisioning.policy.actions import find_backoff, may_skip_repair
from provisioning.reconciler import (
    beside,
    deadlines,
    delays,
    engine_access,
    expanding,
    metering,
    moving,
    observing,
    results,
    sleeping,
)
from provisioning.services import ReconcileResult, retained_volumes, settings_trial
from provisioning.services.cluster import stalled_clusters
from provisioning.services.cluster.repeated_upgrades import repeat_upgrade
from provisioning.services.stores.store_imports import provide_backup
from provisioning.services.validating.resizes import begin_growth
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.db_errors import is_unavailable

logger = logging.getLogger(__package__)


def reconcile_claimed(row: Cluster) -> bool:
    """Reconcile a claimed cluster and record the result. Return True if it needs a prompt follow-up."""
    with traced("reconciliation") as span:
        span.set_attribute("flowplane.cluster_id", str(row.pk))
        return _reconcile(row, span)


def _reconcile(row: Cluster, span: Span) -> bool:
    inputs = read.build_reconcile_input(row)
    if inputs.situation.is_observe_only:
        # This cluster has a former engine, which is only observed, whatever the desired state says.
        # If the region fails, users see the last observation with its age.
        engine = observing.observe_former_engine(row)
        delay = former.poll_seconds(row.region, delays.RESYNC_REQUESTS_PER_SECOND)
        record_former_observation(inputs, engine, due_in_seconds=delay)
        return False
    reconcile_id = uuid.uuid4().hex
    started = time.monotonic()
    result = _decide(inputs, reconcile_id)
    result = replace(result, due_in_seconds=delays.adjust_to_health(result, inputs))
    result = beside.advance(inputs, deadlines.apply_to_change(inputs, result), reconcile_id)
    step_name = "observed"
    if result.action:
        step_name = str(result.action.step)
    span.set_attribute("flowplane.reconcile_id", reconcile_id)
    span.set_attribute("flowplane.step", step_name)
    if result.error_code:
        mark_failed(span, result.error_code)
    try:
        services.record_reconciliation(inputs, result)
    except Fenced:
        logger.warning("reconciliation was superseded", extra={"cluster_id": row.pk, "reconcile_id": reconcile_id})
        return False
    if result.has_failed and inputs.stall is None:
        stalled_clusters.record_settings(row.region)
    if result.action is not None or result.error_code:
        logger.info(
            "reconcile: %s%s",
            step_name,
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
    acted = [it for it in (result, *result.open_side_results) if it.executed]
    return any((it.due_in_seconds or 0.0) <= delays.AFTER_ACTION_SECONDS for it in acted)


def _decide(inputs: read.ReconcileInput, reconcile_id: str) -> ReconcileResult:
    move = moving.find_move(inputs)
    if inputs.row.worker_crashes >= MAX_WORKER_CRASHES:
        if move and move.switched_at is None:
            # End the move first, because a quarantine could leave the engine frozen.
            return moving.give_up(
                move, ReconcileResult(None, None, error_message="Flowplane’s control plane worker keeps crashing.")
            )
        return results.quarantined(inputs)
    if move is None:
        return former.undo_if_restarted(_reconcile_engine(inputs, reconcile_id))
    reconcile = partial(_reconcile_engine, reconcile_id=reconcile_id, is_leaving=move.switched_at is None)
    try:
        return moving.reconcile_move(inputs, move, reconcile)
    except Exception as error:  # error boundary: a bug must end the move, so that the engine does not stay frozen
        if is_unavailable(error):
            raise
        logger.exception("a move failed", extra={"cluster_id": inputs.row.pk, "reconcile_id": reconcile_id})
        move.refresh_from_db()
        return moving.give_up(move, results.unexpected_failure(None, None, reconcile_id))


def _reconcile_engine(inputs: read.ReconcileInput, reconcile_id: str, *, is_leaving: bool = False) -> ReconcileResult:
    """Take the next action, and mark a change as complete if that action only tends a node that is down or short."""
    result = _observe_and_act(inputs, reconcile_id, is_leaving=is_leaving)
    tends_node = isinstance(result.action, StartEngine | StopEngine | Wait)
    is_undone = result.has_failed or result.reverts_size
    if result.observed is None or not tends_node or is_undone or is_leaving or policy.waiting_reason(inputs.situation):
        return result
    is_settled = planner.is_settled(inputs.desired_by_change, result.observed, inputs.assess(result.observed))
    return replace(result, is_settled=is_settled and inputs.row.former_engine_state != FormerState.DELETING)


def _observe_and_act(inputs: read.ReconcileInput, reconcile_id: str, *, is_leaving: bool) -> ReconcileResult:
    """Observe, plan and act. Every error except a database outage is returned as a result."""
    observed: ObservedCluster | None = None
    action: Action | None = None
    try:
        backend = executor.backend_of(inputs.row.region_id, inputs.row.region.backend)
        observed = observing.observe(inputs, backend)
        settings_trial.record_if_passed(inputs.row.region, backend, inputs.desired, observed)
        engine_access.sync_nodes(inputs.row, backend, observed)
        expanding.sync_nodes(inputs.desired, backend, observed)
        metering.read_if_due(inputs, backend, observed)
        action = observing.next_action(inputs, observed)
        if result := sleeping.advance(inputs, backend, observed, action):
            return result
        if action is None:
            return _finish(inputs, backend, observed)
        known = inputs.with_observed(observed)
        if known.has_outgrown_release and not policy.waiting_reason(inputs.situation) and repeat_upgrade(inputs.row):
            # The new operation has superseded this reconciliation.
            return ReconcileResult(observed, action, due_in_seconds=0.0)
        if inputs.stall is not None:
            return _maintain_stalled(inputs, backend, observed, action, inputs.stall)
        if known.has_lost_way_back:
            return results.without_way_back(observed, action)
        if isinstance(action, RepairDrift):
            if result := _try_repair(inputs, backend, observed, is_leaving=is_leaving):
                return result
            action = observing.next_action(inputs, replace(observed, drift=""))
            if action is None:
                # The operation is complete. The next reconciliation reports the drift again.
                return replace(results.converged(inputs, observed), due_in_seconds=0.0)
        return _check_and_act(inputs, backend, observed, action)
    except Temporary as error:
        return results.temporary_failure(inputs, observed, action, error)
    except Permanent as error:
        return results.permanent_failure(inputs, observed, action, error)
    except Exception as error:  # error boundary: one broken cluster must not block the others or cause a hot loop
        if is_unavailable(error):
            raise
        logger.exception("reconciliation failed", extra={"cluster_id": inputs.row.pk, "reconcile_id": reconcile_id})
        return results.unexpected_failure(observed, action, reconcile_id)


def _finish(inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster) -> ReconcileResult:
    if observed.has_reservation and not policy.waiting_reason(inputs.situation):
        backend.end_reservation(inputs.desired, fencing_token=inputs.row.fencing_token)
    return results.converged(inputs, observed)


def _try_repair(
    inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster, *, is_leaving: bool
) -> ReconcileResult | None:
    """Repair drift. Return None if the repair has failed and the open operation may continue without it."""
    try:
        return _check_and_act(inputs, backend, observed, RepairDrift())
    except (Temporary, Permanent) as error:
        if not may_skip_repair(error, inputs.with_observed(observed), is_leaving=is_leaving):
            raise
        logger.warning("a repair was skipped: %s", error.message, extra={"cluster_id": inputs.row.pk})
        return None


def _check_and_act(
    inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster, action: Action
) -> ReconcileResult:
    policy.enforce(policy.action_refusal(action, inputs.with_observed(observed)))
    former.check_stopped(inputs.row, backend, action)
    waits_for = _provide_backup(action, backend, inputs) or _reserve_for_restart(action, backend, inputs)
    if waits_for:
        return ReconcileResult(observed, action, waits_for=waits_for, due_in_seconds=delays.WAITING_SECONDS)
    if isinstance(action, DiscardPrevious):
        services.commit_rollout(inputs.row)
    if isinstance(action, RemoveCluster):
        _check_deletion_limit(inputs)
        if action.step not in inputs.attempts.tried_steps:
            engine_access.collect_unobserved(inputs.row, backend, observed)
            volumes = backend.list_volumes(inputs.row.pk)
            services.record_deletion_report(inputs, backend.list_resources(inputs.row.pk))
            retained_volumes.record_at_deletion(inputs.row, volumes)
    action_result = _act(action, backend, inputs, observed)
    executed = action_result is not ActionResult.NONE
    due_in_seconds = delays.WAITING_SECONDS
    if executed:
        due_in_seconds = delays.after_action(action, action_result, inputs)
    return ReconcileResult(
        observed,
        action,
        executed=executed,
        waits_for=results.waiting_message(action, observed),
        due_in_seconds=due_in_seconds,
        extra_fields=former.fields_after(inputs, backend, action, action_result),
    )


def _provide_backup(action: Action, backend: ClusterBackend, inputs: read.ReconcileInput) -> str:
    """Bring a backup that the action needs into the region's store. Return what the action must wait for, or ""."""
    if isinstance(action, RestoreData | StartEngine):
        return provide_backup(inputs.row, inputs.desired, backend)
    return ""


def _reserve_for_restart(action: Action, backend: ClusterBackend, inputs: read.ReconcileInput) -> str:
    """Reserve capacity before nodes stop for a restart, or before the cluster grows.

    Return what the action must wait for, or "" if the nodes are known to be able to start.
    """
    desired = inputs.desired
    token = inputs.row.fencing_token
    if isinstance(action, StopEngine) and desired.lifecycle is Lifecycle.RUNNING:
        return backend.reserve(desired, action.node_ids, fencing_token=token)
    if _begins_growth(action, inputs):
        return backend.reserve(desired, desired.node_ids, fencing_token=token)
    return ""


def _begins_growth(action: Action, inputs: read.ReconcileInput) -> bool:
    """Return whether the action is the first that can give a node more partitions or replicas.

    A stop or a repair counts as well as a start, because a region may restart nodes by itself.
    """
    may_start_node = isinstance(action, StartEngine | StopEngine | RepairDrift)
    return may_start_node and inputs.desired.lifecycle is Lifecycle.RUNNING and inputs.row.awaits_growth


def _maintain_stalled(
    inputs: read.ReconcileInput, backend: ClusterBackend, observed: ObservedCluster, action: Action, stall: Condition
) -> ReconcileResult:
    """Keep a stalled cluster waiting for a user, and execute only the actions that maintain it."""
    known = inputs.with_observed(observed)
    is_allowed = policy.may_run_while_stalled(action, known)
    executed = False
    try:
        is_due = is_allowed and find_backoff(action, known) is None
        if is_due and not (isinstance(action, StopEngine) and _reserve_for_restart(action, backend, inputs)):
            executed = _act(action, backend, inputs, observed) is not ActionResult.NONE
    except Fenced:
        raise
    except (Temporary, Permanent) as error:
        # Recording this error instead would clear the stall, and hide what the user has to act on.
        logger.warning("maintaining a stalled cluster failed: %s", error.message, extra={"cluster_id": inputs.row.pk})
    if is_allowed:
        due_in_seconds: float | None = delays.UNWATCHED_SECONDS
    else:
        due_in_seconds = delays.after_failure(action, observed)
    return ReconcileResult(
        observed,
        action,
        executed=executed,
        error_code=code_of(stall),
        error_message=stall.message,
        is_permanent=True,
        due_in_seconds=due_in_seconds,
    )


def _act(
    action: Action, backend: ClusterBackend, inputs: read.ReconcileInput, observed: ObservedCluster
) -> ActionResult:
    if not isinstance(action, Wait):
        services.record_action()
    engine_access.collect_before(action, inputs.row, backend, observed)
    metering.read_before(action, inputs, backend, observed)
    if _begins_growth(action, inputs):
        begin_growth(inputs.row, lacks_disk=any(node.lacks_disk for node in observed.nodes))
    return executor.execute(action, backend, inputs.desired, fencing_token=inputs.row.fencing_token)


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
        raise DeletionLimitReached(DeletionLimitReached.default_message, retry_after_seconds=policy.PAUSED_SECONDS)
