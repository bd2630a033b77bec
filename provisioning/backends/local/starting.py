"""Prepare a cluster's files and start its nodes with the launcher."""

from __future__ import annotations

import json
import math
import os
import pwd
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from common.errors import Permanent, Temporary
from provisioning.backends.engine.node import restore_from
from provisioning.backends.engine.stores.encryption import derive_encryption_keys, first_key_id
from provisioning.backends.engine.tls import Authority, load_authority
from provisioning.backends.local import capacity
from provisioning.backends.local.environment import build_environment
from provisioning.backends.local.files import DISK_ERRORS, exclusive_lock, read_json, remove, write_json
from provisioning.backends.local.layout import ClusterFolder, NodeFolder, RegionFolder
from provisioning.backends.local.lost_folders import find_lost_folders, list_used_cells
from provisioning.backends.local.memory_ledger import assigning_memory
from provisioning.backends.local.observing import DATA_MISSING
from provisioning.backends.local.ports import ClusterPorts, read_ports
from provisioning.backends.local.record import EngineRecord, find_running, has_cell_data
from provisioning.backends.local.sealing_keys import ensure_sealing_keys
from provisioning.backends.local.secret import ensure_secret, read_secret
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.sleep import wake_listener
from provisioning.backends.local.stopping import kill_node
from provisioning.backends.local.store_access import LocalStoreAccess, read_key_file, write_key_file
from provisioning.backends.local.tls import KeyPairFiles, copy_authorities, ensure_certificate, names_in_certificate
from provisioning.domain import layouts
from provisioning.domain.cells import cell_of, log_nodes_of
from provisioning.domain.operator_notes import with_note
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DEFAULT_CPU_MILLIS, DesiredCluster
from provisioning.errors import Fenced, PortTaken, RegionUnreachable

