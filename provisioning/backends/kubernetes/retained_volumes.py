"""Find the volumes that outlast their claims. Retaining a team's volumes is the operator's choice."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from uuid import UUID

from common.errors import Permanent
from provisioning.backends.base import FoundVolume
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import CLAIM, VOLUME, Object, name_in
from provisioning.backends.kubernetes.objects.names import cluster_of_namespace, namespace_of
from provisioning.backends.kubernetes.objects.pods import parse_time
from provisioning.backends.kubernetes.objects.values import value_at

# A driver that has not deleted a released volume in this time is failing to.
_DELETION_TIME = timedelta(minutes=10)


def list_claimed_volumes(api: Api, cluster_id: UUID) -> list[FoundVolume]:
    """Return the volumes of a cluster's claims. Takes one request, plus one per volume."""
    claims = api.find(CLAIM, namespace_of(cluster_id)).items
    found = []
    for name in filter(None, (value_at(claim, "spec.volumeName") for claim in claims)):
        try:
            volume = api.get(VOLUME, "", name)
        except Permanent:
            # A role from an earlier release lacks this permission, which must not block deletions.
            found.append(FoundVolume(name, cluster_id, is_retained=None))
        else:
            if volume is not None:
                found.append(_describe(volume))
    return found


def list_all_volumes(api: Api) -> list[FoundVolume]:
    """Return all volumes of the region. They lack the labels of their claims, so the server cannot filter them."""
    return [_describe(volume) for volume in api.scan(VOLUME)]


def _describe(volume: Object) -> FoundVolume:
    phase = value_at(volume, "status.phase")
    changed_at = value_at(volume, "status.lastPhaseTransitionTime")
    is_old = bool(changed_at) and datetime.now(UTC) - parse_time(str(changed_at)) > _DELETION_TIME
    has_deletion_failed = phase == "Failed" or (phase == "Released" and is_old)
    return FoundVolume(
        name_in(volume),
        cluster_of_namespace(str(value_at(volume, "spec.claimRef.namespace") or "")),
        is_retained=value_at(volume, "spec.persistentVolumeReclaimPolicy") == "Retain" or has_deletion_failed,
        is_released=phase in ("Released", "Failed"),
    )
