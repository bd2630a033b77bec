"""Settings of the local backend."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from flowplane_shared.proxy import Proxy
from provisioning.backends.engine.start_settings import digest_settings
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.local.layout import RegionFolder


@dataclass(frozen=True, slots=True)
class LocalSettings:
    """One region on this machine.

    Attributes:
        region_home: holds all state of the region's engines; created by `create_region`.
        ca_cert, ca_key: the installation's certificate authority (PEM), which signs the certificates.
        ports: engines listen on ports of this range only; a cluster takes one or more `layout.PortBlock`s.
        releases: the engine releases that are installed, and the program that runs a node of each.
        engine_user: the account engines run as; needs root. None runs them as the invoking user.
        memory_budget_mib: the total that engines may reserve. None uses the machine's available memory.
        sleeper_percent: how much of the sleeping clusters' memory stays free for wakes.
        private_networks: those that webhooks, exports, sources and connectors may reach besides public ones.
            Connectors let tenants read the responses.
        proxy: for their connections.
        disk_share_percent: how much of the unreserved disk one organization's expanded disks may reserve.
        log_server_program: the operator's own nats-server. If empty, each release runs the one that it came with.
        address: the host name at which clients reach the engines.
        store: the backup store, or None if the region has none.
        machine_home: holds the folders of all regions that share this machine's ports, or None if there is only this.
        list_client_ports: returns the ports that clients know, also those of a region whose folder is lost.
    """

    region_home: Path
    ca_cert: Path
    ca_key: Path
    ports: range
    releases: Mapping[str, Path] = field(default_factory=dict)
    engine_user: str | None = None
    memory_budget_mib: int | None = None
    sleeper_percent: int = 5
    private_networks: tuple[str, ...] = ()
    proxy: Proxy = field(default_factory=Proxy)
    disk_share_percent: int = 50
    log_server_program: str = ""
    address: str = "localhost"
    store: BackupStore | None = None
    machine_home: Path | None = None
    list_client_ports: Callable[[], set[int]] = set

    def list_regions(self) -> list[RegionFolder]:
        """Return the regions on this machine, in the same order for each of them."""
        others = (path.parent for path in self.machine_home.glob("*/engines")) if self.machine_home else ()
        return [RegionFolder(path) for path in sorted({self.region_home, *others})]

    @property
    def start_digest(self) -> str:
        """A digest of the settings that reach a node only when it starts."""
        others = {
            "private_networks": self.private_networks,
            "proxy": self.proxy.as_variables() if self.proxy.host else None,
            "log_server_program": self.log_server_program,
        }
        return digest_settings(self.store, others)

    @property
    def capacity_lock(self) -> Path:
        """The lock under which any region on this machine assigns resources."""
        return self.list_regions()[0].capacity_lock