LAUNCHER = Path(__file__).with_name("launch.py")
# An exiting process releases its locks a few milliseconds later.
LOCK_RELEASE_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class EngineStarter:
    """Starts nodes of a cluster once. The caller must hold the cluster's fence."""

    desired: DesiredCluster
    cluster: ClusterFolder
    region: RegionFolder
    settings: LocalSettings
    fencing_token: int

    def run(self, node_ids: Iterable[int]) -> None:
        """Start those of these nodes that are not running. Every check is made for all before the first launch.

        Raises:
            NoCapacity, PortTaken: the nodes do not fit. A first start leaves nothing behind.
            Permanent: the problem needs a manual fix.
            RegionUnreachable: the data is missing, or an unrecorded node is running.
        """
        requested = [self.cluster.node(node_id) for node_id in sorted(set(node_ids))]
        given_up = [node for node in requested if self._is_loss_accepted(node)]
        _kill_lost_nodes(given_up)
        nodes = [node for node in requested if find_running(node) is None]
        if not nodes:
            return
        _require_account(self.settings.engine_user)
        lost_cells = self._find_lost_cells([node for node in nodes if node not in given_up])
        # A cell that waits for its data must not keep the other cells down.
        if intact := [node for node in nodes if self._cell_of(node) not in lost_cells]:
            self._start_those_that_can(intact)
        if lost_cells:
            raise self._lost_data_error(lost_cells)

    def _start_those_that_can(self, nodes: Sequence[NodeFolder]) -> None:
        """Start the nodes together, or else one by one: a replica with a broken disk must not keep the others down."""
        try:
            self._start(nodes)
        except (OSError, Permanent, PortTaken, RegionUnreachable) as error:
            if isinstance(error, PortTaken) and self.desired.placement.number:
                # The engine that a recovery has replaced may sleep on the port. It exits as soon as it wakes.
                wake_listener(error.details["port"])
            if self.desired.size.replication_factor == 1 or not self.desired.requires_data:
                raise
            for node in nodes:
                with suppress(OSError, Permanent, PortTaken, RegionUnreachable):
                    if len(nodes) > 1 and find_running(node) is None:
                        self._start([node])
            if isinstance(error, Permanent) and any(map(find_running, self.cluster.nodes())):
                # A permanent error would stall the cluster, although the other nodes can do without this one.
                raise Temporary(error.message, internal=error.internal) from error
            raise

    def _start(self, nodes: Sequence[NodeFolder]) -> None:
        self._refuse_to_split()
        _kill_lost_nodes([node for node in nodes if self._has_data(self._cell_of(node))])
        # The store may be slow, so it is asked before the region's lock is taken.
        access, store_key = LocalStoreAccess(self.settings), ""
        if access.has_key_file(self.desired.release.version):
            store_key = access.prepare_start(self.desired.cluster_id, read_key_file(self.cluster))
        # The nodes must be running before the next capacity check, or two engines could get the same resources.
        with assigning_memory(self.region, self.settings):
            with ExitStack() as locks:
                for node in nodes:
                    locks.enter_context(_holding_lock(node))
                ports = capacity.check_capacity(self.desired, self.cluster, nodes, self.region, self.settings)
                self._prepare_files(nodes, ports)
                if store_key:
                    write_key_file(self.cluster, store_key)
            for node in nodes:
                self._launch(node, ports)

    def reserve(self, node_ids: Iterable[int]) -> None:
        """Make the checks of `run` that are possible while the nodes still run, and hold their capacity."""
        _require_account(self.settings.engine_user)
        nodes = [self.cluster.node(node_id) for node_id in node_ids]
        if lost_cells := self._find_lost_cells(nodes):
            raise self._lost_data_error(lost_cells)
        others = ((node, find_running(node)) for node in self.cluster.nodes() if node not in nodes)
        if any(record and record.stopping_seconds(node) is None for node, record in others):
            self._require_shared_files()
        load_authority(self.settings.ca_cert, self.settings.ca_key)
        with assigning_memory(self.region, self.settings):
            capacity.reserve(self.desired, self.cluster, self.region, self.settings)

    def renew_certificate(self, authority: Authority) -> None:
        """Issue the cluster's certificate, unless it has one that lasts."""
        owner = _account_of(self.settings.engine_user)
        _make_folder(self.cluster.tls, 0o750, (os.geteuid(), owner[1]))
        names = names_in_certificate(self.desired, self.settings)
        ensure_certificate(KeyPairFiles(self.cluster.tls), authority, names, owner=owner)

    def _cell_of(self, node: NodeFolder) -> int:
        return cell_of(self.desired.size, node.node_id)

    def _has_data(self, cell: int) -> bool:
        return has_cell_data(self.cluster, log_nodes_of(self.desired.size, cell))

    def _is_loss_accepted(self, node: NodeFolder) -> bool:
        """Return whether an operator has given up its cell's missing folders, and empty nodes would await survivors."""
        loss = find_lost_folders(self.cluster, self.desired, self._cell_of(node))
        if loss is None or not supports(self.desired.release.version, Feature.LOSS_DETECTION):
            return False
        return loss.is_accepted(self.desired.decision_about(loss))

    def _find_lost_cells(self, nodes: Sequence[NodeFolder]) -> set[int]:
        """Return the cells of these nodes that have run before, and in which too few nodes still have their data."""
        if not self.cluster.was_launched:
            return set()
        empty_cells = {cell for cell in list_used_cells(self.cluster, self.desired) if not self._has_data(cell)}
        return {cell for node in nodes if (cell := self._cell_of(node)) in empty_cells and not self._is_restore(node)}

    def _lost_data_error(self, cells: set[int]) -> RegionUnreachable:
        message = f"Cell {min(cells)}: {DATA_MISSING}" if self.desired.size.cells > 1 else DATA_MISSING
        return RegionUnreachable(message, internal=str(self.cluster.path))

    def _is_restore(self, node: NodeFolder) -> bool:
        """Return whether this start loads a newly chosen backup and therefore needs no existing data."""
        if self.desired.requires_data or self.desired.data.source is None:
            return False
        record = EngineRecord.read(node)
        return record is None or not record.has_data(self.desired.data)

    def _refuse_to_split(self) -> None:
        """Refuse to start a node that would share the client port with running nodes, but not their log."""
        running = [record for node in self.cluster.nodes() if (record := find_running(node)) is not None]
        if not all(record.has_data(self.desired.data) for record in running):
            raise Temporary("Nodes still run on the previous data. The others start once these have stopped.")
        if running and (self.desired.size.nodes == 1 or any(record.is_single for record in running)):
            raise Temporary(
                "A single node cannot run beside others. The nodes start once the running ones have stopped."
            )
        if running:
            self._require_shared_files()

    def _require_shared_files(self) -> None:
        if not (read_secret(self.cluster) and read_ports(self.cluster.ports)):
            raise RegionUnreachable(
                with_note(
                    "No node can join the running ones. Ask an operator, or suspend the cluster and resume it.",
                    "The file with this cluster's secret or ports is missing. Put it back.",
                ),
                internal=f"{self.cluster.secret} or {self.cluster.ports}",
            )

    def _prepare_files(self, nodes: Sequence[NodeFolder], ports: ClusterPorts) -> None:
        """Create the folders, manifest, certificate and secret. Idempotent.

        Raises:
            Permanent: the installation's certificate authority cannot be read.
        """
        authority = load_authority(self.settings.ca_cert, self.settings.ca_key)
        engine_owner = _account_of(self.settings.engine_user)
        # The engine user may traverse these folders, but cannot change the state files in them.
        shared_owner = os.geteuid(), engine_owner[1]
        _make_folder(self.cluster.path, 0o750, shared_owner)
        write_manifest(self.desired, self.cluster)
        self.renew_certificate(authority)
        ensure_sealing_keys(self.desired, self.cluster, self.settings.store)
        copy_authorities(self.cluster.authorities)
        reservation = {**ports.to_record(), "disk_mib": self.desired.disk_mib}
        if read_json(self.cluster.ports) != reservation:
            write_json(self.cluster.ports, reservation, is_durable=True)
        if self.desired.size.nodes > 1:
            ensure_secret(self.cluster)
        for node in nodes:
            _make_folder(node.path, 0o750, shared_owner)
            remove(node.retired_data)
            for folder in (node.data, node.log):
                _make_folder(folder, 0o700, engine_owner)
            if not node.has_data:
                write_json(node.data_marker, {"id": str(self.cluster.cluster_id)}, is_durable=True)
        for cell in {self._cell_of(node) for node in nodes if self.desired.is_in_new_cell(node.node_id)}:
            # An interrupted start may have left most of the cell without folders, which is no loss.
            if self._has_data(cell):
                write_json(self.cluster.cell_marker(cell), {"cell": cell}, is_durable=True)

    def _launch(self, node: NodeFolder, ports: ClusterPorts) -> None:
        run_launcher(
            {
                "lock": str(node.lock),
                "fence": str(self.cluster.fence),
                "record_file": str(node.record),
                "record": self._record(node, ports),
                "console": str(node.console),
                "user": self.settings.engine_user if os.geteuid() == 0 else None,
                "niceness": _niceness_of(self.desired.size.cpu_millis),
                "folder": str(node.data),
                "argv": [str(self.settings.releases[self.desired.release.version])],
                "env": build_environment(self.desired, self.cluster, node.node_id, ports, self.settings),
            }
        )

    def _record(self, node: NodeFolder, ports: ClusterPorts) -> dict[str, Any]:
        """Return the fields of the `EngineRecord`. The launcher adds the process id."""
        previous = EngineRecord.read(node)
        return {
            "digest": self.desired.digest,
            "release": self.desired.release.version,
            "data_epoch": self.desired.data.timeline,
            "restore_from": restore_from(self.desired.data),
            "epoch": self.fencing_token,
            "ports": ports.grpc,
            "memory_mib": self.desired.size.memory_mib,
            "replicas": self.desired.size.replication_factor,
            "cells": self.desired.size.cells,
            "store": self.settings.store.location if self.settings.store else "",
            "settings_digest": self.settings.start_digest,
            "sealing_key_id": first_key_id(derive_encryption_keys(self.desired, self.settings.store)),
            "starts": previous.starts + 1 if previous else 1,
            "last_exit": previous.describe_exit(node) if previous else "",
        }


