"""Write what a reconciliation has observed into the cluster's row, and release its lease."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

from django.db import transaction

from provisioning import planner
from provisioning import selectors as read
from provisioning.conditions import (
    MAX_REVOCATION_DELAY,
    as_failing_over,
    derive,
    derive_clients,
    derive_history,
    derive_nodes,
    from_json,
    health_to_json,
    to_json,
    with_transitions,
)
from provisioning.domain.availability import MAX_FAILOVER, MAX_PLANNED_PAUSE, can_fail_over
from provisioning.domain.enums import (
    ConditionType,
    PauseReason,
    is_true,
)
from provisioning.domain.health import Health, NodeState
from provisioning.domain.releases import Feature, supports
from provisioning.domain.revocations import has_token_version
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.errors import (
    ClusterQuarantined,
    DeletionLimitReached,
    Fenced,
    InMaintenance,
)
from provisioning.models import Cluster
from provisioning.policy.kinds import ROLLOUT_TIMEOUT
from provisioning.services import observed_sleep, start_attempts
from provisioning.services.notifications.webhook_events import announce_health
from provisioning.services.operation_progress import is_resize_final
from provisioning.services.outcomes import ReconcileResult
from provisioning.services.rollouts import find_start_of_fault
from provisioning.services.validating import resizes

MAX_EXITS = 20
# No watch reports the end of a failover, so the cluster is observed again after this time.
FAILOVER_POLL_SECONDS = 1.0


def write_observed(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """Write only the fields that changed since the claim. Most reconciliations find no change."""
    row = inputs.row
    fields = _observed_fields(inputs, result)
    changed = {name: value for name, value in fields.items() if value != getattr(row, name)}
    changed |= result.extra_fields
    delays = [it.due_in_seconds for it in (result, *result.open_side_results) if it.due_in_seconds is not None]
    due = min(delays, default=None)
    if fields["unavailable_since"] and _is_failing_over(inputs, result):
        due = FAILOVER_POLL_SECONDS if due is None else min(due, FAILOVER_POLL_SECONDS)
    is_unhealthy = changed.get("is_announced_unhealthy")
    used_since = observed_sleep.find_start_of_use(inputs, result.observed)
    with nullcontext() if is_unhealthy is None and used_since is None else transaction.atomic():
        if not Cluster.objects.release_lease(row, due_in_seconds=due, is_deleted=result.finishes_deletion, **changed):
            raise Fenced("Another reconciliation took over.")
        if is_unhealthy is not None:
            announce_health(row, is_unhealthy=is_unhealthy)
        if used_since is not None:
            observed_sleep.bill_missed_use(row, since=used_since)


def _start_of_pause(inputs: read.ReconcileInput) -> datetime:
    """Return since when a cluster that does not serve now has not served. The clock may have gone back since."""
    return min(inputs.row.unavailable_since or inputs.now, inputs.now)


def _is_failing_over(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether it is too early to report a cluster that does not serve in this observation."""
    if result.observed is None or not can_fail_over(inputs.desired.size, result.observed, inputs.row.cells_with_data):
        return False
    was_available = is_true(from_json(inputs.row.conditions), ConditionType.AVAILABLE)
    return was_available and inputs.now - _start_of_pause(inputs) < MAX_FAILOVER


