"""The interface to a region. Every implementation passes the same contract tests."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Protocol, runtime_checkable
from uuid import UUID

from provisioning.backends.engine.client import NodeClient
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.store_access import StoreAccess
from provisioning.domain.cells import FIRST_CELL
from provisioning.domain.former import FormerEngines
from provisioning.domain.spec import BackupRef, DesiredCluster, DesiredRelease, ObservedCluster, ObservedUsage


@dataclass(frozen=True, slots=True)
class FoundCluster:
    """A cluster's resources found in a region, whether or not the database knows the cluster.

    Attributes:
        manifest: the cluster manifest stored next to the engine, or {} if there is none.
        parts: descriptions of the resources: processes, folders with their sizes, ports.
        since: when the oldest resource was created, or None if unknown.
        fencing_token: the highest fencing token seen for the cluster.
    """

    cluster_id: UUID
    manifest: Mapping[str, Any] = field(default_factory=dict)
    parts: tuple[str, ...] = ()
    since: datetime | None = None
    fencing_token: int = 0


@dataclass(frozen=True, slots=True)
class FoundVolume:
    """A volume in a region.

    Attributes:
        cluster_id: the cluster that has or had its claim; None if that is not one of Flowplane's.
        is_retained: it keeps its data when its claim is deleted. None if Flowplane may not read that.
        is_released: its claim is gone.
    """

    name: str
    cluster_id: UUID | None
    is_retained: bool | None
    is_released: bool = False


class DnsRecords(Protocol):
    """Points the host names of moved clusters to their regions. Methods raise like those of `ClusterBackend`."""

    def check(self) -> None:
        """Raise unless records can be written."""

    def point(self, cluster_id: UUID, host_name: str, target: str) -> None:
        """Make a host name an alias of another. An empty `target` deletes the record."""


class RegionProbes(Protocol):
    """The checks of a region that has chart values and namespaces. Methods raise like those of `ClusterBackend`."""

    def check_values(self) -> list[str]:
        """Return warnings about the region's values. Raises `Permanent` if no engine can start with them."""

    def find_exposure(self, desired: DesiredCluster, neighbor_id: UUID, *, fencing_token: int) -> str:
        """Return how a running cluster is exposed to other namespaces, or "". Raises `Temporary` until that is known.

        This creates resources under the cluster id `neighbor_id`, which the caller must delete.
        """

    def discard_volumes(self, test_id: UUID) -> None:
        """Let the region delete the volumes that it has created for a self-test, although it would retain them."""


@runtime_checkable
class HasProbes(Protocol):
    """A backend that offers `RegionProbes`."""

    @property
    def probes(self) -> RegionProbes:
        """The region's own checks."""


