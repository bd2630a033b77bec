"""Observe a cluster in its region, and choose the next action without executing it."""

from __future__ import annotations

from contextlib import suppress
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning import executor, planner, policy
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.domain.former import FormerEngine
from provisioning.domain.spec import ObservedCluster
from provisioning.errors import Unmanaged
from provisioning.former import reconciling as former
from provisioning.models import Cluster
from provisioning.planner import Action
from provisioning.reconciler.circuit_breaker import RegionBreaker

_breaker = RegionBreaker()


def preview_action(cluster_id: UUID) -> tuple[read.ReconcileInput, ObservedCluster, Action | None]:
    """Observe the cluster in its region and return the next action, without executing it.

    Raises:
        Temporary: the region did not respond.
        Unmanaged: the cluster's former engine is only observed. The region is not called.
    """
    inputs = read.load_reconcile_input(cluster_id)
    if inputs.situation.is_observe_only:
        raise Unmanaged.of(inputs.row.release_id)
    backend = executor.backend_of(inputs.row.region.slug, inputs.row.region.backend)
    observed = _observe(inputs, backend)
    return inputs, observed, next_action(inputs, observed)


def observe(inputs: read.ReconcileInput, backend: ClusterBackend) -> ObservedCluster:
    """Observe through the circuit breaker. During maintenance, a region's errors are reported as `InMaintenance`."""
    try:
        with _breaker.call(inputs.row.region_id):
            return _observe(inputs, backend)
    except Temporary, Permanent:
        policy.enforce(policy.maintenance_refusal(inputs.situation))
        raise


def observe_former_engine(row: Cluster) -> FormerEngine | None:
    """Observe a former engine through the circuit breaker. Return None if the region fails."""
    with suppress(Temporary, Permanent), _breaker.call(row.region_id):
        return executor.backend_of(row.region_id, row.region.backend).former.observe(row.pk)
    return None


def _observe(inputs: read.ReconcileInput, backend: ClusterBackend) -> ObservedCluster:
    return former.observe_instead(inputs, backend) or backend.observe(inputs.desired)


def next_action(inputs: read.ReconcileInput, observed: ObservedCluster) -> Action | None:
    """Return what to do next, or None if the cluster is as desired."""
    return former.choose_action(
        inputs, lambda: planner.next_action(inputs.desired_by_change, observed, inputs.assess(observed))
    )
