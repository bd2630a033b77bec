"""The keys with which an engine encrypts the settings in its backups.

They are derived, so a cluster whose row, folder or namespace is lost gets the same ones again.
"""

from __future__ import annotations

import hmac

from provisioning.backends.engine.stores.store import BackupStore
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster


def derive_encryption_keys(desired: DesiredCluster, store: BackupStore | None) -> str:
    """Return a cluster's keys, separated by commas. The first one encrypts. A copy also gets its original's keys."""
    if store is None or not supports(desired.release.version, Feature.ENCRYPTED_SETTINGS):
        return ""
    source = desired.data.source
    clusters = dict.fromkeys([desired.cluster_id, *([source.cluster_id] if source else [])])
    # The hashed text is a stored format: with another text, no existing backup could be decrypted.
    return ",".join(
        hmac.digest(key.encode(), f"sealing key of {cluster_id}".encode(), "sha256").hex()
        for cluster_id in clusters
        for key in store.master_keys
    )
