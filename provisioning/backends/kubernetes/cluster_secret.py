"""The secret that the nodes of a cluster share. It exists only in the cluster's namespace."""

from __future__ import annotations

import base64
import secrets

from common.errors import Permanent
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import FencedNamespace
from provisioning.backends.kubernetes.objects.kinds import SECRET, Object, meta, secret_entry
from provisioning.backends.kubernetes.objects.names import CLUSTER_SECRET, labels_of
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.operator_notes import with_note

_KEY = "secret"


def cluster_secret_in(secret: Object | None) -> str:
    """Return the cluster secret in a Secret, or "" if it has none."""
    return secret_entry(secret, _KEY).decode(errors="replace")


def ensure_cluster_secret(api: Api, fenced: FencedNamespace, workload: Workload) -> str:
    """Return the cluster secret, and generate it if there is none. Return "" if running nodes use a deleted one.

    Raises:
        ObjectChanged: another reconciliation generated it first.
    """
    present = None if fenced.is_new else api.get(SECRET, fenced.namespace, CLUSTER_SECRET)
    if value := cluster_secret_in(present):
        return value
    if any(pod.is_engine_up or pod.is_machine_silent for pod in workload.awaited_pods.values()):
        return ""
    if present is not None:
        api.delete(SECRET, fenced.namespace, CLUSTER_SECRET, uid=str(meta(present)["uid"]))
    value = secrets.token_urlsafe(36)
    metadata = {"name": CLUSTER_SECRET, "labels": labels_of(fenced.cluster_id, CLUSTER_SECRET)}
    content = {"type": "Opaque", "immutable": True, "data": {_KEY: base64.b64encode(value.encode()).decode()}}
    # Created instead of applied, so that only one of two concurrent writers succeeds.
    api.create(SECRET, fenced.namespace, {"apiVersion": "v1", "kind": SECRET.name, "metadata": metadata, **content})
    return value


def lost_secret_error() -> Permanent:
    """Return the error for a deleted cluster secret. With a new one, a restarted node could not join the others."""
    return Permanent(
        with_note(
            "The nodes’ shared secret is lost. Running nodes keep serving, but none can restart. "
            "Suspend the cluster and resume it: all nodes then start with a new secret.",
            f"The Secret {CLUSTER_SECRET} was deleted in the region.",
        )
    )
