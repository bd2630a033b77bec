"""File paths and port blocks of the local backend."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from provisioning.backends.engine.names import parse_id

# A node needs one port, but former engines hold blocks of this size in the same range.
PORTS_PER_ENGINE = 5
# Appended to a cluster's folder name if its former engine occupies the folder without the suffix.
SUCCESSOR_SUFFIX = ".v1"


@dataclass(frozen=True, slots=True)
class PortBlock:
    """A cluster's consecutive ports. Clients use the first; the others are reserved."""

    first: int

    @property
    def grpc(self) -> int:
        return self.first

    @property
    def all(self) -> range:
        return range(self.first, self.first + PORTS_PER_ENGINE)


@dataclass(frozen=True, slots=True)
class ClusterFolder:
    """The files of one cluster. `data` and `log` belong to the engine user."""

    cluster_id: uuid.UUID
    path: Path
    locks: Path

    @property
    def data(self) -> Path:
        return self.path / "data"

    @property
    def data_marker(self) -> Path:
        """Written before the first launch, to distinguish the data folder from an empty one such as a mount point."""
        return self.data / "cluster.json"

    @property
    def management_socket(self) -> Path:
        return self.data / "management.sock"

    @property
    def keeps_previous(self) -> bool:
        """Whether the node keeps rollback data from a restore or an upgrade, or an unused fetched backup."""
        return (self.data / "previous").exists() or (self.data / "fetched").exists()

    @property
    def status(self) -> Path:
        """The node's last status, saved by the watch process."""
        return self.path / "status.json"

    @property
    def log(self) -> Path:
        return self.path / "log"

    @property
    def console(self) -> Path:
        return self.log / "console.log"

    @property
    def tls(self) -> Path:
        return self.path / "tls"

    @property
    def manifest(self) -> Path:
        """The cluster manifest, used if the database row is lost."""
        return self.path / "card.json"

    @property
    def record(self) -> Path:
        """The process that was launched last."""
        return self.path / "engine.json"

    @property
    def ports(self) -> Path:
        return self.path / "ports.json"

    @property
    def stopping(self) -> Path:
        return self.path / "stopping.json"

    @property
    def lock(self) -> Path:
        """Held by the running engine. Like the fence file, it outlives the cluster."""
        return self.locks / f"{self.path.name}.lock"

    @property
    def fence(self) -> Path:
        return self.locks / f"{self.cluster_id}.fence"


@dataclass(frozen=True, slots=True)
class RegionFolder:
    """The files of one region."""

    path: Path

    @property
    def engines(self) -> Path:
        return self.path / "engines"

    @property
    def locks(self) -> Path:
        return self.path / "guards"

    @property
    def trash(self) -> Path:
        return self.path / "trash"

    @property
    def region_record(self) -> Path:
        """The region record, used to detect a stale database."""
        return self.path / "register.json"

    @property
    def issuer(self) -> Path:
        """The path that former engines use as the token issuer's base address."""
        return self.path / "keys"

    @property
    def keys(self) -> Path:
        """The public token keys. Former engines require this exact path, so current engines use it too."""
        return self.issuer / "protocol" / "openid-connect" / "certs"

    @property
    def capacity_lock(self) -> Path:
        return self.locks / "admission.lock"

    def cluster(self, cluster_id: uuid.UUID) -> ClusterFolder:
        """Return the folder in use.

        The successor's lock outlives its folder, so a cluster never falls back to its former engine's folder.
        """
        successor = self.successor(cluster_id)
        return successor if successor.path.exists() or successor.lock.exists() else self.original(cluster_id)

    def original(self, cluster_id: uuid.UUID) -> ClusterFolder:
        """Return the folder that a cluster was created in."""
        return ClusterFolder(cluster_id, self.engines / str(cluster_id), self.locks)

    def successor(self, cluster_id: uuid.UUID) -> ClusterFolder:
        """Return the folder that a cluster uses after its former engine has stopped."""
        return ClusterFolder(cluster_id, self.engines / f"{cluster_id}{SUCCESSOR_SUFFIX}", self.locks)

    def folders(self, cluster_id: uuid.UUID) -> list[ClusterFolder]:
        """Return both folders that a cluster may have, whether or not they exist."""
        return [self.original(cluster_id), self.successor(cluster_id)]

    def clusters(self) -> Iterator[ClusterFolder]:
        """Return every cluster that has a folder, managed or not."""
        ids = {parse_id(path.name.removesuffix(SUCCESSOR_SUFFIX)) for path in self.engines.iterdir()}
        return map(self.cluster, sorted(cluster_id for cluster_id in ids if cluster_id is not None))

    def state_files(self, name: str) -> Iterator[Path]:
        """Yield every state file with this name. Former engines have one per process, in subfolders."""
        for pattern in (f"*/{name}", f"*/*/{name}"):
            yield from sorted(self.engines.glob(pattern))

    def trash_of(self, cluster_id: uuid.UUID) -> list[Path]:
        """Return the cluster's folders that are being deleted."""
        return list(self.trash.glob(f"{cluster_id}.*"))


def create_region(region_home: Path) -> None:
    """Create a region's folders. Idempotent.

    The backend never does this itself. It would mistake an unmounted disk for a region without clusters, and start
    empty engines.
    """
    region = RegionFolder(region_home)
    # Engines run as another user and must pass through to their own folder, whose mode keeps others out.
    region_home.mkdir(mode=0o755, parents=True, exist_ok=True)
    modes = {region.engines: 0o711, region.issuer: 0o755, region.locks: 0o700, region.trash: 0o700}
    for folder, mode in modes.items():
        folder.mkdir(exist_ok=True)
        folder.chmod(mode)
    region.keys.parent.mkdir(parents=True, exist_ok=True)
    for folder in (region.keys.parent, region.keys.parent.parent):
        folder.chmod(0o755)
