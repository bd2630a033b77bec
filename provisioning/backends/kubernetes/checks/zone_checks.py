"""Pods that prove that a region's values select a machine in each zone that has an engine's volume.

A cluster that tries new values starts in any zone that suits them, but an existing volume stays in its own. Only the
scheduler knows the machines, and only a waiting pod makes an autoscaler add one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from uuid import UUID

from common.errors import Temporary
from provisioning.backends.kubernetes.charts import Charts
from provisioning.backends.kubernetes.checks.image_checks import apply_check, build_check, create_check_namespace
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import NAMESPACE, STATEFUL_SET, VOLUME, Object, meta, name_in
from provisioning.backends.kubernetes.objects.names import CLAIM_PREFIX, ENGINE, cluster_of_namespace
from provisioning.backends.kubernetes.objects.places import Place
from provisioning.backends.kubernetes.objects.values import value_at
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.releases import CURRENT_RELEASE

ZONE_CHECKS = "fp-zone-checks"


def find_lacking_zones(api: Api, charts: Callable[[], Charts], settings: KubernetesSettings) -> dict[UUID, str]:
    """See `HasZones`. The pods stay for as long as a zone lacks a machine."""
    clusters_by_place = _group_clusters(api)
    namespace = api.get(NAMESPACE, "", ZONE_CHECKS)
    if namespace is None and not clusters_by_place:
        return {}
    namespace = namespace or create_check_namespace(api, settings, ZONE_CHECKS)
    if meta(namespace).get("deletionTimestamp"):
        raise Temporary("The pods of an earlier check of the zones are being deleted.")
    # The pod only has to be scheduled, so it does not matter whether the region has this release.
    checks = {
        place: build_check(charts(), CURRENT_RELEASE, {"args": ["--version"]}, terms=place.terms)
        for place in clusters_by_place
    }
    _delete_others(api, kept={name_in(check) for check in checks.values()})
    has_machine = {place: _has_machine(api, settings, check) for place, check in checks.items()}
    if None in has_machine.values():
        raise Temporary("The scheduler has not tried every zone yet.")
    if all(has_machine.values()):
        api.delete(NAMESPACE, "", ZONE_CHECKS, uid=str(meta(namespace)["uid"]))
    lacking = (place for place in sorted(checks) if not has_machine[place])
    return {cluster_id: ", ".join(place.names) for place in lacking for cluster_id in clusters_by_place[place]}


def _group_clusters(api: Api) -> dict[Place, list[UUID]]:
    """Return the clusters by the places of their nodes' volumes, except for volumes that every machine can reach."""
    clusters: dict[Place, list[UUID]] = defaultdict(list)
    for volume in api.scan(VOLUME):
        claim = value_at(volume, "spec.claimRef") or {}
        cluster_id = cluster_of_namespace(str(claim.get("namespace", "")))
        is_in_use = value_at(volume, "status.phase") == "Bound" and claim["name"].startswith(CLAIM_PREFIX + ENGINE)
        if cluster_id and is_in_use and (place := Place.of(volume)).names:
            clusters[place].append(cluster_id)
    return clusters


def _delete_others(api: Api, *, kept: set[str]) -> None:
    """A pod with earlier values would have an autoscaler add a machine to the earlier pool."""
    for found in api.find(STATEFUL_SET, ZONE_CHECKS, is_metadata_only=True).items:
        if name_in(found) not in kept:
            api.delete(STATEFUL_SET, ZONE_CHECKS, name_in(found), uid=str(meta(found)["uid"]))


def _has_machine(api: Api, settings: KubernetesSettings, check: Object) -> bool | None:
    """Return whether a machine suits the check's pod, even a full one, or None if the scheduler has not said.

    A pod that a policy has refused says nothing about the machines.
    """
    _, pods = apply_check(api, settings, ZONE_CHECKS, check)
    if any(pod.machine or pod.lacks_room for pod in pods):
        return True
    if any(pod.is_unschedulable for pod in pods):
        return False
    return None