def _kill_lost_nodes(nodes: Sequence[NodeFolder]) -> None:
    """Kill the processes that have outlived their node's data folder."""
    for node in nodes:
        if not node.has_data:
            kill_node(node)


def _niceness_of(cpu_millis: int) -> int:
    """Return the niceness for a CPU share. Each step changes a process's weight in Linux by a factor of 1.25."""
    return round(math.log(DEFAULT_CPU_MILLIS / cpu_millis, 1.25))


@contextmanager
def _holding_lock(node: NodeFolder) -> Iterator[None]:
    """Ensure that no process, recorded or not, uses the node's data during the block.

    The lock file is not created here, because its existence shows that the node was launched.
    """
    with ExitStack() as held:
        if node.lock.exists():
            try:
                held.enter_context(exclusive_lock(node.lock, wait_seconds=LOCK_RELEASE_SECONDS))
            except RegionUnreachable as error:
                raise _unrecorded_engine_error() from error
        yield


def require_supported_layout(desired: DesiredCluster) -> None:
    """Raise `Permanent` if the release cannot run the size. An operator may have edited either since the request."""
    if reason := layouts.refusal_reason(desired.size, desired.release.version):
        raise Permanent(reason)


def write_manifest(desired: DesiredCluster, cluster: ClusterFolder) -> None:
    """Write the cluster manifest, with the cluster's owner and desired state, next to the engine."""
    manifest = {
        **desired.manifest,
        "release": desired.release.version,
        "spec_generation": desired.spec_generation,
        "audience": desired.audience,
    }
    write_json(cluster.manifest, manifest, is_durable=True)


