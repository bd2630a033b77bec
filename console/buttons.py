"""Decides which buttons a page shows: only changes that the services would currently accept from this user."""

from __future__ import annotations

from typing import TYPE_CHECKING

from console.labels import waits_for_maintenance
from console.views.changes import CHANGES, CHOICES
from provisioning import selectors
from provisioning.enums import FormerState, OperationKind, Phase
from provisioning.errors import OperationInProgress
from provisioning.selectors import BackupDetail, ClusterDetail, OperationDetail
from provisioning.services import clusters, rollouts
from provisioning.spec import Lifecycle
from tenants.actor import Actor
from tenants.roles import Permission

if TYPE_CHECKING:
    from provisioning.models import Cluster


def for_cluster(detail: ClusterDetail, actor: Actor) -> frozenset[str]:
    """Return the cluster changes that currently apply and that the actor may request. One query."""
    required = {name: change.permission for name, change in (CHANGES | CHOICES).items()} | {
        "settings": Permission.CLUSTERS_WRITE,
        "delete": Permission.CLUSTERS_DELETE,
    }
    applicable = _for_managed_engine(detail) if detail.is_managed else _for_former_engine(detail)
    if detail.former_engine and detail.former_engine.is_data_deletable and detail.row.lifecycle != Lifecycle.DELETED:
        applicable.add("delete-former-data")
    if detail.is_managed and _rollout_refusal(detail.row):
        applicable &= {"settings", "delete", "restore"}
    return frozenset(name for name in applicable if required[name] in actor.permissions)


def _for_former_engine(detail: ClusterDetail) -> set[str]:
    row = detail.row
    is_kept = row.lifecycle != Lifecycle.DELETED
    applicable = {
        "start-on-new-engine": is_kept and row.drill_of_id is None,
        "stop-former-engine": is_kept and row.is_observe_only and row.former_engine_runs is not False,
        "restore": detail.phase is Phase.DELETION_SCHEDULED,
        "delete": is_kept or row.is_deletion_paused,
    }
    return {name for name, applies in applicable.items() if applies}


def _for_managed_engine(detail: ClusterDetail) -> set[str]:
    row, lifecycle = detail.row, Lifecycle(detail.row.lifecycle)
    if row.drill_of_id is not None:
        return set()
    applicable = {
        Lifecycle.RUNNING: {"suspend", "revoke-access", "resize", "settings", "delete"},
        Lifecycle.SUSPENDED: {"resume", "revoke-access", "resize", "settings", "delete"},
        Lifecycle.DELETED: {"restore"} if detail.phase is Phase.DELETION_SCHEDULED else set(),
    }[lifecycle]
    if row.former_engine_state == FormerState.STOPPING:
        applicable.discard("suspend")
    if detail.upgrades and detail.is_available and lifecycle is Lifecycle.RUNNING:
        applicable.add("upgrade")
    if "resize" in applicable and not selectors.sizes_for(row):
        applicable.remove("resize")
    return applicable


def for_backup(detail: BackupDetail, actor: Actor) -> frozenset[str]:
    """Return the backup actions that currently apply and that the actor may request."""
    may_write = Permission.CLUSTERS_WRITE in actor.permissions
    may_delete = Permission.CLUSTERS_DELETE in actor.permissions
    cluster = detail.row.cluster
    is_busy = bool(_rollout_refusal(cluster)) and not rollouts.has_failed_irreversibly(cluster)
    is_being_read = detail.drill_id is not None or (cluster.is_rolling_out and cluster.data_source_id == detail.row.pk)
    applicable = {
        "drill": detail.is_usable and detail.drill_id is None and may_write and not cluster.region.maintenance_since,
        "copy": detail.is_usable and may_write,
        "restore": detail.is_usable and may_delete and cluster.lifecycle != Lifecycle.DELETED and not is_busy,
        "delete": detail.is_deletable and may_delete and not is_being_read,
    }
    return frozenset(name for name, applies in applicable.items() if applies)


def for_operation(operation: OperationDetail, actor: Actor) -> frozenset[str]:
    """Return which of retry, cancel and force the actor can use on an operation."""
    may_write = Permission.CLUSTERS_WRITE in actor.permissions
    may_delete = Permission.CLUSTERS_DELETE in actor.permissions
    is_unrestricted = may_delete or operation.drill_of is not None
    may_act = may_write and (is_unrestricted or operation.kind not in clusters.KINDS_NEEDING_DELETE_PERMISSION)
    applicable = {
        "retry": may_act and operation.can_retry and not waits_for_maintenance(operation),
        # Cancelling a creation deletes the cluster.
        "cancel": may_act and operation.can_cancel and (is_unrestricted or operation.kind is not OperationKind.CREATE),
        "force": may_delete and operation.can_force,
    }
    return frozenset(name for name, applies in applicable.items() if applies)


def backup_blocked_reason(detail: ClusterDetail) -> str:
    """Return why a backup of this cluster would be rejected now, or "" if it would be accepted."""
    if refusal := _rollout_refusal(detail.row):
        return refusal
    if detail.row.lifecycle == Lifecycle.SUSPENDED:
        return "Only a healthy cluster can be backed up. Resume the cluster first."
    if not detail.is_available and detail.row.region.maintenance_since:
        return "Backups are available again when the region’s maintenance ends."
    if not detail.is_available:
        return "Only a healthy cluster can be backed up. See the Overview tab for its status."
    return (
        "You can back up this cluster when the current operation has finished." if detail.current_operation_id else ""
    )


def _rollout_refusal(row: Cluster) -> str:
    try:
        rollouts.require_no_rollout(row)
    except OperationInProgress as error:
        return error.message
    return ""
