"""Apply a cluster's desired objects and prune those that are no longer desired."""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NoReturn

from common.errors import Permanent, Temporary
from provisioning.backends.engine.tls import Authority, KeyPair, ensure_key_pair
from provisioning.backends.kubernetes import admission, system
from provisioning.backends.kubernetes.charts import ClusterSecrets
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import (
    ObjectChanged,
    ObjectInvalid,
    ObjectMissing,
    explaining_unserved,
)
from provisioning.backends.kubernetes.fence import ATTEMPTS, FencedNamespace, require_held
from provisioning.backends.kubernetes.objects.drift import Key, diff_object, diff_value, key_of
from provisioning.backends.kubernetes.objects.kinds import (
    OPTIONAL,
    POLICY_KINDS,
    SECRET,
    SERVICE,
    SERVICE_ACCOUNT,
    STATEFUL_SET,
    Kind,
    Object,
    annotations_in,
    kind_of,
    labels,
    meta,
    name_in,
    secret_entry,
)
from provisioning.backends.kubernetes.objects.names import (
    CONTENT_DIGEST,
    KEYS_DIGEST,
    MANAGED_BY,
    MANAGER,
    STARTS,
    TLS,
    TOKEN_KEYS,
    cell_in,
    namespace_of,
    selector_of,
)
from provisioning.backends.kubernetes.objects.values import value_at
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster

logger = logging.getLogger(__name__)

# The API server puts several errors into brackets. A Service is deleted only if its successor has no other one.
_ONLY_CLASS_CHANGES = re.compile(r"is invalid: spec\.loadBalancerClass: .*may not change once set$")
# A field that is no longer rendered looks like one that a third party has added, so only a digest shows it as drift.
# A pod template has the digest of its settings, and the specs of policy objects are compared in full.
_KINDS_WITH_DIGEST = frozenset({kind.name for kind in (SERVICE_ACCOUNT, SERVICE, *OPTIONAL)})


def names_in_certificate(desired: DesiredCluster) -> list[str]:
    """Return the engine's host names: the external one and the one inside the region."""
    return [desired.host_name, f"gateway.{namespace_of(desired.cluster_id)}.svc"]


def ensure_secrets(api: Api, fenced: FencedNamespace, desired: DesiredCluster, authority: Authority) -> ClusterSecrets:
    """Return the cluster's certificate, reissued if needed, and the region's token keys. At most two requests."""
    secret = None if fenced.is_new else api.get(SECRET, fenced.namespace, TLS)
    pair = ensure_key_pair(key_pair_in(secret), authority, names_in_certificate(desired))
    return ClusterSecrets(pair, system.read_keys(api))


def key_pair_in(secret: Object | None) -> KeyPair:
    """Return the key pair in a Secret, or an empty pair if it has none."""
    return KeyPair(secret_entry(secret, "tls.crt"), secret_entry(secret, "tls.key"))


def finalize(rendered: Iterable[Object], workload: Workload, *, starts: int) -> tuple[Object, ...]:
    """Add what the chart cannot know to rendered objects, such as the start count and the token keys' digest."""
    return tuple(_finalize_object(obj, workload, starts) for obj in rendered)


def apply_objects(api: Api, fenced: FencedNamespace, finalized: Iterable[Object], *, is_asleep: bool = False) -> None:
    """Apply objects in order, with one request each. Existing policy objects are only written if they differ.

    Server-side apply keeps list entries that other managers added (a port, a variable, a container). Flowplane treats a
    list as one value, so removing such entries takes another request.

    Raises:
        ObjectChanged: the StatefulSet of a cluster that `is_asleep` has changed. The waker may have started it, and
            another attempt would stop it again.
    """
    finalized = tuple(finalized)
    policies = {} if fenced.is_new else _list_policies(api, fenced, finalized)
    answers: list[tuple[Object, Object]] = []
    for obj in finalized:
        if obj["kind"] == STATEFUL_SET.name and not is_asleep:
            answers.append((obj, apply_stateful_set(api, fenced, obj)))
        elif (live := policies.get(key_of(obj))) is not None:
            if diff_object(obj, live):
                _replace_policy(api, fenced, obj, live)
        else:
            answers.append((obj, _apply_object(api, fenced, obj)))
    admission.record_answers(api, fenced, answers)


