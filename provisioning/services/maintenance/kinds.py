"""The table of kinds of maintenance. Dates, mails, limits and a team's choices are the same for all."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from django.db.models import Q

from provisioning.conditions import ARCHIVE_FAILING
from provisioning.domain.enums import ConditionStatus, ConditionType
from provisioning.domain.spec import Lifecycle
from provisioning.models import Operation, PendingMaintenance
from provisioning.models.condition_filters import has_condition
from provisioning.policy.maintenance import MaintenanceKind
from provisioning.policy.waves import FleetState
from provisioning.selectors import load_situation
from provisioning.services.cluster import clusters
from provisioning.services.moves.requests import move_cluster
from tenants.actor import Actor


def is_serving(path: str = "cluster__") -> Q:
    """Return the filter for rows whose cluster, at the end of this lookup path, runs and is available."""
    is_available = has_condition(ConditionType.AVAILABLE, ConditionStatus.TRUE, path=path)
    return Q((f"{path}lifecycle", Lifecycle.RUNNING)) & is_available


IS_ARCHIVE_FAILING = has_condition(reason=ARCHIVE_FAILING, path="cluster__")
# An archive that already fails would count against the new release. An urgent upgrade may be what repairs it.
_CAN_BE_JUDGED = ~IS_ARCHIVE_FAILING | Q(member__upgrade__is_urgent=True)
# A fleet upgrade that is complete may still wait for suspended clusters.
_IS_PERMITTED = Q(member=None) | Q(
    member__upgrade__state__in=(FleetState.ACTIVE, FleetState.COMPLETED), member__upgrade__lacks_observations=False
)


@dataclass(frozen=True, slots=True)
class KindRules:
    """What is particular to one kind.

    Attributes:
        source_field: the cluster's column that it changes.
        is_ready: the rows that the clock process may start, if their cluster is idle.
    """

    source_field: str
    is_ready: Q


KINDS: dict[str, KindRules] = {
    MaintenanceKind.UPGRADE: KindRules("release_id", is_serving() & _IS_PERMITTED & _CAN_BE_JUDGED),
    MaintenanceKind.MOVE: KindRules("region_id", is_serving() | Q(cluster__lifecycle=Lifecycle.SUSPENDED)),
}


def _start_upgrade(actor: Actor, row: PendingMaintenance) -> Operation:
    change = clusters.downgrade_cluster if row.is_downgrade else clusters.upgrade_cluster
    has_store = load_situation(row.cluster).has_store
    return change(actor=actor, cluster_id=row.cluster_id, release=row.target, without_backup=not has_store)


def _start_move(actor: Actor, row: PendingMaintenance) -> Operation:
    operation = move_cluster(actor=actor, cluster_id=row.cluster_id)
    row.target = operation.changes["region"][1]
    return operation


# Each requests its kind's operation, and may set `row.target`. The organization and the cluster are locked. The actor
# is the system, or whoever applies it now. A `ControlPlaneError` is shown to the team, and the start is tried again.
STARTERS: dict[str, Callable[[Actor, PendingMaintenance], Operation]] = {
    MaintenanceKind.UPGRADE: _start_upgrade,
    MaintenanceKind.MOVE: _start_move,
}
