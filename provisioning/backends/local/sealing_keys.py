"""The file from which a cluster's running nodes read their sealing keys."""

from __future__ import annotations

from provisioning.backends.engine.stores.encryption import derive_encryption_keys
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.local.files import tail, write_atomically
from provisioning.backends.local.layout import ClusterFolder
from provisioning.backends.local.tls import KeyPairFiles
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster


def uses_key_file(desired: DesiredCluster, store: BackupStore | None) -> bool:
    """Return whether the nodes get the file. Those of earlier releases get the keys in their environment."""
    return bool(store and store.master_keys) and supports(desired.release.version, Feature.SEALING_KEY_FILE)


def has_outdated_keys(desired: DesiredCluster, cluster: ClusterFolder, store: BackupStore | None) -> bool:
    """Return whether the file must be written."""
    if not uses_key_file(desired, store):
        return False
    return tail(cluster.sealing_keys) != derive_encryption_keys(desired, store).encode()


def ensure_sealing_keys(desired: DesiredCluster, cluster: ClusterFolder, store: BackupStore | None) -> None:
    """Write the file if it is outdated. Like the key of the certificate, only the engine user can read it."""
    if has_outdated_keys(desired, cluster, store):
        key = KeyPairFiles(cluster.tls).key.stat()
        content = derive_encryption_keys(desired, store).encode()
        write_atomically(cluster.sealing_keys, content, mode=0o400, owner=(key.st_uid, key.st_gid))
