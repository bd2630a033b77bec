"""A local region for tests, with a sleeping program as the engine. Needs no database."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from unittest.mock import patch
from uuid import uuid4

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from config.settings import MASTER_KEYS
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.kubernetes.charts import Charts
from provisioning.backends.local import LocalBackend, LocalSettings, create_region
from provisioning.backends.local.layout import ClusterFolder, NodeFolder, RegionFolder
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.record import EngineRecord
from provisioning.backends.local.stop_all import stop_all
from provisioning.domain.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle
from tests.engine_releases import CURRENT_RELEASE
from tests.kubernetes import Kubernetes
from tools.scratch import free_port, reserve_ports, temporary_folder
from tools.testbed.steps import FRUGAL_GO

SMALL = DesiredSize(nodes=1, partitions=1, replication_factor=1, memory_mib=640, heap_mib=160, disk_mib=256)
THREE_NODES = DesiredSize(nodes=3, partitions=3, replication_factor=3, memory_mib=640, heap_mib=160, disk_mib=256)
# For conditions that take under a second on an idle machine.
TIMEOUT_SECONDS = 120.0
# Ignores its arguments and sleeps.
SLEEPER = "#!/bin/sh\nexec /bin/sleep 300\n"


@dataclass
class LocalHarness:
    """A local region with test helpers."""

    settings: LocalSettings
    _tokens: Iterator[int] = field(default_factory=lambda: count(1))

    def __post_init__(self):
        self.backend = LocalBackend(self.settings)

    @property
    def region(self):
        return RegionFolder(self.settings.region_home)

    def with_settings(self, **overrides) -> LocalBackend:
        return LocalBackend(replace(self.settings, **overrides))

    def desired(self, **overrides) -> DesiredCluster:
        cluster_id = uuid4()
        desired = DesiredCluster(
            cluster_id=cluster_id,
            spec_generation=1,
            lifecycle=Lifecycle.RUNNING,
            release=DesiredRelease(CURRENT_RELEASE),
            size=SMALL,
            audience=f"{cluster_id}/1",
            host_name=f"{cluster_id}.local.flowplane.localhost",
        )
        return replace(desired, **overrides)

    def next_token(self) -> int:
        return next(self._tokens)

    def start(self, desired: DesiredCluster) -> EngineRecord:
        """Start a cluster and return its first node's record."""
        self.backend.start(desired, desired.node_ids, fencing_token=self.next_token())
        return self.record(desired)

    def record(self, desired: DesiredCluster, node_id: int = 0) -> EngineRecord:
        record = EngineRecord.read(self.node(desired, node_id))
        assert record is not None
        return record

    def folder(self, desired: DesiredCluster) -> ClusterFolder:
        return self.region.cluster(desired.cluster_id)

    def node(self, desired: DesiredCluster, node_id: int = 0) -> NodeFolder:
        return self.folder(desired).node(node_id)


def make_authority(folder: Path) -> None:
    """Write a certificate authority as `ca.pem` and `ca.key`, with the extensions that the manual gives it."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "Test installation")])
    now = datetime.now(UTC)
    usage = x509.KeyUsage(
        key_cert_sign=True,
        crl_sign=True,
        digital_signature=False,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(minutes=5))
        .not_valid_after(now + timedelta(days=3650))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
    )
    (folder / "ca.pem").write_bytes(certificate.public_bytes(Encoding.PEM))
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (folder / "ca.key").write_bytes(pem)


@pytest.fixture(scope="session")
def kubernetes(kubernetes: Kubernetes) -> Iterator[Kubernetes]:
    """The test cluster. Its backends share Helm's output: tests create hundreds, and each has an empty cache."""
    run_helm, outputs = Charts._run_helm, {}

    def run_once(charts: Charts, values: str):
        key = (charts._settings.helm, charts._chart_digest, repr(charts._settings.values), values)
        if key not in outputs:
            outputs[key] = run_helm(charts, values)
        return deepcopy(outputs[key])

    with patch.object(Charts, "_run_helm", run_once), patch.dict(os.environ, FRUGAL_GO):
        yield kubernetes


@pytest.fixture(scope="session")
def open_folder() -> Iterator[Path]:
    """A folder that the engine user may traverse, unlike pytest's own."""
    with temporary_folder() as folder:
        yield folder


@pytest.fixture(scope="session")
def region_ports() -> range:
    """Ports for the regions of this worker's tests, which run one after the other."""
    return reserve_ports()


@pytest.fixture(scope="session")
def backup_store(open_folder: Path) -> Iterator[BackupStore]:
    with served_store(open_folder) as store:
        yield store


@contextmanager
def served_store(folder: Path, address: str = "127.0.0.1") -> Iterator[BackupStore]:
    """Run an S3 store that rclone serves from a folder."""
    port = free_port()
    program = shutil.which("rclone", path=str(Path(sys.executable).parent))
    assert program is not None
    (folder / "store" / "backups-of-tests").mkdir(parents=True)
    server = subprocess.Popen(
        [program, "serve", "s3", "--config", "/dev/null", "--addr", f"{address}:{port}", str(folder / "store")],
        env={"RCLONE_AUTH_KEY": '"tests,of-the-tests"', "PATH": "/usr/bin:/bin"},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    store = BackupStore(
        f"http://{address}:{port}", "local", "backups-of-tests", "tests", "of-the-tests", master_keys=MASTER_KEYS
    )
    deadline = time.monotonic() + 30
    while not can_connect(port, address):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    yield store
    server.terminate()
    server.wait()


def ignores_termination(process: ProcessId) -> bool:
    """Return whether a process has installed its trap. Until then, SIGTERM terminates it."""
    return has_termination_in("SigIgn", process.pid)


def has_termination_in(mask: str, pid: int) -> bool:
    """Return whether SIGTERM is in a process's signal mask, named as in /proc/<pid>/status."""
    fields = Path(f"/proc/{pid}/status").read_text().split()
    return bool(int(fields[fields.index(f"{mask}:") + 1], 16) >> (signal.SIGTERM - 1) & 1)


def can_connect(port: int, address: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


@pytest.fixture
def harness(open_folder: Path, region_ports: range) -> Iterator[LocalHarness]:
    """A new region for each test."""
    with local_region(open_folder, region_ports) as settings:
        yield LocalHarness(settings)


@contextmanager
def local_region(open_folder: Path, region_ports: range) -> Iterator[LocalSettings]:
    """Yield a new region, and stop its engines afterwards."""
    if not (open_folder / "ca.pem").exists():
        make_authority(open_folder)
    home = Path(tempfile.mkdtemp(prefix="region-", dir=open_folder))
    create_region(home)
    sleeper = home / "sleeper"
    sleeper.write_text(SLEEPER)
    sleeper.chmod(0o755)
    yield LocalSettings(
        region_home=home,
        ca_cert=open_folder / "ca.pem",
        ca_key=open_folder / "ca.key",
        ports=region_ports,
        releases={CURRENT_RELEASE: sleeper},
        memory_budget_mib=10_000,
    )
    stop_all(home, grace_seconds=5)
