"""Record the observed state of former engines."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import Any

from django.db import transaction

from provisioning import selectors as read
from provisioning.conditions import from_json, to_json, with_transitions
from provisioning.domain.enums import ConditionStatus, ConditionType, FormerState, PauseReason
from provisioning.domain.former import FormerEngine
from provisioning.domain.spec import Lifecycle
from provisioning.errors import Unmanaged
from provisioning.models import Cluster
from provisioning.services.operations import supersede_operations

RESTARTED_FIELDS = {
    "former_engine_state": FormerState.UNTOUCHED.value,
    "former_engine_runs": True,
    "lifecycle": Lifecycle.RUNNING.value,
}
_COMPLETED = {FormerState.STOPPING: FormerState.STOPPED, FormerState.DELETING: FormerState.DELETED}


@transaction.atomic
def record_former_observation(
    inputs: read.ReconcileInput, observed: FormerEngine | None, *, due_in_seconds: float
) -> None:
    """Record an observe-only reconciliation and release its lease. `observed` is None if the region did not respond.

    Cancels any operation that an earlier Flowplane release left open.
    """
    row = inputs.row
    fields: dict[str, Any] = {"worker_crashes": 0, "failures": 0}
    if observed is not None:
        fields |= _observed_fields(observed, inputs.now) | {"conditions": _conditions(row, observed, inputs.now)}
        # A database from before the move to the new engine has no record of the new data, so the cluster stays paused.
        if not observed.has_successor:
            fields["pause_reason"] = PauseReason.NONE.value
    held_lease = Cluster.objects.release_lease(row, due_in_seconds=due_in_seconds, **fields)
    if held_lease and (inputs.open_operation_id or inputs.side_operations or inputs.desired.backup):
        supersede_operations(row, error_code=Unmanaged.code, message=Unmanaged.of(row.release_id).message)


def completed_fields(inputs: read.ReconcileInput, observed: FormerEngine) -> dict[str, Any]:
    """Return the cluster fields to write once the region has carried out the owner's request."""
    state = _COMPLETED[FormerState(inputs.row.former_engine_state)]
    return {"former_engine_state": state.value, **_observed_fields(observed, inputs.now)}


def _observed_fields(observed: FormerEngine, now: datetime) -> dict[str, Any]:
    return {
        "former_engine_runs": observed.is_running,
        "former_engine_locations": list(observed.locations),
        "former_engine_observed_at": now,
    }


def _conditions(row: Cluster, observed: FormerEngine, now: datetime) -> list[dict[str, Any]]:
    """Return the conditions with Available set to whether the engine runs, for API clients. Health is not checked."""
    status, reason = (
        (ConditionStatus.TRUE, "FormerEngineRuns")
        if observed.is_running
        else (ConditionStatus.FALSE, "EngineNotRunning")
    )
    before = from_json(row.conditions)
    after = [
        replace(condition, status=status, reason=reason, message="")
        if condition.type is ConditionType.AVAILABLE
        else condition
        for condition in before
    ]
    return to_json(with_transitions(after, before, now=now.isoformat()))
