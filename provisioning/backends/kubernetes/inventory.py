"""List the cluster resources in a region, including those of clusters that the database does not know."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID

from provisioning.backends.base import FoundCluster
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import ObjectMissing
from provisioning.backends.kubernetes.fence import require_owned
from provisioning.backends.kubernetes.objects.kinds import (
    CLAIM,
    NAMESPACE,
    POD,
    Kind,
    Object,
    annotations_in,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.manifest import manifest_in
from provisioning.backends.kubernetes.objects.names import FENCING_TOKEN, MANAGED_SELECTOR, cluster_of, namespace_of
from provisioning.backends.kubernetes.objects.pods import parse_time

_KIND_PREFIXES = ((NAMESPACE, "The namespace"), (POD, "The pod"), (CLAIM, "The volume claim"))


@dataclass(slots=True)
class _ClusterParts:
    """The resources found for one cluster."""

    descriptions: list[str] = field(default_factory=list)
    since: list[datetime] = field(default_factory=list)
    manifest: Mapping[str, object] = field(default_factory=dict)
    fencing_token: int = 0


def take_inventory(api: Api) -> Iterator[FoundCluster]:
    """Yield each cluster that has any resource in the region.

    Lists three kinds, with one request per 2,000 objects.
    """
    found: defaultdict[UUID, _ClusterParts] = defaultdict(_ClusterParts)
    for kind, prefix in _KIND_PREFIXES:
        for obj in api.scan(kind, selector=MANAGED_SELECTOR, is_metadata_only=True):
            _add_object(found, kind, prefix, obj)
    for cluster_id, parts in sorted(found.items()):
        since = min(parts.since, default=None)
        yield FoundCluster(cluster_id, parts.manifest, tuple(parts.descriptions), since, parts.fencing_token)


def list_cluster_resources(api: Api, kinds: Iterable[Kind], cluster_id: UUID) -> Iterator[str]:
    """Yield the kind and name of the objects in a cluster's namespace, including third-party ones.

    All of them are deleted with the namespace. Takes one request, plus one per kind if the namespace exists.

    Raises:
        Permanent: a namespace has the cluster's name but does not belong to it.
    """
    name = namespace_of(cluster_id)
    namespace = api.get(NAMESPACE, "", name)
    if namespace is None:
        return
    require_owned(namespace, cluster_id)
    yield f"{NAMESPACE.name} {name}"
    for kind in (CLAIM, POD, *kinds):
        # A storage administrator needs the volume's name, which is in the claim's spec.
        is_volume = kind is CLAIM
        # A kind that the region does not serve has no objects.
        with suppress(ObjectMissing):
            for obj in api.find(kind, name, is_metadata_only=not is_volume).items:
                volume = str((obj.get("spec") or {}).get("volumeName") or "") if is_volume else ""
                yield f"{kind.name} {name_in(obj)}" + (f", volume {volume}" if volume else "")


def _add_object(found: defaultdict[UUID, _ClusterParts], kind: Kind, prefix: str, obj: Object) -> None:
    cluster_id, metadata = cluster_of(obj), meta(obj)
    if cluster_id is None:
        return
    parts = found[cluster_id]
    suffix = ", which is being deleted" if metadata.get("deletionTimestamp") else ""
    name = name_in(obj) if kind is NAMESPACE else f"{name_in(obj)} in {metadata.get('namespace')}"
    parts.descriptions.append(f"{prefix} {name}{suffix}.")
    parts.since.append(parse_time(str(metadata["creationTimestamp"])))
    if kind is NAMESPACE:
        parts.manifest = manifest_in(obj)
        parts.fencing_token = int(annotations_in(obj).get(FENCING_TOKEN, 0))
