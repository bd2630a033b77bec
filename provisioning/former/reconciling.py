"""What a former engine changes in the reconciliation of its cluster."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.domain.enums import FormerState, OperationKind
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster
from provisioning.errors import FormerEngineRestarted
from provisioning.executor import ActionResult
from provisioning.former import observations
from provisioning.models import Cluster, Region
from provisioning.planner import Action, DeleteFormerData, StopFormerEngine, Wait
from provisioning.services import ReconcileResult

# Former engines are polled, not watched: the interval, and the approximate number of requests per observation.
POLL_SECONDS = 60.0
_OBSERVE_REQUESTS = 3


def observe_instead(inputs: read.ReconcileInput, backend: ClusterBackend) -> ObservedCluster | None:
    """Return the state of a cluster that has no engine of Flowplane's yet, or None once it has moved."""
    row = inputs.row
    if row.former_engine_state == FormerState.STOPPING:
        return ObservedCluster(exists=True, waits_for="The former engine is stopping.")
    if row.release.is_managed:
        return None
    is_removed = inputs.desired.lifecycle is Lifecycle.DELETED and row.former_engine_state != FormerState.DELETING
    return ObservedCluster(exists=not is_removed or bool(backend.list_resources(row.pk)))


def choose_action(inputs: read.ReconcileInput, plan: Callable[[], Action | None]) -> Action | None:
    """Return the planner's action, unless the owner's request for the former engine comes first."""
    row = inputs.row
    if row.former_engine_state == FormerState.STOPPING:
        return StopFormerEngine()
    action = plan()
    if row.former_engine_state != FormerState.DELETING:
        return action
    # The first attempt precedes the new engine, which may need the disk space. A slow deletion must not delay it.
    is_first_try = inputs.situation.operation is OperationKind.DELETE_FORMER and not (
        inputs.attempts.tried_steps or row.failures
    )
    is_idle = action is None or isinstance(action, Wait)
    return DeleteFormerData() if is_idle or is_first_try or not row.release.is_managed else action


def check_stopped(row: Cluster, backend: ClusterBackend, action: Action) -> None:
    """Refuse to delete the data of a former engine that is running again. The owner did not request a stop."""
    if not isinstance(action, DeleteFormerData) or row.release.is_managed or row.lifecycle == Lifecycle.DELETED:
        return
    if backend.former.observe(row.pk).is_running:
        raise FormerEngineRestarted("The former engine is running again, so nothing was deleted. Stop it first.")


def execute(
    action: StopFormerEngine | DeleteFormerData, backend: ClusterBackend, desired: DesiredCluster, fencing_token: int
) -> bool:
    """Stop the former engine or delete its data. Return whether that is completed."""
    former, cluster_id = backend.former, desired.cluster_id
    if isinstance(action, DeleteFormerData):
        # Stop even an engine that has already exited: only `stop` reserves its endpoint for the new engine.
        is_stopped = former.stop(cluster_id, fencing_token=fencing_token)
        return is_stopped and former.delete_data(cluster_id, fencing_token=fencing_token)
    if desired.lifecycle is Lifecycle.RUNNING:
        # If this raises, the former engine keeps serving.
        backend.check_move(desired)
    return former.stop(cluster_id, fencing_token=fencing_token)


def fields_after(
    inputs: read.ReconcileInput, backend: ClusterBackend, action: Action, result: ActionResult
) -> dict[str, Any]:
    """Return the cluster fields to write if an action on the former engine has just completed."""
    is_done = result is ActionResult.COMPLETED and isinstance(action, StopFormerEngine | DeleteFormerData)
    return observations.completed_fields(inputs, backend.former.observe(inputs.row.pk)) if is_done else {}


def undo_if_restarted(result: ReconcileResult) -> ReconcileResult:
    """Return the result, which also undoes the owner's request if `check_stopped` has refused it."""
    is_restarted = result.error_code == FormerEngineRestarted.code
    return replace(result, extra_fields=observations.RESTARTED_FIELDS) if is_restarted else result


def poll_seconds(region: Region, requests_per_second: float) -> float:
    """Return the interval at which a region's former engines can be observed within this request budget."""
    return max(POLL_SECONDS, region.cluster_count * _OBSERVE_REQUESTS / requests_per_second)
