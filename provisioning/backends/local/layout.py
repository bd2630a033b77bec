"""File paths and port blocks of the local backend."""

from __future__ import annotations

import re
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from provisioning.backends.engine.names import parse_id

# A single node needs one port, but former engines hold blocks of this size in the same range.
PORTS_PER_BLOCK = 5
# Appended to a cluster's folder name if its former engine occupies the folder without the suffix.
SUCCESSOR_SUFFIX = ".v1"
# Names the folder and the lock of each node but the first. Former engines use other names for theirs.
NODE_PREFIX = "node-"
RESERVATION = "reservation.json"


@dataclass(frozen=True, slots=True)
class PortBlock:
    """Consecutive ports that belong to one cluster. Clients use the first port of its first block."""

    first: int

    @property
    def grpc(self) -> int:
        return self.first

    @property
    def all(self) -> range:
        return range(self.first, self.first + PORTS_PER_BLOCK)


@dataclass(frozen=True, slots=True)
class NodeFolder:
    """The files of one node. `data` and `log` belong to the engine user.

    The running node holds `lock`. Like the fence file, it outlives the cluster.
    """

    node_id: int
    path: Path
    lock: Path

    @property
    def data(self) -> Path:
        return self.path / "data"

    @property
    def data_marker(self) -> Path:
        """Written before the first launch, to distinguish the data folder from an empty one such as a mount point."""
        return self.data / "cluster.json"

    @property
    def has_data(self) -> bool:
        return self.data_marker.exists()

    @property
    def has_log_files(self) -> bool:
        """Whether the node's log server has stored records. A node without them has only older snapshots."""
        return any(self.data.glob("log/jetstream/*/streams/*/msgs/*.blk"))

    @property
    def complete_until(self) -> Path:
        """A recent time at which the node had every record, in milliseconds. Releases before 1.8.0 lack this file."""
        return self.data / "complete-until"

    @property
    def retired_data(self) -> Path:
        """The data of a retired node, while it is being deleted."""
        return self.path / "retired"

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
    def record(self) -> Path:
        """The process that was launched last."""
        return self.path / "engine.json"

    @property
    def stopping(self) -> Path:
        return self.path / "stopping.json"

    @property
    def released(self) -> Path:
        """Names a crashed process for whose restart no memory is kept any more."""
        return self.path / "released.json"


@dataclass(frozen=True, slots=True)
class ClusterFolder:
    """The files of one cluster."""

    cluster_id: uuid.UUID
    path: Path
    locks: Path

    @property
    def tls(self) -> Path:
        return self.path / "tls"

    @property
    def authorities(self) -> Path:
        """The certificate authorities that the nodes trust, if the operator has added any."""
        return self.tls / "authorities.pem"

    @property
    def manifest(self) -> Path:
        """The cluster manifest, used if the database row is lost."""
        return self.path / "card.json"

    @property
    def ports(self) -> Path:
        return self.path / "ports.json"

    @property
    def reservation(self) -> Path:
        """The memory and disk that stay this cluster's while its nodes restart."""
        return self.path / RESERVATION

    @property
    def secret(self) -> Path:
        return self.path / "secret.json"

    @property
    def store_key(self) -> Path:
        return self.path / "store-credentials"

    @property
    def sealing_keys(self) -> Path:
        return self.path / "sealing-keys"

    @property
    def fence(self) -> Path:
        return self.locks / f"{self.cluster_id}.fence"

    @property
    def was_launched(self) -> bool:
        """Whether the cluster has ever run. The first node is launched first, and its lock outlives the folder."""
        return self.node(0).lock.exists()

    def cell_marker(self, cell: int) -> Path:
        """Return the file that is written before the first launch of an added cell, outside its nodes' folders."""
        return self.path / f"cell-{cell}.json"

    def node(self, node_id: int) -> NodeFolder:
        """Return a node's files. The first node's are in the cluster's folder itself, whatever the cluster's size."""
        if node_id == 0:
            return NodeFolder(0, self.path, self.locks / f"{self.path.name}.lock")
        name = f"{NODE_PREFIX}{node_id}"
        return NodeFolder(node_id, self.path / name, self.locks / f"{self.path.name}.{name}.lock")

    def nodes(self) -> list[NodeFolder]:
        """Return the first node, and every other one that has a folder."""
        return [self.node(node_id) for node_id in (0, *_node_ids(self.path, "", ""))]

    def known_nodes(self) -> list[NodeFolder]:
        """Return `nodes`, and those that have only a lock left. Reads the names of all locks in the region."""
        locked = map(self.node, _node_ids(self.locks, f"{self.path.name}.", ".lock"))
        return sorted({*self.nodes(), *locked}, key=lambda node: node.node_id)

    def has_data(self, log_nodes: range) -> bool:
        """Return whether a majority of a cell's nodes with a log server have their data.

        A majority stores each acknowledged record, so any other node can then be refilled from them.
        """
        return sum(self.node(node_id).has_data for node_id in log_nodes) > len(log_nodes) // 2


def _node_ids(folder: Path, prefix: str, suffix: str) -> list[int]:
    """Return the ids in the names of a folder's entries, in order. A missing folder has none."""
    try:
        names = [path.name for path in folder.iterdir()]
    except FileNotFoundError, NotADirectoryError:
        return []
    parts = (name.removeprefix(prefix).removesuffix(suffix) for name in names if name.startswith(prefix))
    return sorted(int(match[1]) for part in parts if (match := re.fullmatch(rf"{NODE_PREFIX}([1-9][0-9]*)", part)))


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

    @property
    def memory_ledger(self) -> Path:
        return self.path / "memory-ledger"

    @property
    def memory_ledger_lock(self) -> Path:
        return self.path / "memory-ledger.lock"

    def cluster(self, cluster_id: uuid.UUID) -> ClusterFolder:
        """Return the folder in use.

        The successor's lock outlives its folder, so a cluster never falls back to its former engine's folder.
        """
        successor = self.successor(cluster_id)
        return successor if successor.path.exists() or successor.was_launched else self.original(cluster_id)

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
        """Yield every state file with this name. Those of further nodes are in subfolders."""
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
