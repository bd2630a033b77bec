"""Let only the newest reconciliation act on a cluster. The cluster's namespace stores the highest fencing token seen.

A deleted cluster has no namespace, so its token is recorded in `flowplane-system`. A reconciliation that creates a
namespace checks that record afterwards, and deletes the namespace if its own token is older. A deletion writes the
record first, so at least one side sees the other. Checking beforehand too would add a request to every first start.
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import ObjectChanged, ObjectInvalid, ObjectMissing
from provisioning.backends.kubernetes.objects.kinds import CONFIG_MAP, NAMESPACE, Object, annotations_in, labels, meta
from provisioning.backends.kubernetes.objects.manifest import encode_manifest, unmanaged_release
from provisioning.backends.kubernetes.objects.names import (
    FENCES,
    FENCING_TOKEN,
    MANAGED_BY,
    MANAGER,
    MANIFEST,
    POD_SECURITY,
    SYSTEM,
    cluster_of,
    labels_of,
    namespace_of,
)
from provisioning.backends.kubernetes.system import ensure_config_map
from provisioning.domain.spec import DesiredCluster
from provisioning.errors import Fenced

# Writes to a namespace can conflict: occasionally with Kubernetes' controllers, rarely with another reconciliation.
ATTEMPTS = 4
# A ConfigMap holds one megabyte, or about 15,000 records.
MAX_DELETION_RECORDS = 10_000
# This key keeps the ConfigMap from being empty. An empty one has no `data` for a JSON patch to add to.
_ABOUT = "about"


@dataclass(frozen=True, slots=True)
class FencedNamespace:
    """A cluster's namespace, acquired for one reconciliation.

    Attributes:
        is_new: the namespace was just created, so it is empty.
        is_terminating: the namespace is being deleted.
    """

    cluster_id: UUID
    namespace: str
    uid: str
    version: str
    annotations: Mapping[str, str]
    is_new: bool = False
    is_terminating: bool = False


def require_owned(namespace: Object, cluster_id: UUID, *, may_be_former: bool = False) -> None:
    """Check that a namespace belongs to the cluster. A foreign namespace is never used or deleted.

    Raises:
        Permanent: the namespace is foreign, or has a former engine that its owner has not stopped.
    """
    if cluster_of(namespace) != cluster_id or labels(namespace).get(MANAGED_BY) != MANAGER:
        raise Permanent(
            f"The namespace {namespace_of(cluster_id)} exists in the region but is not labelled as this cluster's. "
            "Delete it, or restore its labels if it belongs to the cluster.",
            internal=str(dict(labels(namespace)))[:300],
        )
    if not may_be_former and (release := unmanaged_release(namespace)):
        raise Permanent(
            f"The cluster's engine runs release {release}, which Flowplane does not manage. It is left unchanged.",
            internal=namespace_of(cluster_id),
        )


def acquire(
    api: Api,
    cluster_id: UUID,
    fencing_token: int,
    annotations: Mapping[str, str | None] | None = None,
    *,
    extra_labels: Mapping[str, str] | None = None,
    may_be_former: bool = False,
) -> FencedNamespace | None:
    """Raise the namespace's fencing token, set annotations and restore labels. Return None if there is no namespace.

    Takes one request to read and one to write.

    Raises:
        Fenced: a newer reconciliation has taken over.
        Permanent: the namespace does not belong to the cluster.
        Temporary: every attempt hit a conflict.
    """
    name = namespace_of(cluster_id)
    for _ in range(ATTEMPTS):
        namespace = api.get(NAMESPACE, "", name)
        if namespace is None:
            return None
        require_owned(namespace, cluster_id, may_be_former=may_be_former)
        _require_newest(cluster_id, fencing_token, int(annotations_in(namespace).get(FENCING_TOKEN, 0)))
        try:
            return _update_metadata(
                api,
                cluster_id,
                namespace,
                {FENCING_TOKEN: str(fencing_token), **(annotations or {})},
                extra_labels or {},
            )
        except ObjectChanged:
            continue
    raise Temporary("The cluster's namespace keeps changing.", internal=name)


def create_namespace(api: Api, desired: DesiredCluster, fencing_token: int, extra: Object) -> FencedNamespace:
    """Create a cluster's namespace in two requests. Raises like `acquire`, and `ObjectChanged` if it exists."""
    created = api.create(NAMESPACE, "", namespace_for(desired, fencing_token, extra))
    fenced = _to_fenced(desired.cluster_id, created, is_new=True)
    try:
        require_not_deleted(api, desired.cluster_id, fencing_token)
    except Fenced:
        api.delete(NAMESPACE, "", fenced.namespace, uid=fenced.uid)
        raise
    return fenced


def labels_for(cluster_id: UUID) -> Mapping[str, str]:
    """Return the ownership and pod security labels of a cluster's namespace."""
    return {**labels_of(cluster_id, "namespace"), **POD_SECURITY}


def missing_labels(cluster_id: UUID, namespace: Object, extra_labels: Mapping[str, str]) -> Mapping[str, str]:
    """Return the expected labels that the namespace lacks or has with another value."""
    current = labels(namespace)
    return {
        name: value for name, value in {**extra_labels, **labels_for(cluster_id)}.items() if current.get(name) != value
    }


def namespace_for(desired: DesiredCluster, fencing_token: int, extra: Object | None = None) -> Object:
    """Build a cluster's Namespace object, including the labels and annotations in `extra`."""
    extra = extra or {}
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {
            "name": namespace_of(desired.cluster_id),
            "labels": {**extra.get("labels", {}), **labels_for(desired.cluster_id)},
            "annotations": {
                **extra.get("annotations", {}),
                MANIFEST: encode_manifest(desired),
                FENCING_TOKEN: str(fencing_token),
            },
        },
    }


