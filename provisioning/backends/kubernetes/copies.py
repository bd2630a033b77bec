"""Copy the Secrets and ConfigMaps that an engine's pod references. A pod can only use those in its own namespace."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.drift import key_of
from provisioning.backends.kubernetes.objects.kinds import (
    CONFIG_MAP,
    SECRET,
    STATEFUL_SET,
    Kind,
    Object,
    labels,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.names import COMPONENT, cluster_of, labels_of, namespace_of
from provisioning.backends.kubernetes.settings import KubernetesSettings

_COPY = "copy"
# Drift detection ignores extra keys, so this annotation shows when a key was removed from the original.
_KEYS = "flowplane.dev/keys"
# The pod fields that reference another object.
_FIELDS = {
    **dict.fromkeys(("imagePullSecrets", "secret", "secretRef", "secretKeyRef", "nodePublishSecretRef"), SECRET),
    **dict.fromkeys(("configMap", "configMapRef", "configMapKeyRef"), CONFIG_MAP),
}


@dataclass(frozen=True, slots=True)
class Reference:
    """An object that a pod references, and the keys that it reads. An empty set means all keys."""

    kind: Kind
    name: str
    keys: frozenset[str]


def find_references(rendered: Sequence[Object]) -> list[Reference]:
    """Return the objects that the pod references but the chart does not render."""
    # Kubernetes adds its own CA certificate to every namespace.
    present = {(CONFIG_MAP.name, "kube-root-ca.crt"), *map(key_of, rendered)}
    uses: dict[tuple[Kind, str], list[frozenset[str]]] = {}
    for reference in _walk([obj["spec"]["template"]["spec"] for obj in rendered if obj["kind"] == STATEFUL_SET.name]):
        if reference.name and (reference.kind.name, reference.name) not in present:
            uses.setdefault((reference.kind, reference.name), []).append(reference.keys)
    return [Reference(*named, frozenset().union(*keys) if all(keys) else frozenset()) for named, keys in uses.items()]


def _walk(part: Any, field: str = "") -> Iterator[Reference]:
    if isinstance(part, list):
        for item in part:
            yield from _walk(item, field)
    elif isinstance(part, dict) and field in _FIELDS:
        keys = frozenset(item["key"] for item in part.get("items") or [part] if "key" in item)
        yield Reference(_FIELDS[field], part.get("secretName") or part.get("name", ""), keys)
    elif isinstance(part, dict):
        for name, value in part.items():
            yield from _walk(value, name)


def read_original(api: Api, settings: KubernetesSettings, reference: Reference) -> Object | None:
    """Return the object from the first source namespace that has it."""
    found = (api.get(reference.kind, namespace, reference.name) for namespace in settings.source_namespaces)
    return next(filter(None, found), None)


def read_copies(api: Api, settings: KubernetesSettings, cluster_id: UUID, rendered: Sequence[Object]) -> list[Object]:
    """Return the copies that a cluster should have. Makes no request if its pod references nothing.

    An object that another tool has put into the namespace is left unchanged. A copy outlives its original, so that
    the pod can still restart.
    """
    copies = []
    for reference in find_references(rendered):
        present = api.get(reference.kind, namespace_of(cluster_id), reference.name)
        if present is not None and not _is_copy(present, cluster_id):
            continue
        if original := read_original(api, settings, reference) or present:
            copies.append(_make_copy(original, reference, settings, cluster_id))
    return copies


def delete_retyped(api: Api, cluster_id: UUID, copies: Iterable[Object]) -> None:
    """Delete copies whose original was recreated with another type: Kubernetes never changes a Secret's type."""
    namespace = namespace_of(cluster_id)
    for copy in copies:
        present = api.get(SECRET, namespace, name_in(copy)) if copy["kind"] == SECRET.name else None
        if present is not None and _is_copy(present, cluster_id) and present["type"] != copy["type"]:
            api.delete(SECRET, namespace, name_in(copy), uid=meta(present)["uid"])


def _is_copy(obj: Object, cluster_id: UUID) -> bool:
    return cluster_of(obj) == cluster_id and labels(obj).get(COMPONENT) == _COPY


def _make_copy(original: Object, reference: Reference, settings: KubernetesSettings, cluster_id: UUID) -> Object:
    # Copy only the keys that the pod reads: the Secret of a certificate authority may also hold its private key.
    content = {
        field: {key: value for key, value in original[field].items() if not reference.keys or key in reference.keys}
        for field in ("data", "binaryData")
        if original.get(field)
    }
    keys = ",".join(sorted(key for entries in content.values() for key in entries))
    metadata = {
        "name": reference.name,
        "labels": {**(settings.values.get("commonLabels") or {}), **labels_of(cluster_id, _COPY)},
        "annotations": {**(settings.values.get("commonAnnotations") or {}), _KEYS: keys},
    }
    typed = {"type": "Opaque" if reference.keys else original["type"]} if reference.kind is SECRET else {}
    return {"apiVersion": "v1", "kind": reference.kind.name, "metadata": metadata, **typed, **content}
