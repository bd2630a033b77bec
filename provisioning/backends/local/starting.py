"""Lay down what an engine needs, and have the launcher start it."""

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
from provisioning.backends.local import admission
from provisioning.backends.local.files import DISK_ERRORS, exclusive, read_json, write_json
from provisioning.backends.local.layout import ClusterFolder, Ports, RegionFolder
from provisioning.backends.local.observing import DATA_MISSING
from provisioning.backends.local.record import EngineRecord
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.tls import KeyPairFiles, ensure_certificate
from provisioning.errors import Fenced, RegionUnreachable
from provisioning.spec import DesiredCluster

LAUNCHER = Path(__file__).with_name("launch.py")
# A process that ends lets go of its files some milliseconds later.
ENDING_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Start:
    """One start of a cluster's engine. For whoever holds the cluster's fence."""

    desired: DesiredCluster
    cluster: ClusterFolder
    region: RegionFolder
    settings: LocalSettings
    epoch: int

    def run(self) -> None:
        """Start the engine, or raise before anything was started.

        Raises:
            NoCapacity, PortTaken: there is no room; a first start leaves nothing behind.
            Permanent: something that only a person can mend.
            RegionUnreachable: the data is missing, or an engine runs that is not on record.
        """
        _require_account(self.settings.engine_user)
        self._refuse_lost_data()
        # What is admitted must be running before the next one asks, or two would get the same room.
        with exclusive(self.region.admission_lock):
            with self._unlocked():
                ports = admission.admit(self.desired, self.cluster, self.region, self.settings)
                self._lay_down(ports)
            self._launch(ports)

    def _refuse_lost_data(self) -> None:
        """Never start an engine on nothing in place of its data. The lock's file tells that one was launched before."""
        if self.cluster.lock.exists() and not self.cluster.data_marker.exists() and not self._is_restore():
            raise RegionUnreachable(DATA_MISSING, internal=str(self.cluster.data))

    def _is_restore(self) -> bool:
        """Whether this start loads a backup that the owner has just chosen, so that it needs no data from before."""
        if self.desired.requires_data or self.desired.data.source is None:
            return False
        record = EngineRecord.read(self.cluster)
        return record is None or not record.has_data(self.desired.data)

    @contextmanager
    def _unlocked(self) -> Iterator[None]:
        """Be sure for the length of the block that no engine works on the data, known or not.

        The lock's file is not made here: it tells that an engine was launched.
        """
        if not self.cluster.lock.exists():
            yield
            return
        try:
            with exclusive(self.cluster.lock, wait_seconds=ENDING_SECONDS):
                yield
        except RegionUnreachable as error:
            raise _runs_unrecorded() from error

    def _lay_down(self, ports: Ports) -> None:
        """Make folders, card and certificate; may run twice.

        Raises:
            Permanent: the installation's authority cannot be read.
        """
        authority = load_authority(self.settings.ca_cert, self.settings.ca_key)
        own = _account_of(self.settings.engine_user)
        # The engine user passes through these folders; what we rely on in them stays ours.
        passage = os.geteuid(), own[1]
        _make_folder(self.cluster.path, 0o750, passage)
        write_card(self.desired, self.cluster)
        _make_folder(self.cluster.tls, 0o750, passage)
        names = list(dict.fromkeys(["localhost", self.settings.address, self.desired.host_name]))
        ensure_certificate(KeyPairFiles(self.cluster.tls), authority, names, owner=own)
        note = {"first": ports.first, "disk_mib": self.desired.size.disk_mib}
        if read_json(self.cluster.ports) != note:
            write_json(self.cluster.ports, note, is_durable=True)
        for folder in (self.cluster.data, self.cluster.log):
            _make_folder(folder, 0o700, own)
        if not self.cluster.data_marker.exists():
            write_json(self.cluster.data_marker, {"id": str(self.cluster.cluster_id)}, is_durable=True)

    def _launch(self, ports: Ports) -> None:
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

    def _environment(self, ports: Ports) -> dict[str, str]:
        """Return the node's whole environment: it inherits nothing, and so no secret of ours but the store's key."""
        files = KeyPairFiles(self.cluster.tls)
        settings = {
            "DATA": self.cluster.data,
            "LISTEN": f"{admission.LOOPBACK}:{ports.grpc}",
            "ADVERTISE": f"{self.settings.address}:{ports.grpc}",
            "MANAGEMENT": f"unix:{self.cluster.management_socket}",
            "TLS_CERTIFICATE": files.chain,
            "TLS_KEY": files.key,
            "TOKEN_KEYS": self.region.keys,
            "MEMORY_LIMIT": self.desired.size.memory_mib,
            "AUDIENCE": self.desired.audience,
            "DATA_EPOCH": self.desired.data.epoch,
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

    def _record(self, ports: Ports) -> dict[str, Any]:
        """Return what `EngineRecord` reads back; the launcher adds who the engine is."""
        before = EngineRecord.read(self.cluster)
        return {
            "digest": self.desired.digest,
            "release": self.desired.release.version,
            "data_epoch": self.desired.data.epoch,
            "restore_from": restore_from(self.desired.data),
            "epoch": self.epoch,
            "ports": ports.first,
            "memory_mib": self.desired.size.memory_mib,
            "starts": before.starts + 1 if before else 1,
            "last_exit": before.explain_end(self.cluster) if before else "",
        }


def write_card(desired: DesiredCluster, cluster: ClusterFolder) -> None:
    """Write beside the engine whose it is, and how it is wished."""
    card = {
        **desired.card,
        "release": desired.release.version,
        "spec_generation": desired.spec_generation,
        "audience": desired.audience,
    }
    write_json(cluster.card, card, is_durable=True)


def run_launcher(order: Mapping[str, Any]) -> None:
    """Have the launcher become what the order says.

    Raises:
        Fenced: a newer turn came while we were on the way.
        Permanent: the engine user lacks access to something.
        RegionUnreachable: the launcher itself failed, or met a living engine that is not on record.
        OSError: the disk is full, read-only or broken.
    """
    ran = subprocess.run(
        [sys.executable, "-I", "-S", str(LAUNCHER)],
        input=json.dumps(order),
        capture_output=True,
        text=True,
        env={},
        check=False,
    )
    if ran.returncode != 0:
        raise RegionUnreachable("The engine's launcher did not come to its end.", internal=ran.stderr[-500:])
    _judge(json.loads(ran.stdout))


def _judge(answer: Mapping[str, Any]) -> None:
    if answer["outcome"] == "locked":
        raise _runs_unrecorded()
    if answer["outcome"] == "fenced":
        raise Fenced("A newer turn has taken over this cluster.")
    if answer.get("errno") in DISK_ERRORS:
        raise OSError(answer["errno"], os.strerror(answer["errno"]))
    if answer["outcome"] == "failed":
        raise Permanent(
            "The engine's process could not be started. The engine user must be able to read the engine's program and "
            "the folder of the cluster.",
            internal=answer["reason"],
        )


def _runs_unrecorded() -> RegionUnreachable:
    return RegionUnreachable("An engine of this cluster runs already, and its record is not there (yet).")


def _require_account(engine_user: str | None) -> None:
    """Raise `Permanent` for what no other turn will change."""
    if engine_user is None:
        return
    try:
        uid = pwd.getpwnam(engine_user).pw_uid
    except KeyError:
        raise Permanent(f"There is no user {engine_user}, whom FLOWPLANE_ENGINE_USER names. Create it.") from None
    if os.geteuid() not in {0, uid}:
        raise Permanent(f"Only root can run engines as {engine_user}. Unset FLOWPLANE_ENGINE_USER, or run as root.")


def _account_of(engine_user: str | None) -> tuple[int, int]:
    """Return the ids of whoever engines run as."""
    if engine_user is None:
        return os.geteuid(), os.getegid()
    entry = pwd.getpwnam(engine_user)
    return entry.pw_uid, entry.pw_gid


def _make_folder(folder: Path, mode: int, owner: tuple[int, int]) -> None:
    folder.mkdir(exist_ok=True)
    folder.chmod(mode)
    os.chown(folder, *owner, follow_symlinks=False)