def require_not_deleted(api: Api, cluster_id: UUID, fencing_token: int) -> None:
    """Raise `Fenced` if the token is older than the cluster's deletion. One request."""
    known = api.get(CONFIG_MAP, SYSTEM, FENCES) or {}
    _require_newest(cluster_id, fencing_token, int((known.get("data") or {}).get(str(cluster_id), 0)))


def require_held(api: Api, fenced: FencedNamespace) -> None:
    """Check that the fence is still held. One request.

    Raises:
        Fenced: a newer reconciliation has taken over.
        ObjectMissing: the namespace no longer exists.
    """
    live = api.get(NAMESPACE, "", fenced.namespace)
    if live is None or str(meta(live)["uid"]) != fenced.uid:
        raise ObjectMissing("The cluster's namespace no longer exists.", internal=fenced.namespace)
    _require_newest(
        fenced.cluster_id,
        int(fenced.annotations.get(FENCING_TOKEN, 0)),
        int(annotations_in(live).get(FENCING_TOKEN, 0)),
    )


def record_deletion(api: Api, cluster_id: UUID, fencing_token: int, *, is_first: bool) -> None:
    """Record the fencing token of a deletion. Takes one request the first time, otherwise two or three.

    All deletions write to one ConfigMap, each to its own key. The patch tests that key's value instead of the resource
    version. Otherwise a hundred concurrent deletions would keep forcing each other to retry.

    Args:
        is_first: the caller knows of no earlier deletion of this cluster. The server catches a wrong guess.

    Raises:
        Fenced: a newer reconciliation has deleted the cluster.
        Temporary: every attempt conflicted with another deletion of the same cluster.
        Permanent: the region rejected the patch.
    """
    path = f"/data/{cluster_id}"
    tested = known = None if is_first else _read_deletions(api).get(str(cluster_id))
    last_error: Exception | None = None
    for _ in range(ATTEMPTS):
        _require_newest(cluster_id, fencing_token, int(known or 0))
        if known == str(fencing_token):
            return
        operations: list[dict[str, Any]] = [
            {"op": "test", "path": path, "value": known},
            {"op": "add", "path": path, "value": str(fencing_token)},
        ]
        try:
            written = api.edit(CONFIG_MAP, SYSTEM, FENCES, operations)
        except (ObjectMissing, ObjectChanged, ObjectInvalid) as error:
            last_error, tested, known = error, known, _read_deletions(api).get(str(cluster_id))
        else:
            _evict_records(api, written, cluster_id)
            return
    if isinstance(last_error, ObjectInvalid) and tested == known:
        raise last_error
    raise Temporary("Another process is deleting this cluster.", retry_after_seconds=1.0)


def _read_deletions(api: Api) -> Mapping[str, str]:
    """Return the deletion records, creating their ConfigMap if needed."""
    data: Mapping[str, str] = (api.get(CONFIG_MAP, SYSTEM, FENCES) or {}).get("data") or {}
    if not data:
        ensure_config_map(api, FENCES, {_ABOUT: "The last fencing token of each deleted cluster, by cluster id."})
    return data


def _evict_records(api: Api, written: Object, latest: UUID) -> None:
    """Evict a random tenth of the records once there are `MAX_DELETION_RECORDS`.

    Only a reconciliation that outlived its lease needs a record. After a conflict, the next writer evicts instead.
    """
    names = [name for name in written["data"] if name not in (_ABOUT, str(latest))]
    if len(names) >= MAX_DELETION_RECORDS:
        surplus = random.sample(names, len(names) - MAX_DELETION_RECORDS * 9 // 10)
        expected = {"resourceVersion": meta(written)["resourceVersion"]}
        with suppress(ObjectChanged):
            api.merge(CONFIG_MAP, SYSTEM, FENCES, {"metadata": expected, "data": dict.fromkeys(surplus)})


def _update_metadata(
    api: Api,
    cluster_id: UUID,
    namespace: Object,
    annotations: Mapping[str, str | None],
    extra_labels: Mapping[str, str],
) -> FencedNamespace:
    current, missing = annotations_in(namespace), missing_labels(cluster_id, namespace, extra_labels)
    is_up_to_date = not missing and all(current.get(name) == value for name, value in annotations.items())
    if meta(namespace).get("deletionTimestamp") or is_up_to_date:
        return _to_fenced(cluster_id, namespace)
    metadata = {"resourceVersion": meta(namespace)["resourceVersion"], "annotations": annotations, "labels": missing}
    change = {"metadata": metadata}
    return _to_fenced(cluster_id, api.merge(NAMESPACE, "", namespace_of(cluster_id), change))


def _to_fenced(cluster_id: UUID, namespace: Object, *, is_new: bool = False) -> FencedNamespace:
    metadata = meta(namespace)
    return FencedNamespace(
        cluster_id,
        str(metadata["name"]),
        str(metadata["uid"]),
        str(metadata["resourceVersion"]),
        annotations_in(namespace),
        is_new,
        bool(metadata.get("deletionTimestamp")),
    )


def _require_newest(cluster_id: UUID, fencing_token: int, highest: int) -> None:
    if fencing_token < highest:
        raise Fenced(
            "A newer reconciliation has taken over this cluster.",
            internal=f"{cluster_id}: fencing token {fencing_token} < {highest}",
        )
