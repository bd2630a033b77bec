"""Record what workers observe of former engines."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import Any

from django.db import transaction

from provisioning import selectors as read
from provisioning.backends.former import FormerEngine
from provisioning.conditions import from_json, to_json, with_transitions
from provisioning.errors import Unmanaged
from provisioning.models import Cluster
from provisioning.services.operations import supersede_operations
from provisioning.spec import Lifecycle
from provisioning.states import ConditionType, FormerState, Hold, Truth

RUNNING_AGAIN = {
    "former_engine_state": FormerState.UNTOUCHED.value,
    "former_engine_runs": True,
    "lifecycle": Lifecycle.RUNNING.value,
}
_COMPLETED = {FormerState.STOPPING: FormerState.STOPPED, FormerState.DELETING: FormerState.DELETED}


@transaction.atomic
def leave_alone(subject: read.TurnSubject, seen: FormerEngine | None, *, due_in_seconds: float) -> None:
    """End a turn that only observed a former engine; `seen` is None if the region did not answer.

    An operation that an earlier Flowplane left open is cancelled.
    """
    row = subject.row
    fields: dict[str, Any] = {"deaths": 0, "failures": 0}
    if seen is not None:
        fields |= _observed_fields(seen, subject.now) | {"conditions": _conditions(row, seen, subject.now)}
        # A database from before the cluster's move knows nothing of the new engine's data, so its hold stays.
        if not seen.has_successor:
            fields["hold"] = Hold.NONE.value
    is_newest = Cluster.objects.give_back(row, due_in_seconds=due_in_seconds, **fields)
    if is_newest and (subject.open_operation_id or subject.desired.backup):
        supersede_operations(row, error_code=Unmanaged.code, sentence=Unmanaged.of(row.release_id).message)


def completed_fields(subject: read.TurnSubject, seen: FormerEngine) -> dict[str, Any]:
    """The cluster's fields once the region has carried out the owner's request."""
    state = _COMPLETED[FormerState(subject.row.former_engine_state)]
    return {"former_engine_state": state.value, **_observed_fields(seen, subject.now)}


def _observed_fields(seen: FormerEngine, now: datetime) -> dict[str, Any]:
    return {
        "former_engine_runs": seen.is_running,
        "former_engine_places": list(seen.places),
        "former_engine_seen_at": now,
    }


def _conditions(row: Cluster, seen: FormerEngine, now: datetime) -> list[dict[str, Any]]:
    """Available says whether the engine runs, for programs that watch it. Its health is not asked."""
    status, reason = (Truth.TRUE, "FormerEngineRuns") if seen.is_running else (Truth.FALSE, "EngineNotRunning")
    before = from_json(row.conditions)
    after = [
        replace(one, status=status, reason=reason, message="") if one.type is ConditionType.AVAILABLE else one
        for one in before
    ]
    return to_json(with_transitions(after, before, now=now.isoformat()))
