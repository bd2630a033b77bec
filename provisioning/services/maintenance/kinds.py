"""The table of kinds of maintenance. Dates, mails, limits and a team's choices are the same for all."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from django.db.models import Q

from provisioning.domain.enums import ConditionStatus, ConditionType
from provisioning.domain.spec import Lifecycle
from provisioning.models import Operation, PendingMaintenance
from provisioning.policy.maintenance import MaintenanceKind
from provisioning.services import clusters
from tenants.actor import Actor

IS_SERVING = Q(
    cluster__lifecycle=Lifecycle.RUNNING,
    cluster__conditions__contains=[{"type": ConditionType.AVAILABLE, "status": ConditionStatus.TRUE}],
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
    MaintenanceKind.UPGRADE: KindRules("release_id", IS_SERVING),
    MaintenanceKind.MOVE: KindRules("region_id", IS_SERVING | Q(cluster__lifecycle=Lifecycle.SUSPENDED)),
}


def _start_upgrade(actor: Actor, row: PendingMaintenance) -> Operation:
    change = clusters.downgrade_cluster if row.is_downgrade else clusters.upgrade_cluster
    return change(actor=actor, cluster_id=row.cluster_id, release=row.target)


# Each requests its kind's operation, and may set `row.target`. The organization and the cluster are locked. The actor
# is the system, or whoever applies it now. A `ControlPlaneError` is shown to the team, and the start is tried again.
STARTERS: dict[str, Callable[[Actor, PendingMaintenance], Operation]] = {
    MaintenanceKind.UPGRADE: _start_upgrade,
}