class ClusterBackend(Protocol):
    """Runs the engines of one region.

    Every method is idempotent and returns quickly. It only starts a change, and the next `observe` reports the
    progress. A call with a `fencing_token` older than one already seen for that cluster raises `Fenced` and does
    nothing.

    Node ids count through the whole cluster. A method without the desired state also needs the node's `cell`.

    Methods raise `Temporary` (retry later) or `Permanent` (a person must act). Both carry a message for customers.
    """

    @property
    def former(self) -> FormerEngines:
        """The region's former engines."""

    @property
    def store_access(self) -> StoreAccess:
        """The engines' keys for the region's store."""

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        """Return a cluster's observed state with its age. Fresh data from the watch process may be used.

        An unreachable region raises `Temporary`; the cluster is never reported as absent. Nothing is deleted or
        recreated based on cached state.
        """

    def read_usage(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> ObservedUsage | None:
        """Ask a node for its cell's started instances. Return None if it is not running or not ready."""

    def reach_node(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeClient:
        """Return a client for a node's management interface, whether it runs or not. Makes no request."""

    def read_figures(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeFigures:
        """Ask a node for its use of memory, CPU and disk. One that does not run has the status `NO_RESPONSE`."""

    def read_log(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> Sequence[str]:
        """Return the end of a node's log as `log_excerpt` reduces it, also after an exit. Empty if there is none."""

    def installed_releases(self) -> Sequence[str] | None:
        """Return the releases that this process can start, or None if they are fetched on demand. Makes no request."""

    def verify_releases(self, versions: Sequence[str]) -> Sequence[str]:
        """Start to fetch these releases, and return those that the region has not proven to have. Never waits."""

    def prepare(self, release: DesiredRelease) -> None:
        """Start to fetch, verify and unpack a release in this region. `observe` reports the progress."""

    def check_move(self, desired: DesiredCluster) -> None:
        """Raise any error that `start` is known to raise after the former engine has stopped. Changes nothing."""

    def reserve(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> str:
        """Hold what the replacements of these running nodes need, before they are stopped.

        Return "" once it is held, and until then what it waits for. Raises what `start` would raise after the stop.
        """

    def expand_disks(self, desired: DesiredCluster, awaited: Iterable[int], *, fencing_token: int) -> str:
        """Give all nodes the desired disk, without restarting any.

        Return "" once the `awaited` nodes can use it, and until then what they wait for. Raises `NoCapacity` or
        `ResizeFailed` if the region cannot give it.
        """

    def end_reservation(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """Give back what `reserve` still holds."""

    def start(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """Write the configuration of these nodes and start those that are not running.

        A node on another timeline than the desired one switches to the restored data. A node whose data was last
        written by another release keeps a copy for rollback. Until `discard_previous`, a start with the previous
        release or timeline uses the previous data.

        Raises `NoCapacity` before starting anything. A fault of one replica does not keep the others from starting.
        """

    def stop(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """Stop these nodes gracefully and keep their data. A repeated call after the grace period kills them."""

    def repair(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """Undo the drift that `observe` reports, without restarting a node. A stopped or absent cluster stays so.

        Raises `Temporary` if the cluster has needed too many repairs recently.
        """

    def retire(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """Stop nodes beyond the desired ones gracefully, and delete their resources. Called until they are gone."""

    def back_up(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """Start the desired backup on a node that serves, unless that node has already started it."""

    def restore(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """Start fetching the desired backup for every desired node, without touching the live data.

        A failed fetch is retried.
        """

    def set_freeze(self, desired: DesiredCluster, node_id: int, number: int, *, fencing_token: int) -> None:
        """Ask a node to freeze its cluster for this move if that is desired, or else to lift that freeze."""

    def continue_after_loss(self, desired: DesiredCluster, node_id: int, *, fencing_token: int) -> None:
        """Tell a surviving node to continue without the data that most nodes have lost. The node then exits."""

    def discard_previous(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """Delete the rollback data of the nodes that respond."""

    def delete(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """Start deleting a cluster with its data, but not its backups. Return True if nothing is left."""

    def list_resources(self, cluster_id: UUID) -> Sequence[str]:
        """Return the kinds and names of all resources that `delete` removes, worded for the customer."""

    def list_volumes(self, cluster_id: UUID | None = None) -> Sequence[FoundVolume]:
        """Return the volumes that a cluster has claimed, or all of the region. `delete` leaves the retained ones."""

    def delete_backup(self, backup: BackupRef) -> bool:
        """Delete a batch of a backup's objects from the store, without the engine. Return True if none is left."""

    def archive(self, cluster_id: UUID) -> LogArchive:
        """Return a cluster's archive in the store, with timeouts that suit a web request.

        It needs neither the engine nor the region's API. Raises `Permanent` if the region has no store.
        """

    def bucket(self) -> Bucket:
        """Return the store's bucket, for one cleanup. Raises `NoBackupStore` if the region has none."""

    def publish_keys(self, jwks: Mapping[str, Any]) -> None:
        """Replace the region's copy of the public token keys. Engines read this copy, never the control plane."""

    def write_region_record(self, record: Mapping[str, Any]) -> None:
        """Replace the region record, which is used to detect that the database was restored from an older copy."""

    def read_region_record(self) -> Mapping[str, Any]:
        """Return the region record, or {} if none has been written."""

    def inventory(self) -> Iterator[FoundCluster]:
        """Yield every cluster that has resources in the region, apart from its store. May be slow."""

    def changes(self, report_age: Callable[[float], None]) -> Iterator[UUID]:
        """Yield the id of every existing cluster, then of each cluster that changes. Never returns.

        The ids are hints: they may repeat, and changes may be missed. `report_age` is called every few seconds with the
        seconds since the whole region last responded. It gets infinity when hints are unreliable, because the region
        was never reached or has become unreachable.
        """


@runtime_checkable
class CanSleep(Protocol):
    """A backend whose region wakes a cluster by itself, for a client or at a time. It raises like `ClusterBackend`.

    `stop` and `delete` must work on a sleeping cluster, which never wakes afterwards.
    """

    def can_wake(self) -> bool:
        """Return whether the region is set up to wake clusters. It sends no request."""

    def sleep(self, desired: DesiredCluster, *, fencing_token: int) -> bool:
        """Put a single node to sleep. Return False if it refuses, because it is needed."""

    def wake(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """Start waking it as it was, whatever the desired state says now."""


@runtime_checkable
class HasStartSettings(Protocol):
    """A backend with settings that reach a node only when it starts."""

    def read_start_digest(self) -> str:
        """Return a digest of those settings, as this process has them. It sends no request."""

    def read_full_digest(self) -> str:
        """Return a digest that also covers the settings which need no restart. It sends no request."""


@runtime_checkable
class KeepsEarlierSettings(Protocol):
    """A backend that starts a cluster with its own earlier settings until the present ones have been tried."""

    def store_settings(self) -> None:
        """Store the present settings in the region, for the time after the next change."""


@runtime_checkable
class HasZones(Protocol):
    """A backend whose volumes may be out of reach of the machines that its settings select."""

    def find_lacking_zones(self) -> Mapping[UUID, str]:
        """Return the clusters with a volume where the present settings get no machine, each with that place's name.

        Raises:
            Temporary: the region has not decided yet. The next call goes on.
        """


@runtime_checkable
class KeepsRevocations(Protocol):
    """A backend whose region keeps revocations for a single node that does not run."""

    def leave_revocations(self, cluster_id: UUID, content: str) -> None:
        """Store what the node reads before it takes clients. It needs no fence, since it undoes no revocation."""


@runtime_checkable
class HasCertificates(Protocol):
    """A backend that issues its engines' certificates."""

    def read_chain(self, cluster_id: UUID) -> bytes:
        """Return a cluster's certificate and that of its authority as PEM, or b"" if it has none."""


@runtime_checkable
class HasStartKeys(Protocol):
    """A backend that knows the sealing keys of the releases that read them only at their start."""

    def read_start_key(self, cluster_id: UUID, node_id: int, uptime: timedelta) -> str:
        """Return the id of the first key that a running node was started with, or "" if that is not certain."""


@runtime_checkable
class HasWarnings(Protocol):
    """A backend whose `changes` miss a shortage, because it is too costly to ask every node."""

    def list_warned(self) -> set[UUID]:
        """Return the clusters in which a node may be short of memory or disk. The ids are hints."""