def _apply_object(api: Api, fenced: FencedNamespace, desired: Object) -> Object:
    """Apply an object and overwrite lists that other managers extended. Their map entries are kept.

    Returns:
        The object as the server has stored it.

    Raises:
        ObjectChanged: the object was modified concurrently.
    """
    try:
        with explaining_unserved(kind_of(desired)):
            applied = api.apply(kind_of(desired), fenced.namespace, desired)
    except ObjectInvalid as error:
        if not _ONLY_CLASS_CHANGES.search(error.internal):
            raise
        _make_way_for_class(api, fenced, desired)
    content = {name: part for name, part in desired.items() if name not in {"apiVersion", "kind", "metadata"}}
    if "spec" in content:
        # A StatefulSet's claim templates are immutable.
        content["spec"] = {name: part for name, part in content["spec"].items() if name != "volumeClaimTemplates"}
    if diff_value(content, applied):
        change = {"metadata": {"resourceVersion": meta(applied).get("resourceVersion")}, **content}
        return api.merge(kind_of(desired), fenced.namespace, name_in(desired), change)
    return applied


def _make_way_for_class(api: Api, fenced: FencedNamespace, desired: Object) -> NoReturn:
    """Delete a load balancer's Service, because its class cannot change. One that has an address stays."""
    for live in api.find(SERVICE, fenced.namespace, fields=f"metadata.name={name_in(desired)}").items:
        if value_at(live, "status.loadBalancer.ingress"):
            raise Permanent(
                "The cluster’s load balancer has an address, so its class cannot change. An operator has to restore "
                "the region’s value edge.loadBalancer.className, or to delete the cluster’s Service."
            )
        version = str(meta(live)["resourceVersion"])
        api.delete(SERVICE, fenced.namespace, name_in(live), uid=str(meta(live)["uid"]), version=version)
    # A cloud's finalizer may keep the Service for a while.
    raise ObjectChanged("The load balancer is being replaced.", retry_after_seconds=1.0)


def _list_policies(api: Api, fenced: FencedNamespace, finalized: Iterable[Object]) -> dict[Key, Object]:
    """Return all existing policy objects, with one request per kind.

    The owner does not matter: Flowplane takes over any object that has the name of a rendered one.
    """
    kinds = {kind_of(obj) for obj in finalized if obj["kind"] in POLICY_KINDS}
    return {key_of(obj, kind.name): obj for kind in kinds for obj in api.find(kind, fenced.namespace).items}


def _replace_policy(api: Api, fenced: FencedNamespace, desired: Object, live: Object | None) -> None:
    """Replace a live policy object with the desired one, keeping third-party labels and annotations.

    Raises:
        Temporary: every attempt hit a conflict.
    """
    kind = kind_of(desired)
    for _ in range(ATTEMPTS):
        if live is None:
            api.apply(kind, fenced.namespace, desired)
            return
        metadata = {name: value for name, value in meta(live).items() if name != "managedFields"}
        desired_metadata = meta(desired)
        for name in ("labels", "annotations"):
            metadata[name] = {**(metadata.get(name) or {}), **(desired_metadata.get(name) or {})}
        try:
            api.replace(kind, fenced.namespace, {**desired, "metadata": metadata})
        except ObjectChanged:
            live = next(iter(api.find(kind, fenced.namespace, fields=f"metadata.name={name_in(desired)}").items), None)
        else:
            return
    raise Temporary(f"The {kind.name} {name_in(desired)} keeps changing.", retry_after_seconds=1.0)


def apply_stateful_set(api: Api, fenced: FencedNamespace, stateful_set: Object) -> Object:
    """Apply the StatefulSet at the version that was read. See `retry_on_conflict`."""

    def write(version: str) -> Object:
        return _apply_object(
            api, fenced, _with_metadata(stateful_set, **({"resourceVersion": version} if version else {}))
        )

    return retry_on_conflict(api, fenced, stateful_set, write)


def patch_stateful_set(
    api: Api, fenced: FencedNamespace, cell: Workload, annotations: Mapping[str, str | None], *, replicas: int
) -> None:
    """Set a cell's replicas and annotations in one write. See `retry_on_conflict`."""
    stateful_set = cell.stateful_set
    assert stateful_set is not None

    def write(version: str) -> None:
        change = {"metadata": {"resourceVersion": version, "annotations": annotations}, "spec": {"replicas": replicas}}
        api.merge(STATEFUL_SET, fenced.namespace, name_in(stateful_set), change)

    retry_on_conflict(api, fenced, stateful_set, write)