def _is_changing(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether an operation may be restarting nodes."""
    desired = inputs.desired
    restarts_to_revoke = desired.is_revoking and not supports(desired.release.version, Feature.LIVE_REVOCATION)
    return (inputs.situation.operation is not None or restarts_to_revoke) and not result.is_stall


def _is_unhealthy(inputs: read.ReconcileInput, result: ReconcileResult, *, is_available: bool) -> bool:
    """Return whether the cluster has stopped serving beyond a planned pause, and has not served since."""
    row = inputs.row
    is_changing = _is_changing(inputs, result)
    has_lost_data = result.observed is not None and result.observed.data_loss is not None
    is_planned = is_changing and not has_lost_data and inputs.now - _start_of_pause(inputs) < MAX_PLANNED_PAUSE
    should_serve = row.was_healthy and row.lifecycle == Lifecycle.RUNNING and not is_planned
    return not is_available and (should_serve or row.is_announced_unhealthy)


def _is_revocation_overdue(inputs: read.ReconcileInput) -> bool:
    row = inputs.row
    since = row.revocation_undelivered_since
    is_being_sent = row.lifecycle == Lifecycle.RUNNING and row.audience.delivery_due_at is not None
    return is_being_sent and since is not None and inputs.now - since >= MAX_REVOCATION_DELAY


def _awaits_restart_to_revoke(inputs: read.ReconcileInput, observed: ObservedCluster | None, health: Health) -> bool:
    """Return whether a fault holds up the restart with which an older engine ends its sender keys and links."""
    is_held_up = bool(health.down_nodes or health.list_nodes(NodeState.SHORT))
    if observed is None or not is_held_up or inputs.row.audience.oldest_running_version is None:
        return False
    older = [node for node in observed.nodes if node.responds and not supports(node.release, Feature.LIVE_REVOCATION)]
    return not all(has_token_version(inputs.desired, node) for node in older)


def _health_fields(inputs: read.ReconcileInput, result: ReconcileResult) -> dict[str, Any]:
    """Return the cluster's conditions and health, and what follows from whether it serves."""
    row, observed = inputs.row, result.observed
    previous = from_json(row.conditions)
    health = inputs.assess(observed)
    # The cluster is up to date only when its side operations have ended too.
    action = result.action
    if action is None and observed is not None:
        action = next((side.action for side in result.open_side_results), None)
    derived = derive(
        inputs.desired,
        observed,
        action,
        deletion_requested=row.lifecycle == Lifecycle.DELETED,
        stalled_reason=result.error_code if result.is_stall else "",
        unobserved_reason=result.error_code,
        held_reason=result.error_code if result.error_code == InMaintenance.code else "",
        message=result.error_message or result.waits_for,
        is_revocation_overdue=_is_revocation_overdue(inputs),
        awaits_restart_to_revoke=_awaits_restart_to_revoke(inputs, observed, health),
    )
    should_serve = row.was_healthy and row.lifecycle == Lifecycle.RUNNING
    is_interrupted = should_serve and not is_true(derived, ConditionType.AVAILABLE)
    if is_interrupted and _is_failing_over(inputs, result):
        derived = as_failing_over(derived)
        health = health.while_failing_over()
    derived += derive_nodes(inputs.desired, observed, health, is_changing=_is_changing(inputs, result))
    derived += derive_clients(inputs.desired, observed, is_refused_by_edge=row.edge_refused_at is not None)
    derived += derive_history(inputs.desired, observed, previous, now=inputs.now)
    conditions = with_transitions(derived, previous, now=inputs.now.isoformat())
    is_available = is_true(conditions, ConditionType.AVAILABLE)
    if observed is not None and observed.frozen_for:
        health = replace(health, serves=False)
    # Some clients may reach an engine that Flowplane cannot, or have done so before a shortage. Its data counts too.
    has_served = health.serves
    return {
        "conditions": to_json(conditions),
        "stored_health": health_to_json(health, conditions),
        "was_healthy": row.was_healthy or has_served,
        "unavailable_since": _start_of_pause(inputs) if is_interrupted else None,
        "is_announced_unhealthy": _is_unhealthy(inputs, result, is_available=is_available),
        "is_recovering": row.is_recovering and not has_served,
        **_disk_fields(observed, health),
    }


def _observed_fields(inputs: read.ReconcileInput, result: ReconcileResult) -> dict[str, Any]:
    row, observed = inputs.row, result.observed
    fields = _health_fields(inputs, result)
    fields |= {
        "pause_reason": _pause_reason_after(row, result),
        "failing_since": find_start_of_fault(inputs, observed),
        "is_lost": row.is_lost and (observed is None or row.region.unreachable_since is not None),
        "failures": _count_failures(row, result),
        "worker_crashes": row.worker_crashes if result.error_code == ClusterQuarantined.code else 0,
        "observed_at": inputs.now,
        "exits": _with_new_exits(inputs, observed),
    }
    if not result.error_code or result.is_settled:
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
    fields |= observed_sleep.fields_after(inputs, result)
    fields |= _deadline_fields(inputs, result, is_start=is_start)
    if result.finishes_deletion:
        fields |= {"deleted_at": inputs.now, "cleanup_due_at": inputs.now, "endpoint_grpc": "", "endpoint_rest": ""}
    return fields


def _pause_reason_after(row: Cluster, result: ReconcileResult) -> str:
    if result.error_code == Fenced.code:
        # This worker holds the lease, so the region's higher fencing token came from a newer database.
        return PauseReason.STALE_DATABASE.value
    if result.error_code == DeletionLimitReached.code:
        return PauseReason.DELETION_LIMIT.value
    if result.action is None and not result.error_code and row.lifecycle != Lifecycle.DELETED:
        # The observed state matches the desired state, so unpausing is safe.
        return PauseReason.NONE.value
    return row.pause_reason


def _disk_fields(observed: ObservedCluster | None, health: Health) -> dict[str, Any]:
    """Bill a growth from the moment at which the disks of all nodes have arrived, except of those that are down."""
    if observed is None or not health.serves:
        return {}
    is_lacking = any(node.lacks_disk for node in observed.nodes if node.node_id not in health.down_nodes)
    return {} if is_lacking else {"size_until_disk_id": None}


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
    if result.error_code or any(side.error_code for side in result.open_side_results):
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
    is_final = bool(row.previous_size_id) and is_resize_final(inputs, result)
    if is_final and not row.is_rolling_out:
        return resizes.final_size_fields(row) | {"rollout_deadline": None}
    fields = resizes.final_size_fields(row) if is_final else {}
    is_resizing = inputs.resize and inputs.desired.lifecycle is Lifecycle.RUNNING
    is_progress = result.restarts_next_node(inputs)
    needs_deadline = (row.is_rolling_out or is_resizing) and (row.rollout_deadline is None or is_progress)
    if needs_deadline and (is_start or _runs_desired_state(inputs, result.observed)):
        fields["rollout_deadline"] = inputs.now + ROLLOUT_TIMEOUT
    elif not isinstance(result.action, planner.DiscardPrevious):  # that action has just ended the deadline
        fields["rollout_deadline"] = inputs.rollout_deadline
    return fields


def _runs_desired_state(inputs: read.ReconcileInput, observed: ObservedCluster | None) -> bool:
    """Return whether a node runs the release and data being rolled out, regardless of what started it.

    The worker that started it may have crashed before recording that, or the region may have restarted it. Until an
    upgrade's backup completes, the desired state is still the previous one and does not count.
    """
    if observed is None or inputs.awaits_upgrade_backup:
        return False
    digest = inputs.desired.digest
    return any(node.running and node.digest == digest and node.has_desired_data for node in observed.nodes)
