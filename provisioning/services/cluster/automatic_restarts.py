"""Restart clusters whose nodes were started with earlier settings of their region or earlier keys, a few at a time."""

from __future__ import annotations

from datetime import timedelta

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from provisioning.domain.enums import ConditionStatus, ConditionType, OperationState
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation, Region
from provisioning.models.condition_filters import IS_AVAILABLE, LACKS_NODE, has_condition
from provisioning.selectors.automatic_restarts import IS_AUTOMATIC_RESTART, NEW_SETTINGS
from provisioning.services import settings_trial, store_folders
from provisioning.services.cluster import clusters, region_settings
from provisioning.services.settings_trial import HAS_STALLED, IS_OPEN
from tenants.actor import Actor, PrincipalKind
from tenants.periodic import isolating
from tenants.roles import Permission

PARALLEL_RESTARTS = 5
RESTART_INTERVAL = timedelta(minutes=30)
# Workers with different settings must not restart a cluster back and forth.
_BLOCKS_RESTART = IS_OPEN | Q(IS_AUTOMATIC_RESTART, created_at__gt=Now() - RESTART_INTERVAL)
# A finding that could not be renewed may be from before the last restart.
_HAS_OLD_KEYS = Q(needed_keys__needs_restart=True, needed_keys__checked_at__gt=Now() - RESTART_INTERVAL / 2)
_IS_HEALTHY = IS_AVAILABLE & has_condition(ConditionType.UP_TO_DATE, ConditionStatus.TRUE)
_HAS_ALL_NODES = IS_AVAILABLE & ~LACKS_NODE
_HAS_FAILED_RESTART = Exists(Operation.objects.filter(IS_AUTOMATIC_RESTART, HAS_STALLED, cluster=OuterRef("pk")))


def query_outdated() -> QuerySet[Cluster]:
    """Return the clusters that need a restart. A single node would be down, so it waits for its next start."""
    own = Operation.objects.filter(cluster=OuterRef("pk"))
    needs_first_restart = (region_settings.HAS_OLD_SETTINGS | _HAS_OLD_KEYS) & _IS_HEALTHY
    # Once all nodes serve again, the value or whatever else made the restart fail may have been corrected.
    needs_another = _HAS_FAILED_RESTART & _HAS_ALL_NODES
    outdated = Cluster.objects.named().filter(
        ~Exists(own.filter(_BLOCKS_RESTART)),
        needs_first_restart | needs_another,
        lifecycle=Lifecycle.RUNNING,
        size__replication_factor__gt=1,
        pause_reason="",
        lacking_zone="",
        region__maintenance_since=None,
        region__unreachable_since=None,
    )
    # Their backups must reach the new store first. `store_upkeep` restarts them afterwards.
    return outdated.exclude(store_folders.is_changing_store())


def restart_outdated() -> None:
    """Begin rolling restarts."""
    busy_regions: set[str] = set()
    # A failed restart holds back its region's other clusters, so its repetition comes first.
    for row in query_outdated().order_by(_HAS_FAILED_RESTART.desc(), "created_at"):
        if row.region_id in busy_regions:
            continue
        with isolating(row):
            if has_free_slot(row):
                request_restart(row, NEW_SETTINGS)
            else:
                busy_regions.add(row.region_id)


def has_free_slot(row: Cluster) -> bool:
    """Return whether the cluster's region may have another automatic restart now.

    A setting with which no node starts keeps the first restart from succeeding, and so reaches no further cluster.
    """
    region = Region.objects.get(pk=row.region_id)
    # A worker may have found the new settings before their own job has.
    digest = settings_trial.read_present_digest(region)
    are_tried = region.settings_tried_by_replicas == region.settings_checked_for_zones == digest
    slots = PARALLEL_RESTARTS if are_tried else 1
    unfinished = settings_trial.query_unfinished(region)
    # The cluster's own failed restart ends with its next one.
    return unfinished.exclude(cluster=row, state=OperationState.FAILED).count() < slots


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
