"""Restart clusters whose nodes were started with earlier settings of their region or earlier keys, a few at a time."""

from __future__ import annotations

from datetime import timedelta

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from provisioning.domain.enums import OPEN_STATES, ConditionStatus, ConditionType, OperationKind, OperationState
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation
from provisioning.services import region_settings, store_folders
from provisioning.services.cluster import clusters
from tenants.actor import Actor, PrincipalKind
from tenants.periodic import isolating
from tenants.roles import Permission

PARALLEL_RESTARTS = 5
RESTART_INTERVAL = timedelta(minutes=30)
# Operations and the audit trail name one of these as the actor, and so say why.
NEW_STORE = "Flowplane (new backup store)"
NEW_SETTINGS = "Flowplane (new region settings)"
_IS_AUTOMATIC = Q(kind=OperationKind.RESTART, actor_label__in=(NEW_STORE, NEW_SETTINGS))
_IS_OPEN = Q(state__in=OPEN_STATES)
# A failed restart keeps its slot until the cluster is up to date, or is restarted or changed again.
_HAS_STALLED = Q(
    state=OperationState.FAILED,
    spec_generation=F("cluster__spec_generation"),
    cluster__conditions__contains=[{"type": ConditionType.UP_TO_DATE, "status": ConditionStatus.FALSE}],
)
# Workers with different settings must not restart a cluster back and forth.
_BLOCKS_RESTART = _IS_OPEN | Q(_IS_AUTOMATIC, created_at__gt=Now() - RESTART_INTERVAL)
# A finding that could not be renewed may be from before the last restart.
_HAS_OLD_KEYS = Q(needed_keys__needs_restart=True, needed_keys__checked_at__gt=Now() - RESTART_INTERVAL / 2)
_IS_HEALTHY = [
    {"type": ConditionType.AVAILABLE, "status": ConditionStatus.TRUE},
    {"type": ConditionType.UP_TO_DATE, "status": ConditionStatus.TRUE},
]
_HAS_ALL_NODES = Q(conditions__contains=[{"type": ConditionType.AVAILABLE, "status": ConditionStatus.TRUE}]) & ~Q(
    conditions__contains=[{"type": ConditionType.NODES_HEALTHY}]
)


def query_outdated() -> QuerySet[Cluster]:
    """Return the clusters that need a restart. A single node would be down, so it waits for its next start."""
    own = Operation.objects.filter(cluster=OuterRef("pk"))
    needs_first_restart = (region_settings.HAS_OLD_SETTINGS | _HAS_OLD_KEYS) & Q(conditions__contains=_IS_HEALTHY)
    # Once all nodes serve again, the value or whatever else made the restart fail may have been corrected.
    needs_another = Exists(own.filter(_IS_AUTOMATIC, _HAS_STALLED)) & _HAS_ALL_NODES
    outdated = Cluster.objects.named().filter(
        ~Exists(own.filter(_BLOCKS_RESTART)),
        needs_first_restart | needs_another,
        lifecycle=Lifecycle.RUNNING,
        size__replication_factor__gt=1,
        pause_reason="",
        region__maintenance_since=None,
        region__unreachable_since=None,
    )
    # Their backups must reach the new store first. `store_upkeep` restarts them afterwards.
    return outdated.exclude(store_folders.is_changing_store())


def restart_outdated() -> None:
    """Begin rolling restarts."""
    # A worker may have found the new settings before their own job has.
    region_settings.follow_changes()
    busy_regions: set[str] = set()
    for row in query_outdated().order_by("created_at"):
        if row.region_id in busy_regions or not has_free_slot(row):
            busy_regions.add(row.region_id)
            continue
        with isolating(row):
            request_restart(row, NEW_SETTINGS)


def has_free_slot(row: Cluster) -> bool:
    """Return whether the cluster's region may have another automatic restart now.

    After its settings have changed, one cluster restarts alone. A setting with which no node starts keeps that restart
    from succeeding, and so reaches no further cluster.
    """
    in_region = Operation.objects.filter(_IS_AUTOMATIC, cluster__region=row.region_id)
    # The cluster's own failed restart ends with its next one.
    in_region = in_region.exclude(cluster=row, state=OperationState.FAILED)
    if changed_at := region_settings.load_change_times().get(row.region_id):
        # A restart that has failed with earlier settings says nothing about these.
        in_region = in_region.filter(_IS_OPEN | Q(created_at__gte=changed_at))
        if not in_region.filter(state=OperationState.SUCCEEDED).exists():
            return not in_region.filter(_IS_OPEN | _HAS_STALLED).exists()
    return in_region.filter(_IS_OPEN | _HAS_STALLED).count() < PARALLEL_RESTARTS


@transaction.atomic
def request_restart(row: Cluster, actor_label: str) -> bool:
    """Restart a cluster that is not changing, and return whether it was. Another operation would be superseded."""
    row = Cluster.objects.select_for_update(no_key=True).get(pk=row.pk)
    if row.lifecycle != Lifecycle.RUNNING or row.operations.filter(_BLOCKS_RESTART).exists() or not has_free_slot(row):
        return False
    permissions = frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE})
    actor = Actor(PrincipalKind.SYSTEM, "", actor_label, row.organization_id, permissions)
    clusters.restart_cluster(actor=actor, cluster_id=row.pk)
    return True
