"""What a former engine changes in the reconciliation of its cluster."""

from __future__ import annotations

from collections.abc import Callable

from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.domain.enums import FormerState, OperationKind
from provisioning.domain.former import FormerEngine
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.errors import FormerEngineRestarted
from provisioning.executor import ActionResult
from provisioning.models import Cluster
from provisioning.planner import Action, DeleteFormerData, StopFormerEngine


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
    return DeleteFormerData() if action is None or is_first_try or not row.release.is_managed else action


def check_stopped(row: Cluster, backend: ClusterBackend, action: Action) -> None:
    """Refuse to delete the data of a former engine that is running again. The owner did not request a stop."""
    if not isinstance(action, DeleteFormerData) or row.release.is_managed or row.lifecycle == Lifecycle.DELETED:
        return
    if backend.former.observe(row.pk).is_running:
        raise FormerEngineRestarted("The former engine is running again, so nothing was deleted. Stop it first.")


def observe_if_done(row: Cluster, backend: ClusterBackend, action: Action, result: ActionResult) -> FormerEngine | None:
    """Return the former engine's state if an action on it has just completed."""
    is_done = result is ActionResult.COMPLETED and isinstance(action, StopFormerEngine | DeleteFormerData)
    return backend.former.observe(row.pk) if is_done else None
