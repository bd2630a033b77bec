"""Run engine clusters as processes on this machine.

This is the default backend in development, and it suits single-machine production. Layout of a region's folder:

    engines/<cluster id>/     one cluster
      data/, log/             owned by the engine user
      tls/                    certificate and key
      card.json               cluster manifest, used if the database row is lost
      engine.json             the last launched process
      ports.json, status.json, stopping.json
    engines/<cluster id>.v1/  the same, if a former engine occupies the folder without the suffix
    guards/<cluster id>.*     fence file (highest fencing token seen) and engine lock. Both outlive the cluster, so
                              that a stale worker cannot recreate it after deletion.
    keys/                     public token keys that the engines read (docs/adr/0003)
    register.json             region record, used to detect a stale database
    trash/                    folders being deleted

A former engine is not touched (`record.is_unmanaged`) until its owner stops it. Its ports stay reserved, and so do its
memory and disk while it runs.

Reading order: `settings`, `layout`, `backend`; then `starting` with `launch`, `process` and `record` (docs/adr/0004),
`capacity`, `stopping`; `status`, `observing`, `watch`; `inventory`; `former`.
"""

from provisioning.backends.local.backend import LocalBackend
from provisioning.backends.local.layout import create_region
from provisioning.backends.local.settings import LocalSettings

__all__ = ["LocalBackend", "LocalSettings", "create_region"]
