"""Run engine clusters as processes on this machine.

This is the default backend in development, and it suits single-machine production. Layout of a region's folder:

    engines/<cluster id>/     one cluster
      tls/                    certificate and key
      card.json               cluster manifest, used if the database row is lost
      ports.json              its ports, and the disk space reserved for each node
      secret.json             authenticates its nodes to each other, if it has several
      data/, log/             node 0: owned by the engine user
      engine.json             node 0: the last launched process
      status.json, stopping.json
      node-<n>/               the same five entries for each further node
    engines/<cluster id>.v1/  the same, if a former engine occupies the folder without the suffix
    guards/<cluster id>.*     fence file (highest fencing token seen) and a lock per node. They outlive the cluster,
                              so that a stale worker cannot recreate it after deletion.
    keys/                     public token keys that the engines read (docs/design/access.md#token-keys)
    register.json             region record, used to detect a stale database
    trash/                    folders being deleted

A former engine is not touched (`record.is_unmanaged`) until its owner stops it. Its ports stay reserved, and so do its
memory and disk while it runs.

Reading order: `settings`, `layout`, `backend`; then `starting` with `environment`, `secret`, `launch`, `process` and
`record`, `capacity`, `ports`, `stopping`; `status`, `observing`, `watch`; `inventory`.

Design: docs/design/regions.md#local-engines
"""

from provisioning.backends.local.backend import LocalBackend
from provisioning.backends.local.layout import create_region
from provisioning.backends.local.settings import LocalSettings

__all__ = ["LocalBackend", "LocalSettings", "create_region"]
