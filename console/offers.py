"""Which buttons a page shows: the changes that the services would accept from this person now."""

from __future__ import annotations

from typing import TYPE_CHECKING

from console.views.changes import CHANGES, CHOICES
from console.words import waits_for_maintenance
from provisioning import selectors
from provisioning.errors import ChangeUnderWay
from provisioning.selectors import BackupView, ClusterView, OperationView
from provisioning.services import trials, wishes
from provisioning.spec import Lifecycle
from provisioning.states import FormerState, OperationKind, Phase
from tenants.actor import Actor
from tenants.roles import Permission

if TYPE_CHECKING:
    from provisioning.models import Cluster


def for_cluster(view: ClusterView, actor: Actor) -> frozenset[str]:
    """The changes that make sense now and that the actor may make. One query."""
    needs = {name: change.permission for name, change in (CHANGES | CHOICES).items()} | {
        "settings": Permission.CLUSTERS_WRITE,
        "delete": Permission.CLUSTERS_DELETE,
    }
    sensible = _sensible_on_own_engine(view) if view.is_managed else _sensible_on_former_engine(view)
    if view.former_engine and view.former_engine.is_data_deletable and view.row.lifecycle != Lifecycle.DELETED:
        sensible.add("delete-former-data")
    if view.is_managed and _trial_refusal(view.row):
        sensible &= {"settings", "delete", "restore"}
    return frozenset(name for name in sensible if needs[name] in actor.permissions)


def _sensible_on_former_engine(view: ClusterView) -> set[str]:
    row = view.row
    is_kept = row.lifecycle != Lifecycle.DELETED
    sensible = {
        "start-on-new-engine": is_kept and row.drill_of_id is None,
        "stop-former-engine": is_kept and row.is_left_alone and row.former_engine_runs is not False,
        "restore": view.phase is Phase.DELETION_SCHEDULED,
        "delete": is_kept or row.is_deletion_paused,
    }
    return {name for name, holds in sensible.items() if holds}


def _sensible_on_own_engine(view: ClusterView) -> set[str]:
    row, lifecycle = view.row, Lifecycle(view.row.lifecycle)
    if row.drill_of_id is not None:
        return set()
    sensible = {
        Lifecycle.RUNNING: {"suspend", "revoke-access", "resize", "settings", "delete"},
        Lifecycle.SUSPENDED: {"resume", "revoke-access", "resize", "settings", "delete"},
        Lifecycle.DELETED: {"restore"} if view.phase is Phase.DELETION_SCHEDULED else set(),
    }[lifecycle]
    if row.former_engine_state == FormerState.STOPPING:
        sensible.discard("suspend")
    if view.upgrades and view.is_available and lifecycle is Lifecycle.RUNNING:
        sensible.add("upgrade")
    if "resize" in sensible and not selectors.sizes_for(row):
        sensible.remove("resize")
    return sensible


def for_backup(view: BackupView, actor: Actor) -> frozenset[str]:
    """What makes sense now and the actor may do."""
    may_write = Permission.CLUSTERS_WRITE in actor.permissions
    may_delete = Permission.CLUSTERS_DELETE in actor.permissions
    cluster = view.row.cluster
    is_busy = bool(_trial_refusal(cluster)) and not trials.has_failed_for_good(cluster)
    is_being_read = view.drill_id is not None or (cluster.is_on_trial and cluster.data_source_id == view.row.pk)
    sensible = {
        "drill": view.is_usable and view.drill_id is None and may_write and not cluster.region.maintenance_since,
        "copy": view.is_usable and may_write,
        "restore": view.is_usable and may_delete and cluster.lifecycle != Lifecycle.DELETED and not is_busy,
        "delete": view.is_deletable and may_delete and not is_being_read,
    }
    return frozenset(name for name, holds in sensible.items() if holds)


def for_operation(operation: OperationView, actor: Actor) -> frozenset[str]:
    """The ways to end or hasten an operation."""
    may_write = Permission.CLUSTERS_WRITE in actor.permissions
    may_delete = Permission.CLUSTERS_DELETE in actor.permissions
    is_unrestricted = may_delete or operation.drill_of is not None
    may_act = may_write and (is_unrestricted or operation.kind not in wishes.NEEDS_DELETE)
    sensible = {
        "retry": may_act and operation.can_retry and not waits_for_maintenance(operation),
        # Cancelling a creation deletes the cluster.
        "cancel": may_act and operation.can_cancel and (is_unrestricted or operation.kind is not OperationKind.CREATE),
        "force": may_delete and operation.can_force,
    }
    return frozenset(name for name, holds in sensible.items() if holds)


def why_no_backup(view: ClusterView) -> str:
    """Why a backup of this cluster would be refused now; "" if it would be accepted."""
    if refusal := _trial_refusal(view.row):
        return refusal
    if view.row.lifecycle == Lifecycle.SUSPENDED:
        return "Only a healthy engine can be backed up. Resume the cluster first."
    if not view.is_available and view.row.region.maintenance_since:
        return "You can take a backup again when the region’s maintenance is over."
    if not view.is_available:
        return "Only a healthy engine can be backed up. The overview says what this one waits for."
    return "You can take a backup when the operation in progress has ended." if view.current_operation_id else ""


def _trial_refusal(row: Cluster) -> str:
    try:
        trials.refuse_during_trial(row)
    except ChangeUnderWay as error:
        return error.message
    return ""
