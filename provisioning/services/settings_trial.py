"""A region's new settings are on trial until a cluster has served with them.

Any cluster can pass the trial: the first to be restarted, a new one, or that of a self-test. Only a replicated cluster
passes it for other replicated clusters, because a setting may suit one node and not three.
"""

from __future__ import annotations

from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from provisioning import executor
from provisioning.backends.base import ClusterBackend, HasStartSettings
from provisioning.domain.enums import OPEN_STATES, ConditionStatus, ConditionType, OperationState
from provisioning.domain.spec import DesiredCluster, ObservedCluster
from provisioning.models import Operation, Region
from provisioning.models.condition_filters import has_condition
from provisioning.selectors.automatic_restarts import IS_AUTOMATIC_RESTART

IS_OPEN = Q(state__in=OPEN_STATES)
# A failed restart counts until the cluster is up to date, or is restarted or changed again.
HAS_STALLED = Q(
    has_condition(ConditionType.UP_TO_DATE, ConditionStatus.FALSE, path="cluster__"),
    state=OperationState.FAILED,
    spec_generation=F("cluster__spec_generation"),
)


def read_present_digest(region: Region) -> str:
    """Return the digest of the region's settings as this process has them, or "" if its nodes need none."""
    backend = executor.backend_of(region.slug, region.backend)
    return backend.read_start_digest() if isinstance(backend, HasStartSettings) else ""


def record_if_passed(
    region: Region, backend: ClusterBackend, desired: DesiredCluster, observed: ObservedCluster
) -> None:
    """Record the settings as tried if all nodes of this cluster serve with them. Otherwise it makes no query."""
    if not observed.has_present_settings or not isinstance(backend, HasStartSettings):
        return
    if not observed.available or not all(observed.node(node_id).healthy for node_id in desired.node_ids):
        return
    digest = backend.read_start_digest()
    changes = {"tried_settings": digest}
    if desired.size.replication_factor > 1:
        changes["settings_tried_by_replicas"] = digest
    if any(getattr(region, name) != digest for name in changes):
        # A worker that still has the earlier settings must not take back the trial of the new ones.
        Region.objects.filter(pk=region.pk, settings_digest__in=(digest, "")).update(**changes)


def query_unfinished(region: Region) -> QuerySet[Operation]:
    """Return a region's open and stalled restarts. One that failed with earlier settings says nothing about these."""
    has_stalled = HAS_STALLED
    if region.settings_changed_at:
        has_stalled &= Q(finished_at__gte=region.settings_changed_at)
    return Operation.objects.filter(IS_AUTOMATIC_RESTART, IS_OPEN | has_stalled, cluster__region=region)


def is_holding_back_restarts(region: Region) -> bool:
    """Return whether the first restart is overdue or has failed, for the settings' sake or for its cluster's."""
    if region.settings_tried_by_replicas == region.settings_digest:
        return False
    return query_unfinished(region).filter(HAS_STALLED | Q(deadline_at__lt=Now())).exists()
