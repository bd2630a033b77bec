"""Engine clusters as processes of this machine.

The default backend in development, and good for one machine in production. What lies where below the region's home:

    engines/<cluster id>/     all of one cluster
      data/, log/             the engine user's
      tls/                    certificate and key
      card.json               who this is, for the day on which its row is lost
      engine.json             what was launched last
      ports.json, status.json, stopping.json
    engines/<cluster id>.v1/  the same, for a cluster whose former engine has the first name
    guards/<cluster id>.*     the fence (highest epoch seen) and the engine's lock. Both outlive the cluster, or a
                              worker that overslept its deletion could bring it back.
    keys/                     public token keys that the engines read (docs/adr/0003)
    register.json             what the region remembers of the account database
    trash/                    folders on their way out

A former engine is left as it is (`record.is_left_alone`) until its owner stops it; its ports stay reserved, and so do
its memory and disk while it runs.

Reading order: `settings`, `layout`, `backend`; then `starting` with `launch`, `process` and `record` (docs/adr/0004),
`admission`, `ending`; `status`, `observing`, `watch`; `inventory`; `former`.
"""

from provisioning.backends.local.backend import LocalBackend
from provisioning.backends.local.layout import create_region
from provisioning.backends.local.settings import LocalSettings

__all__ = ["LocalBackend", "LocalSettings", "create_region"]