def retry_on_conflict[Result](
    api: Api, fenced: FencedNamespace, stateful_set: Object, write: Callable[[str], Result]
) -> Result:
    """Write a StatefulSet at its version, and retry on conflict unless a newer reconciliation has taken over.

    Kubernetes' own status updates change the version often. After a conflict, the StatefulSet is read first and the
    fence second. The order matters: a newer reconciliation raises the fencing token, then reads, then writes.

    Raises:
        Fenced: a newer reconciliation has taken over.
        Temporary: every attempt hit a conflict.
    """
    name, version = name_in(stateful_set), str(meta(stateful_set).get("resourceVersion", ""))
    for _ in range(ATTEMPTS):
        try:
            return write(version)
        except ObjectChanged:
            version = str(meta(api.get(STATEFUL_SET, fenced.namespace, name) or {}).get("resourceVersion", ""))
            require_held(api, fenced)
    raise Temporary("The engine's StatefulSet keeps changing.", retry_after_seconds=1.0)


def prune(
    api: Api,
    fenced: FencedNamespace,
    kinds: Iterable[Kind],
    finalized: Iterable[Object],
    *,
    skip_unavailable: bool = False,
) -> None:
    """Delete this cluster's Flowplane-managed objects that are no longer desired. Lists each kind once.

    Args:
        skip_unavailable: skip kinds that the region does not serve or does not let Flowplane list. Use it for kinds
            that the region's values no longer enable.

    Raises:
        ObjectChanged: an object was modified concurrently, so it may have lost its labels.
    """
    desired, selector = {key_of(obj) for obj in finalized}, selector_of(fenced.cluster_id)
    for kind in kinds:
        try:
            found = api.find(kind, fenced.namespace, selector=selector, is_metadata_only=True).items
        except (ObjectMissing, Permanent) as error:
            if not skip_unavailable:
                raise
            logger.debug("skipped pruning in %s: %s (%s)", fenced.namespace, kind.plural, error.internal)
            continue
        for obj in found:
            is_managed = labels(obj).get(MANAGED_BY) == MANAGER and not meta(obj).get("ownerReferences")
            if is_managed and (kind.name, name_in(obj)) not in desired:
                version = str(meta(obj)["resourceVersion"])
                api.delete(kind, fenced.namespace, name_in(obj), uid=str(meta(obj)["uid"]), version=version)


def _finalize_object(rendered: Object, workload: Workload, starts: int) -> Object:
    if rendered["kind"] == STATEFUL_SET.name:
        return _finalize_stateful_set(rendered, workload.of_cell(cell_in(rendered)), starts)
    if rendered["kind"] == "ConfigMap" and name_in(rendered) == TOKEN_KEYS:
        return _with_metadata(rendered, annotations={KEYS_DIGEST: system.digest_of(str(rendered["data"]["certs"]))})
    if rendered["kind"] in _KINDS_WITH_DIGEST:
        digest = system.digest_of(json.dumps(rendered, sort_keys=True))
        return _with_metadata(rendered, annotations={CONTENT_DIGEST: digest})
    return rendered


def _finalize_stateful_set(rendered: Object, workload: Workload, starts: int) -> Object:
    metadata: dict[str, Any] = {"annotations": {STARTS: str(starts)}}
    if workload.version:
        metadata["resourceVersion"] = workload.version
    finalized = _with_metadata(rendered, **metadata)
    if workload.stateful_set is None:
        return finalized
    # A StatefulSet's claim templates are immutable. `volumes` replaces it for a larger disk.
    live = workload.stateful_set["spec"].get("volumeClaimTemplates")
    return {
        **finalized,
        "spec": {**finalized["spec"], "volumeClaimTemplates": [_without_server_fields(claim) for claim in live or ()]},
    }


def _without_server_fields(claim: Object) -> Object:
    """Return a claim template without the fields that the server added."""
    metadata = {name: value for name, value in meta(claim).items() if name != "creationTimestamp"}
    return {**{name: value for name, value in claim.items() if name != "status"}, "metadata": metadata}


def _with_metadata(rendered: Object, **overrides: Any) -> Object:
    metadata = {**meta(rendered), **overrides}
    if "annotations" in overrides:
        metadata["annotations"] = {**annotations_in(rendered), **overrides["annotations"]}
    return {**rendered, "metadata": metadata}
