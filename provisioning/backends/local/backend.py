"""The local backend: a region that runs each node of a cluster as a process on this machine."""

from __future__ import annotations

import json
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any
from uuid import UUID

from common.errors import Temporary
from flowplane_shared.sleep import LEFT_REVOCATIONS_FILE
from provisioning.backends.base import FoundCluster, FoundVolume
from provisioning.backends.engine.client import NodeClient
from provisioning.backends.engine.cluster import backup_nodes, choose_backup_node
from provisioning.backends.engine.endpoint import find_client_failure
from provisioning.backends.engine.figures import NodeFigures, read_figures
from provisioning.backends.engine.node import NodeReport, NodeStatus
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.encryption import SEALING_KEYS_DRIFT
from provisioning.backends.engine.stores.store import RECONCILE_TIMEOUT, StoreClient, require_store
from provisioning.backends.engine.tls import CERTIFICATE_DRIFT, load_authority
from provisioning.backends.engine.usage import read_usage
from provisioning.backends.local import capacity, crashed_nodes, fence, stopping
from provisioning.backends.local.client import node_of
from provisioning.backends.local.files import (
    exclusive_lock,
    read_json,
    translate_os_errors,
    write_atomically,
    write_json,
)
from provisioning.backends.local.inventory import describe_resources, take_inventory
from provisioning.backends.local.layout import ClusterFolder, NodeFolder, RegionFolder
from provisioning.backends.local.logs import read_excerpt
from provisioning.backends.local.memory_ledger import prepare_ledger, refresh_ledger
from provisioning.backends.local.observing import observe_cluster
from provisioning.backends.local.record import find_running
from provisioning.backends.local.sealing_keys import ensure_sealing_keys, has_outdated_keys
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.sleep import lacks_room, wake_node
from provisioning.backends.local.starting import EngineStarter, require_supported_layout, write_manifest
from provisioning.backends.local.status import find_report, forget_reports
from provisioning.backends.local.store_access import LocalStoreAccess
from provisioning.backends.local.tls import KeyPairFiles, needs_renewal
from provisioning.backends.local.watch import LocalWatch
from provisioning.domain.cells import FIRST_CELL
from provisioning.domain.former import FormerHook
from provisioning.domain.releases import version_order
from provisioning.domain.spec import (
    BackupRef,
    DesiredCluster,
    DesiredRelease,
    Lifecycle,
    ObservedCluster,
    ObservedUsage,
    ReleaseState,
    TaskState,
)
from provisioning.errors import RegionUnreachable, ReleaseUnavailable


