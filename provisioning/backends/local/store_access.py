"""The file with an engine's key for the store, on this machine."""

from __future__ import annotations

from uuid import UUID

from provisioning.backends.engine.stores.store import require_store
from provisioning.backends.engine.stores.store_access import StoreAccess
from provisioning.backends.local.files import tail, translate_os_errors, write_atomically
from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.record import find_running
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.tls import KeyPairFiles


class LocalStoreAccess(StoreAccess):
    """See `StoreAccess`."""

    def __init__(self, settings: LocalSettings) -> None:
        super().__init__(settings.store)
        self._region = RegionFolder(settings.region_home)

    @translate_os_errors()
    def uses_other_store(self, cluster_id: UUID) -> bool:
        """See `StoreAccess`."""
        records = filter(None, map(find_running, self._region.cluster(cluster_id).nodes()))
        return any(record.store != require_store(self._store).location for record in records)

    @translate_os_errors()
    def _read_file(self, cluster_id: UUID) -> str | None:
        cluster = self._region.cluster(cluster_id)
        return read_key_file(cluster) if cluster.tls.exists() else None

    @translate_os_errors()
    def _write_file(self, cluster_id: UUID, content: str) -> None:
        write_key_file(self._region.cluster(cluster_id), content)


def read_key_file(cluster: ClusterFolder) -> str:
    """Return the file, or "" if there is none."""
    return tail(cluster.store_key).decode(errors="replace")


def write_key_file(cluster: ClusterFolder, content: str) -> None:
    """Replace the file. Like the key of the certificate, only the engine user can read it."""
    key = KeyPairFiles(cluster.tls).key.stat()
    write_atomically(cluster.store_key, content.encode(), mode=0o400, owner=(key.st_uid, key.st_gid))