def run_launcher(spec: Mapping[str, Any]) -> None:
    """Run the launcher with a launch spec.

    Raises:
        Fenced: a newer reconciliation took over in the meantime.
        Permanent: the engine user lacks a permission.
        RegionUnreachable: the launcher itself failed, or found an unrecorded engine running.
        OSError: the disk is full, read-only or broken.
    """
    result = subprocess.run(
        [sys.executable, "-I", "-S", str(LAUNCHER)],
        input=json.dumps(spec),
        capture_output=True,
        text=True,
        env={},
        check=False,
    )
    if result.returncode != 0:
        raise RegionUnreachable("The engine's launcher failed.", internal=result.stderr[-500:])
    _raise_for_outcome(json.loads(result.stdout))


def _raise_for_outcome(result: Mapping[str, Any]) -> None:
    if result["outcome"] == "locked":
        raise _unrecorded_engine_error()
    if result["outcome"] == "fenced":
        raise Fenced("A newer reconciliation has taken over this cluster.")
    if result.get("errno") in DISK_ERRORS:
        raise OSError(result["errno"], os.strerror(result["errno"]))
    if result["outcome"] == "failed":
        raise Permanent(
            "The engine's process could not be started. The engine user must be able to read the engine's program and "
            "the folder of the cluster.",
            internal=result["reason"],
        )


def _unrecorded_engine_error() -> RegionUnreachable:
    return RegionUnreachable("An engine is already running for this cluster, but it has no record (yet).")


def _require_account(engine_user: str | None) -> None:
    """Raise `Permanent` if engines cannot run as this user. A retry would not help."""
    if engine_user is None:
        return
    try:
        uid = pwd.getpwnam(engine_user).pw_uid
    except KeyError:
        raise Permanent(f"The user {engine_user} in FLOWPLANE_ENGINE_USER does not exist. Create it.") from None
    if os.geteuid() not in {0, uid}:
        raise Permanent(f"Only root can run engines as {engine_user}. Unset FLOWPLANE_ENGINE_USER, or run as root.")


def _account_of(engine_user: str | None) -> tuple[int, int]:
    """Return the uid and gid that engines run as."""
    if engine_user is None:
        return os.geteuid(), os.getegid()
    entry = pwd.getpwnam(engine_user)
    return entry.pw_uid, entry.pw_gid


def _make_folder(folder: Path, mode: int, owner: tuple[int, int]) -> None:
    folder.mkdir(exist_ok=True)
    folder.chmod(mode)
    os.chown(folder, *owner, follow_symlinks=False)
