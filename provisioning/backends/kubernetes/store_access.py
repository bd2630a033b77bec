"""The file with an engine's key for the store, in a Secret. The kubelet passes a change on within two minutes."""

from __future__ import annotations

import base64
from uuid import UUID

from provisioning.backends.engine.stores.store import require_store
from provisioning.backends.engine.stores.store_access import StoreAccess
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import FencedNamespace
from provisioning.backends.kubernetes.objects.kinds import SECRET, Object, secret_entry
from provisioning.backends.kubernetes.objects.names import namespace_of
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.workload import read_workload

STORE_KEY = "backup-store"
_ENTRY = "credentials"


def key_file_in(secret: Object | None) -> str:
    """Return the file in a Secret, or "" if it has none."""
    return secret_entry(secret, _ENTRY).decode(errors="replace")


class KubernetesStoreAccess(StoreAccess):
    """See `StoreAccess`."""

    def __init__(self, api: Api, settings: KubernetesSettings) -> None:
        super().__init__(settings.store, has_fixed_key=settings.has_fixed_store_key)
        self._api = api

    def prepare_apply(self, fenced: FencedNamespace, release: str) -> str:
        """Return the file to apply with a cluster's objects, or "" if it has none. At most one request."""
        if not self.has_key_file(release):
            return ""
        present = None if fenced.is_new else self._read_file(fenced.cluster_id)
        return self.prepare_start(fenced.cluster_id, present or "")

    def uses_other_store(self, cluster_id: UUID) -> bool:
        """See `StoreAccess`."""
        store, pods = require_store(self._store), read_workload(self._api, cluster_id).live_pods.values()
        return any(pod.store != (store.endpoint, store.bucket) for pod in pods)

    def _read_file(self, cluster_id: UUID) -> str | None:
        return key_file_in(self._api.get(SECRET, namespace_of(cluster_id), STORE_KEY)) or None

    def _write_file(self, cluster_id: UUID, content: str) -> None:
        change = {"data": {_ENTRY: base64.b64encode(content.encode()).decode()}}
        self._api.merge(SECRET, namespace_of(cluster_id), STORE_KEY, change)
