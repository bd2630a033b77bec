"""The keys with which an engine seals the settings in its backups.

They are derived, so a cluster whose row, folder or namespace is lost gets the same ones again.
"""

from __future__ import annotations

import hmac

from provisioning.backends.engine.stores.store import BackupStore
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster


def derive_sealing_keys(desired: DesiredCluster, store: BackupStore | None) -> str:
    """Return a cluster's keys, separated by commas. The first one seals. A copy also gets those of its original."""
    if store is None or not supports(desired.release.version, Feature.SEALED_SETTINGS):
        return ""
    source = desired.data.source
    clusters = dict.fromkeys([desired.cluster_id, *([source.cluster_id] if source else [])])
    return ",".join(
        hmac.digest(key.encode(), f"sealing key of {cluster_id}".encode(), "sha256").hex()
        for cluster_id in clusters
        for key in store.master_keys
    )
