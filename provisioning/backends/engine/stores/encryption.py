"""The keys with which an engine encrypts the settings in its backups.

They are derived, so a cluster whose row, folder or namespace is lost gets the same ones again.
"""

from __future__ import annotations

import hmac
from uuid import UUID

from provisioning.backends.engine.stores.store import BackupStore
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster

KEY_ID_BYTES = 8
# Only a running node encrypts its data with a new key, so this is the one drift for which a sleeper is woken.
SEALING_KEYS_DRIFT = "the sealing keys have changed"


def derive_encryption_keys(desired: DesiredCluster, store: BackupStore | None) -> str:
    """Return a cluster's keys, separated by commas. The first one encrypts. A copy also gets its original's keys."""
    if store is None or not supports(desired.release.version, Feature.ENCRYPTED_SETTINGS):
        return ""
    source = desired.data.source
    clusters = dict.fromkeys([desired.cluster_id, *([source.cluster_id] if source else [])])
    return ",".join(_derive_key(key, cluster_id) for cluster_id in clusters for key in store.master_keys)


def derive_key_id(master_key: str, cluster_id: UUID) -> str:
    """Return the id by which a cluster's engine names the key that it gets from this master key."""
    return first_key_id(_derive_key(master_key, cluster_id))


def first_key_id(keys: str) -> str:
    """Return the id of the key that an engine with this list encrypts with, or "" if the list is empty."""
    return keys and hmac.digest(keys.partition(",")[0].encode(), b"key id", "sha256")[:KEY_ID_BYTES].hex()


def _derive_key(master_key: str, cluster_id: UUID) -> str:
    # The hashed text is a stored format: with another text, no existing backup could be decrypted.
    return hmac.digest(master_key.encode(), f"sealing key of {cluster_id}".encode(), "sha256").hex()