class LocalBackend:
    """A stateless `ClusterBackend`. Any number of processes may use the same region."""

    def __init__(self, settings: LocalSettings) -> None:
        self._settings = settings
        self._region = RegionFolder(settings.region_home)
        self.store_access = LocalStoreAccess(settings)
        self.former = FormerHook.LOCAL_ENGINES(self._region, self._require_region)

    @translate_os_errors()
    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        """See `ClusterBackend`. Reads three small files per node, and queries nodes only if no watch process runs.

        Raises:
            RegionUnreachable: the region's folder is missing or cannot be read.
        """
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        missing = self._explain_missing(desired.release)
        keeps_memory = desired.lifecycle is not Lifecycle.RUNNING and crashed_nodes.sum_kept_mib(cluster) > 0
        return replace(
            self._check_as_client(observe_cluster(desired, cluster, self._settings), desired, cluster),
            exists=cluster.path.exists() or bool(self._region.trash_of(desired.cluster_id)),
            release=ReleaseState.FAILED if missing else ReleaseState.READY,
            release_detail=missing,
            has_reservation=cluster.reservation.exists() or keeps_memory,
            can_sleep=True,
        )

    @translate_os_errors()
    def read_usage(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> ObservedUsage | None:
        """See `ClusterBackend`."""
        folder = self._region.cluster(cluster_id).node(node_id)
        return read_usage(node_of(folder).client, lambda: record.timeline if (record := find_running(folder)) else None)

    def reach_node(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeClient:
        """See `ClusterBackend`."""
        return node_of(self._region.cluster(cluster_id).node(node_id)).client

    @translate_os_errors()
    def read_figures(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeFigures:
        """See `ClusterBackend`."""
        return read_figures(self.reach_node(cluster_id, node_id))

    @translate_os_errors()
    def read_log(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> Sequence[str]:
        """See `ClusterBackend`."""
        self._require_region()
        return read_excerpt(self._region.cluster(cluster_id).node(node_id))

    def installed_releases(self) -> Sequence[str]:
        """See `ClusterBackend`."""
        installed = (version for version, program in self._settings.releases.items() if program.exists())
        return sorted(installed, key=version_order)

    def verify_releases(self, versions: Sequence[str]) -> Sequence[str]:
        """See `ClusterBackend`."""
        return sorted(set(versions) - set(self.installed_releases()), key=version_order)

    def prepare(self, release: DesiredRelease) -> None:
        """See `ClusterBackend`. There is nothing to prepare: setup installs the engine releases.

        Raises:
            ReleaseUnavailable: the release is not installed.
        """
        if missing := self._explain_missing(release):
            raise ReleaseUnavailable(missing)

    @translate_os_errors()
    def check_move(self, desired: DesiredCluster) -> None:
        """See `ClusterBackend`. Raises `ReleaseUnavailable`, `NoCapacity` or `Permanent`."""
        self._require_region()
        self.prepare(desired.release)
        require_supported_layout(desired)
        capacity.check_capacity_for_move(desired, self._region, self._settings)

    @translate_os_errors()
    def reserve(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> str:
        """See `ClusterBackend`. Reserves for the whole cluster at once, and never waits."""
        self._require_region()
        self.prepare(desired.release)
        require_supported_layout(desired)
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            EngineStarter(desired, cluster, self._region, self._settings, fencing_token).reserve(nodes)
        return ""

    @translate_os_errors()
    def expand_disks(self, desired: DesiredCluster, awaited: Iterable[int], *, fencing_token: int) -> str:
        """See `ClusterBackend`. All clusters share the machine's disk, so this only reserves more of it."""
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            with exclusive_lock(self._settings.capacity_lock):
                capacity.expand_disks(desired, cluster, self._region, self._settings)
            write_manifest(desired, cluster)
        return ""

    @translate_os_errors()
    def end_reservation(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`."""
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            cluster.reservation.unlink(missing_ok=True)
            if desired.lifecycle is not Lifecycle.RUNNING:
                crashed_nodes.release_memory(cluster)
        refresh_ledger(self._region, self._settings)

    @translate_os_errors()
    def start(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """See `ClusterBackend`. A running node is not touched, whatever its configuration.

        Raises:
            NoCapacity, PortTaken: nothing was started, and a first start left nothing behind.
            Fenced: a newer reconciliation has taken over.
            Permanent: the problem needs a manual fix.
        """
        self._require_region()
        self.prepare(desired.release)
        require_supported_layout(desired)
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            EngineStarter(desired, cluster, self._region, self._settings, fencing_token).run(nodes)

    @translate_os_errors()
    def stop(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """See `ClusterBackend`. The grace period is `STOP_GRACE_SECONDS` from the first call."""
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            if cluster.path.exists():
                write_manifest(desired, cluster)
            for node_id in nodes:
                stopping.request_stop(cluster.node(node_id))
        refresh_ledger(self._region, self._settings)

    def read_start_digest(self) -> str:
        """See `HasStartSettings`."""
        return self._settings.start_digest

    def read_full_digest(self) -> str:
        """See `HasStartSettings`. A local region has no other objects than its nodes."""
        return self._settings.start_digest

    def can_wake(self) -> bool:
        """See `CanSleep`."""
        return True

    @translate_os_errors()
    def sleep(self, desired: DesiredCluster, *, fencing_token: int) -> bool:
        """See `CanSleep`. The node's process stays, as a small program that waits on its port."""
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            prepare_ledger(self._region, cluster, self._settings)
            return node_of(cluster.node(0)).sleep() is not None

    @translate_os_errors()
    def wake(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `CanSleep`."""
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            record = find_running(cluster.node(0))
            if record is not None and lacks_room(cluster.node(0).data, record.process):
                # An operator may have raised the budget.
                refresh_ledger(self._region, self._settings)
            elif record is not None:
                wake_node(cluster.node(0).data, record.ports.grpc)

    @translate_os_errors()
    def leave_revocations(self, cluster_id: UUID, content: str) -> None:
        """See `KeepsRevocations`."""
        node = self._region.cluster(cluster_id).node(0)
        if node.has_data:
            write_atomically(node.data / LEFT_REVOCATIONS_FILE, content.encode(), mode=0o644)

    @translate_os_errors()
    def repair(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`. In a local region, only the certificate and the sealing keys can drift."""
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            if any(map(find_running, cluster.nodes())):
                starter = EngineStarter(desired, cluster, self._region, self._settings, fencing_token)
                starter.renew_certificate(load_authority(self._settings.ca_cert, self._settings.ca_key))
                ensure_sealing_keys(desired, cluster, self._settings.store)

    @translate_os_errors()
    def retire(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """See `ClusterBackend`. One call stops a node, and a call after its exit deletes its folder."""
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        folders = [cluster.node(node_id) for node_id in nodes]
        if any(folder.node_id < max(desired.size.nodes, desired.size.replication_factor) for folder in folders):
            raise Temporary("A node that the cluster still needs cannot be retired.")
        with fence.acquire(cluster, fencing_token):
            for folder in folders:
                stopping.retire_node(folder)
        refresh_ledger(self._region, self._settings)

    @translate_os_errors()
    def back_up(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`.

        Raises:
            Permanent: the region has no store.
            Temporary: the store or the engine does not respond.
        """
        assert desired.backup is not None
        self._require_region()
        self.store_access.require_usable(desired.release.version)
        StoreClient(require_store(self._settings.store), RECONCILE_TIMEOUT).ensure_bucket()
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            reports = _find_reports(map(cluster.node, backup_nodes(desired.size)))
            node_of(cluster.node(choose_backup_node(desired.size, reports))).back_up(desired.backup)

    @translate_os_errors()
    def restore(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`. Raises like `start`.

        Running nodes fetch the data while they serve. If none runs on other data, the stopped ones are started, and
        fetch it first.
        """
        self._require_region()
        self.store_access.require_usable(desired.release.version)
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            outdated = [
                node_of(folder)
                for folder in cluster.nodes()
                if (record := find_running(folder)) is not None and not record.has_data(desired.data)
            ]
            for node in outdated:
                # A node that does not respond must not hold up the others. It fetches the data when it restarts.
                if node.restore_state(desired.data).state in {TaskState.ABSENT, TaskState.FAILED}:
                    node.restore(desired.data)
        if not outdated:
            self.start(desired, desired.node_ids, fencing_token=fencing_token)

    @translate_os_errors()
    def set_freeze(self, desired: DesiredCluster, node_id: int, number: int, *, fencing_token: int) -> None:
        """See `ClusterBackend`."""
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            node_of(cluster.node(node_id)).set_freeze(desired.placement, number)
            forget_reports(cluster.nodes())

    @translate_os_errors()
    def continue_after_loss(self, desired: DesiredCluster, node_id: int, *, fencing_token: int) -> None:
        """See `ClusterBackend`."""
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            node_of(cluster.node(node_id)).continue_after_loss(desired)
            forget_reports(cluster.nodes())

    @translate_os_errors()
    def discard_previous(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`."""
        self._require_region()
        cluster = self._region.cluster(desired.cluster_id)
        with fence.acquire(cluster, fencing_token):
            for node_id, report in _find_reports(cluster.nodes()).items():
                if report.status is not NodeStatus.NO_RESPONSE:
                    node_of(cluster.node(node_id)).delete_previous()

    @translate_os_errors()
    def delete(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """See `ClusterBackend`. Kills the processes, since their data is deleted anyway.

        Raises:
            RegionUnreachable: a process did not exit, and nothing was deleted.
        """
        self._require_region()
        cluster = self._region.cluster(cluster_id)
        with fence.acquire(cluster, fencing_token):
            self.former.kill_extra_processes(cluster_id)
            for folder in self._region.folders(cluster_id):
                stopping.kill_cluster(folder)
                stopping.remove_cluster(folder, self._region)
        refresh_ledger(self._region, self._settings)
        return True

    def list_resources(self, cluster_id: UUID) -> Sequence[str]:
        """See `ClusterBackend`."""
        self._require_region()
        with translate_os_errors():
            return tuple(describe_resources(self._region, cluster_id))

    def list_volumes(self, cluster_id: UUID | None = None) -> Sequence[FoundVolume]:
        """See `ClusterBackend`. A local cluster has only its folder, which `delete` removes."""
        return ()

    def delete_backup(self, backup: BackupRef) -> bool:
        """See `ClusterBackend`.

        Raises:
            Permanent: the region has no store.
            Temporary: the store does not respond or denies access.
        """
        return StoreClient(require_store(self._settings.store)).remove(backup)

    def archive(self, cluster_id: UUID) -> LogArchive:
        """See `ClusterBackend`."""
        return LogArchive(StoreClient(require_store(self._settings.store), RECONCILE_TIMEOUT), cluster_id)

    def bucket(self) -> Bucket:
        """See `ClusterBackend`."""
        return StoreClient(require_store(self._settings.store))

    @translate_os_errors()
    def publish_keys(self, jwks: Mapping[str, Any]) -> None:
        """See `ClusterBackend`. Writes only when the keys differ."""
        self._require_region()
        content = json.dumps(jwks, sort_keys=True).encode()
        if not self._region.keys.exists() or self._region.keys.read_bytes() != content:
            write_atomically(self._region.keys, content, mode=0o644)

    @translate_os_errors()
    def write_region_record(self, record: Mapping[str, Any]) -> None:
        """See `ClusterBackend`. Flushes the record to disk."""
        self._require_region()
        write_json(self._region.region_record, record, is_durable=True)

    @translate_os_errors()
    def read_region_record(self) -> Mapping[str, Any]:
        """See `ClusterBackend`."""
        self._require_region()
        return read_json(self._region.region_record)

    def read_chain(self, cluster_id: UUID) -> bytes:
        """See `HasCertificates`."""
        return KeyPairFiles(self._region.cluster(cluster_id).tls).read().chain

    @translate_os_errors()
    def read_start_key(self, cluster_id: UUID, node_id: int, uptime: timedelta) -> str:
        """See `HasStartKeys`."""
        record = find_running(self._region.cluster(cluster_id).node(node_id))
        return record.sealing_key_id if record else ""

    def inventory(self) -> Iterator[FoundCluster]:
        """See `ClusterBackend`. Scans the open files of every process."""
        self._require_region()
        with translate_os_errors():
            yield from take_inventory(self._region)

    def changes(self, report_age: Callable[[float], None]) -> Generator[UUID]:
        """See `ClusterBackend`. The generator may be closed. One process per region is enough."""
        self._require_region()
        return LocalWatch(self._region, report_age).run()

    def _check_as_client(
        self, observed: ObservedCluster, desired: DesiredCluster, cluster: ClusterFolder
    ) -> ObservedCluster:
        """Add what the management socket does not show. Any start renews the certificate and the keys too."""
        is_up = observed.running and all(node.responds for node in observed.nodes)
        runs_as_desired = any(
            node.responds and node.has_desired_data and node.release == desired.release.version
            for node in observed.nodes
        )
        if runs_as_desired and has_outdated_keys(desired, cluster, self._settings.store):
            observed = replace(observed, drift=SEALING_KEYS_DRIFT)
        if is_up and needs_renewal(KeyPairFiles(cluster.tls), desired, self._settings):
            observed = replace(observed, drift=CERTIFICATE_DRIFT)
        if not observed.available or observed.endpoint is None or observed.frozen_for or observed.sleep.is_away:
            return observed
        failure = find_client_failure(observed.endpoint.grpc, self._settings.ca_cert)
        return replace(observed, client_failure=failure)

    def _explain_missing(self, release: DesiredRelease) -> str:
        """Return an error message if the release is not installed, otherwise an empty string."""
        program = self._settings.releases.get(release.version)
        if program is not None and program.exists():
            return ""
        return (
            f"The engine release {release.version} is not installed on this machine. "
            "An operator must install it with `flowplane engine install`, and add its folder to "
            "FLOWPLANE_ENGINE_RELEASES."
        )

    def _require_region(self) -> None:
        if not self._region.engines.is_dir():
            raise RegionUnreachable(
                "The region's folder is missing. Mount its disk again, or create the region.",
                internal=str(self._region.engines),
            )


def _find_reports(folders: Iterable[NodeFolder]) -> dict[int, NodeReport]:
    """Return the status of those of these nodes that run on their data."""
    reports = {}
    for folder in folders:
        record = find_running(folder)
        if record is not None and folder.has_data:
            reports[folder.node_id], _ = find_report(folder, record.process)
    return reports
