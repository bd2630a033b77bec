"""Prepare an engine's files and start it with the launcher."""

from __future__ import annotations

import json
import os
import pwd
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from common.errors import Permanent
from provisioning.backends.engine.node import restore_from
from provisioning.backends.engine.tls import load_authority
from provisioning.backends.local import capacity
from provisioning.backends.local.files import DISK_ERRORS, exclusive_lock, read_json, write_json
from provisioning.backends.local.layout import ClusterFolder, PortBlock, RegionFolder
from provisioning.backends.local.observing import DATA_MISSING
from provisioning.backends.local.record import EngineRecord
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.tls import KeyPairFiles, ensure_certificate
from provisioning.errors import Fenced, RegionUnreachable
from provisioning.spec import DesiredCluster

LAUNCHER = Path(__file__).with_name("launch.py")
# An exiting process releases its locks a few milliseconds later.
LOCK_RELEASE_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class EngineStarter:
    """Starts a cluster's engine once. The caller must hold the cluster's fence."""

    desired: DesiredCluster
    cluster: ClusterFolder
    region: RegionFolder
    settings: LocalSettings
    fencing_token: int

    def run(self) -> None:
        """Start the engine, or raise before anything was started.

        Raises:
            NoCapacity, PortTaken: the engine does not fit. A first start leaves nothing behind.
            Permanent: the problem needs a manual fix.
            RegionUnreachable: the data is missing, or an unrecorded engine is running.
        """
        _require_account(self.settings.engine_user)
        self._refuse_lost_data()
        # The engine must be running before the next capacity check, or two engines could get the same resources.
        with exclusive_lock(self.region.capacity_lock):
            with self._holding_engine_lock():
                ports = capacity.check_capacity(self.desired, self.cluster, self.region, self.settings)
                self._prepare_files(ports)
            self._launch(ports)

    def _refuse_lost_data(self) -> None:
        """Refuse to start an empty engine if data is missing. The lock file shows that one was launched before."""
        if self.cluster.lock.exists() and not self.cluster.data_marker.exists() and not self._is_restore():
            raise RegionUnreachable(DATA_MISSING, internal=str(self.cluster.data))

    def _is_restore(self) -> bool:
        """Return whether this start loads a newly chosen backup and therefore needs no existing data."""
        if self.desired.requires_data or self.desired.data.source is None:
            return False
        record = EngineRecord.read(self.cluster)
        return record is None or not record.has_data(self.desired.data)

    @contextmanager
    def _holding_engine_lock(self) -> Iterator[None]:
        """Ensure that no engine, recorded or not, uses the data during the block.

        The lock file is not created here, because its existence shows that an engine was launched.
        """
        if not self.cluster.lock.exists():
            yield
            return
        try:
            with exclusive_lock(self.cluster.lock, wait_seconds=LOCK_RELEASE_SECONDS):
                yield
        except RegionUnreachable as error:
            raise _unrecorded_engine_error() from error

    def _prepare_files(self, ports: PortBlock) -> None:
        """Create the folders, manifest and certificate. Idempotent.

        Raises:
            Permanent: the installation's certificate authority cannot be read.
        """
        authority = load_authority(self.settings.ca_cert, self.settings.ca_key)
        engine_owner = _account_of(self.settings.engine_user)
        # The engine user may traverse these folders, but cannot change the state files in them.
        shared_owner = os.geteuid(), engine_owner[1]
        _make_folder(self.cluster.path, 0o750, shared_owner)
        write_manifest(self.desired, self.cluster)
        _make_folder(self.cluster.tls, 0o750, shared_owner)
        names = list(dict.fromkeys(["localhost", self.settings.address, self.desired.host_name]))
        ensure_certificate(KeyPairFiles(self.cluster.tls), authority, names, owner=engine_owner)
        reservation = {"first": ports.first, "disk_mib": self.desired.size.disk_mib}
        if read_json(self.cluster.ports) != reservation:
            write_json(self.cluster.ports, reservation, is_durable=True)
        for folder in (self.cluster.data, self.cluster.log):
            _make_folder(folder, 0o700, engine_owner)
        if not self.cluster.data_marker.exists():
            write_json(self.cluster.data_marker, {"id": str(self.cluster.cluster_id)}, is_durable=True)

    def _launch(self, ports: PortBlock) -> None:
        run_launcher(
            {
                "lock": str(self.cluster.lock),
                "fence": str(self.cluster.fence),
                "record_file": str(self.cluster.record),
                "record": self._record(ports),
                "console": str(self.cluster.console),
                "user": self.settings.engine_user if os.geteuid() == 0 else None,
                "folder": str(self.cluster.data),
                "argv": [str(self.settings.releases[self.desired.release.version])],
                "env": self._environment(ports),
            }
        )

    def _environment(self, ports: PortBlock) -> dict[str, str]:
        """Return the node's whole environment. Nothing is inherited, so its only secret is the store's key."""
        files = KeyPairFiles(self.cluster.tls)
        settings = {
            "DATA": self.cluster.data,
            "LISTEN": f"{capacity.LOOPBACK}:{ports.grpc}",
            "ADVERTISE": f"{self.settings.address}:{ports.grpc}",
            "MANAGEMENT": f"unix:{self.cluster.management_socket}",
            "TLS_CERTIFICATE": files.chain,
            "TLS_KEY": files.key,
            "TOKEN_KEYS": self.region.keys,
            "MEMORY_LIMIT": self.desired.size.memory_mib,
            "AUDIENCE": self.desired.audience,
            "DATA_EPOCH": self.desired.data.timeline,
            "RESTORE_FROM": restore_from(self.desired.data),
            "REQUIRE_DATA": "yes" if self.desired.requires_data else "no",
        }
        if (store := self.settings.store) is not None:
            settings |= {
                "BACKUP_ENDPOINT": store.endpoint,
                "BACKUP_REGION": store.region,
                "BACKUP_BUCKET": store.bucket,
                "BACKUP_ADDRESSING": "path" if store.path_style else "host",
                "BACKUP_PREFIX": self.desired.cluster_id,
                "BACKUP_ACCESS_KEY": store.access_key,
                "BACKUP_SECRET_KEY": store.secret_key,
            }
        return {"LANG": "C.UTF-8", **{f"FLOWPLANE_ENGINE_{name}": str(value) for name, value in settings.items()}}

    def _record(self, ports: PortBlock) -> dict[str, Any]:
        """Return the fields of the `EngineRecord`. The launcher adds the process id."""
        previous = EngineRecord.read(self.cluster)
        return {
            "digest": self.desired.digest,
            "release": self.desired.release.version,
            "data_epoch": self.desired.data.timeline,
            "restore_from": restore_from(self.desired.data),
            "epoch": self.fencing_token,
            "ports": ports.first,
            "memory_mib": self.desired.size.memory_mib,
            "starts": previous.starts + 1 if previous else 1,
            "last_exit": previous.describe_exit(self.cluster) if previous else "",
        }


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
