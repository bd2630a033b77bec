"""Engine clusters as processes of this machine.

The default backend in development, and good for one machine in production. What lies where below the region's home:

    engines/<cluster id>/     all of one cluster
      data/, log/             the engine user's
      tls/                    certificate and key
      card.json               who this is, for the day on which its row is lost
      engine.json             what was launched last
      ports.json, status.json, stopping.json
    guards/<cluster id>.*     the fence (highest epoch seen) and the engine's lock. Both outlive the cluster, or a
                              worker that overslept its deletion could bring it back.
    keys/                     public token keys that the engines read (docs/adr/0003)
    register.json             what the region remembers of the account database
    trash/                    folders on their way out

What is there of a release that Flowplane does not manage is left as it is (`record.is_left_alone`); its ports, memory
and disk count all the same.

Reading order: `settings`, `layout`, `backend`; then `starting` with `launch`, `process` and `record` (docs/adr/0004),
`admission`, `ending`; `status`, `observing`, `watch`; `inventory`.
"""

from provisioning.backends.local.backend import LocalBackend
from provisioning.backends.local.layout import create_region
from provisioning.backends.local.settings import LocalSettings

__all__ = ["LocalBackend", "LocalSettings", "create_region"]
