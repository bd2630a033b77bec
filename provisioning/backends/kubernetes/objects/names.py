"""The names, labels and annotations of Flowplane's objects in a region.

Design: docs/design/regions.md#engines-on-kubernetes
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from uuid import UUID

from provisioning.backends.engine.names import parse_id
from provisioning.backends.kubernetes.objects.kinds import Object, labels, name_in
from provisioning.domain.cells import FIRST_CELL

MANAGER = "flowplane"
SYSTEM = "flowplane-system"
_PREFIX = "fp-"

CLUSTER = "flowplane.dev/cluster"
MANAGED_BY = "app.kubernetes.io/managed-by"
COMPONENT = "app.kubernetes.io/component"
# The pod security level of every namespace that Flowplane creates.
POD_SECURITY = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "audit", "warn")}
# Selects the objects of all clusters, whether Flowplane applied them or Kubernetes derived them.
MANAGED_SELECTOR = f"{MANAGED_BY}={MANAGER},{CLUSTER}"

FENCING_TOKEN = "flowplane.dev/epoch"  # noqa: S105
# Set on a cluster's namespace when Flowplane starts deleting it.
REMOVING = "flowplane.dev/removing"
# Set on a cluster's namespace while it may have placeholder pods; see `reservation`.
RESERVED = "flowplane.dev/reserved"
# Set on a cluster's namespace if admission control changes its objects; see `admission`.
ADMITTED = "flowplane.dev/admitted"
MANIFEST = "flowplane.dev/card"
STARTS = "flowplane.dev/starts"
# Set on the namespace once the owner has stopped the former engine. The new engine may then use the namespace.
FORMER_STOPPED = "flowplane.dev/former-stopped"
DIGEST = "flowplane.dev/digest"
SETTINGS_DIGEST = "flowplane.dev/settings-digest"
RELEASE = "flowplane.dev/release"
TIMELINE = "flowplane.dev/data-epoch"
RESTORE_FROM = "flowplane.dev/restore-from"
# Set on an object whose fields the region's values may remove; see `apply.finalize`.
CONTENT_DIGEST = "flowplane.dev/content-digest"
KEYS_DIGEST = "flowplane.dev/keys-digest"
# Unix seconds on a StatefulSet, which count only while it has no replicas. The waker may start it only with the first.
WAKE_AT = "flowplane.dev/wake-at"
# Set on a StatefulSet if its last sleep began while the owner accepted that senders may give up during a wake.
SLEPT_WITH_WEBHOOKS = "flowplane.dev/slept-with-webhooks"
# The minute in which Flowplane last asked again for the refused pod of a wake.
WAKE_RETRIED = "flowplane.dev/wake-retried"
STOPPED_FOR_RESTART_AT = "flowplane.dev/stopped-for-restart-at"
# A label with the name of a placeholder pod's StatefulSet.
PLACEHOLDER = "flowplane.dev/placeholder"
# Set on the StatefulSet of a placeholder for wakes: where it keeps room; see `places`.
PLACE = "flowplane.dev/place"
# Unix seconds on the StatefulSet of a trial pod that has left its room to the engine; see `new_clusters`.
ADMITTED_AT = "flowplane.dev/admitted-at"

ENGINE = "engine"
CLAIM_PREFIX = "data-"
ENGINE_CLAIM = "data-engine-0"
GATEWAY = "gateway"
# A Deployment and a PodTemplate of Flowplane's own chart.
WAKER = "waker"
HEADROOM = "headroom"
CLUSTER_SECRET = "cluster-secret"  # noqa: S105
TLS = "engine-tls"
TOKEN_KEYS = "token-keys"  # noqa: S105
REGION_RECORD = "register"
FENCES = "fences"
POD_VALUES = "pod-values"
MANAGEMENT_PORT = 9600


def namespace_of(cluster_id: UUID) -> str:
    return f"{_PREFIX}{cluster_id}"


def cluster_of_namespace(name: str) -> UUID | None:
    """Return the cluster whose namespace has this name, or None for any other name."""
    return parse_id(name.removeprefix(_PREFIX)) if name.startswith(_PREFIX) else None


def priority_class_of(waker_namespace: str, purpose: str) -> str:
    """Return the name of a PriorityClass that Flowplane's chart has created beside the waker."""
    return f"flowplane-{waker_namespace}-{purpose}"


def stateful_set_of(cell: int) -> str:
    """Return the name of a cell's StatefulSet. The first cell keeps the name that it had as the only one."""
    return ENGINE if cell == FIRST_CELL else f"{ENGINE}-cell{cell}"


def pod_of(node_id: int, cell: int) -> str:
    return f"{stateful_set_of(cell)}-{node_id}"


def cell_in(obj: Object) -> int:
    """Return the cell in the name of a StatefulSet, a pod or a claim."""
    found = re.match(f"(?:{CLAIM_PREFIX})?{ENGINE}-cell([1-9][0-9]*)", name_in(obj))
    return int(found[1]) if found else FIRST_CELL


def node_of(obj: Object, prefix: str = "") -> int | None:
    """Return the id of the node that a pod belongs to, or with `CLAIM_PREFIX` a claim. None for any other name."""
    found = re.fullmatch(f"{prefix}{ENGINE}(?:-cell[1-9][0-9]*)?-(0|[1-9][0-9]*)", name_in(obj))
    return int(found[1]) if found else None


def cluster_of(obj: Object) -> UUID | None:
    """Return the cluster id in an object's labels."""
    return parse_id(labels(obj).get(CLUSTER, ""))


def labels_of(cluster_id: UUID, component: str) -> Mapping[str, str]:
    """Return the labels for an object that Flowplane creates outside the chart."""
    return {
        "app.kubernetes.io/name": "engine-cluster",
        "app.kubernetes.io/instance": str(cluster_id),
        COMPONENT: component,
        MANAGED_BY: MANAGER,
        CLUSTER: str(cluster_id),
    }


def selector_of(cluster_id: UUID) -> str:
    return f"{CLUSTER}={cluster_id}"


def is_former_claim(claim: Object) -> bool:
    """Return whether a claim holds data of a former engine."""
    return name_in(claim).startswith("data-broker-")
