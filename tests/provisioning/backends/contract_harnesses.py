"""Local and Kubernetes regions with real engines, and test helpers that work in both."""

from __future__ import annotations

import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import psutil
import pytest
from django.conf import settings

from embedded.home import locate
from embedded.installing.engine import provide_engine
from provisioning.backends.local import LocalBackend
from provisioning.domain.spec import BackupRef, DesiredCluster, DesiredRelease, Lifecycle, ObservedCluster, TaskState
from tests.engine_releases import BROKEN_RELEASE, LATER_RELEASE
from tests.provisioning.backends.conftest import LocalHarness, local_region
from tests.provisioning.backends.contract import converge, with_retries
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness, real_region
from tests.provisioning.backends.tokens import EngineClient, Issuer

# This release never starts: its program exits immediately, and it has no image.
BROKEN = DesiredRelease(BROKEN_RELEASE)
BACKENDS = ["local", pytest.param("kubernetes", marks=pytest.mark.kubernetes)]


@dataclass
class LocalEngineHarness(LocalHarness):
    """A local region with the same interface as `KubernetesHarness`."""

    issuer: Issuer = field(default_factory=Issuer)

    def __post_init__(self) -> None:
        super().__post_init__()
        self.backend.publish_keys(self.issuer.jwks())

    def another_backend(self) -> LocalBackend:
        return LocalBackend(self.settings)

    def data_folder(self, desired: DesiredCluster) -> Path:
        return self.node(desired).data

    def empty_disks(self, desired: DesiredCluster, *node_ids: int) -> None:
        """Delete the engine's files of stopped nodes. The marker stays, so that they start as pods would."""
        for node in map(self.folder(desired).node, node_ids):
            shutil.rmtree(node.data)
            node.data.mkdir()
            node.data_marker.touch()

    def delete_secret(self, desired: DesiredCluster) -> None:
        self.folder(desired).secret.unlink()


Harness = LocalEngineHarness | KubernetesHarness


@contextmanager
def open_harness(request: pytest.FixtureRequest) -> Iterator[Harness]:
    """Yield a region for a fixture whose parameters are `BACKENDS`."""
    if request.param == "kubernetes":
        kubernetes = request.getfixturevalue("kubernetes")
        with real_region(kubernetes, request.getfixturevalue("tmp_path_factory").mktemp("region")) as region:
            yield KubernetesHarness(region, kubernetes)
        return
    with local_region(request.getfixturevalue("open_folder"), request.getfixturevalue("region_ports")) as local:
        releases = install_releases(local.region_home)
        yield LocalEngineHarness(replace(local, releases=releases, store=request.getfixturevalue("backup_store")))


def install_releases(folder: Path) -> dict[str, Path]:
    """Return the local programs of the current release, of the same code as `LATER_RELEASE`, and of `BROKEN`."""
    later, broken = provide_engine(locate().cache, version=LATER_RELEASE), folder / "broken"
    broken.write_text("#!/bin/sh\nexit 1\n")
    broken.chmod(0o755)
    return {**settings.ENGINE_RELEASES, LATER_RELEASE: later / "flowplane-engine", BROKEN.version: broken}


@contextmanager
def new_cluster(harness: Harness, **overrides: object) -> Iterator[DesiredCluster]:
    """Yield a cluster that is not started yet, and delete it afterwards."""
    desired = harness.desired(**overrides)
    try:
        yield desired
    finally:
        with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())


def reconcile_fully(harness: Harness, desired: DesiredCluster) -> ObservedCluster:
    """Execute the planner's actions until none is left."""
    return converge(harness.backend, desired, harness.next_token)


def suspend(harness: Harness, desired: DesiredCluster) -> ObservedCluster:
    return reconcile_fully(harness, replace(desired, lifecycle=Lifecycle.SUSPENDED))


def back_up(harness: Harness, desired: DesiredCluster, number: int) -> BackupRef:
    backup = BackupRef(desired.cluster_id, number)
    with_backup = replace(desired, backup=backup)
    observed = converge(
        harness.backend,
        with_backup,
        harness.next_token,
        lambda state: state.backup in {TaskState.DONE, TaskState.FAILED},
    )
    assert observed.backup is TaskState.DONE, observed.backup_detail
    return backup


@contextmanager
def client(harness: Harness, desired: DesiredCluster) -> Iterator[EngineClient]:
    """Yield a client with a valid token, once the cluster's endpoint is reachable."""
    endpoint = with_retries(harness.backend.observe, desired).endpoint
    assert endpoint is not None
    with EngineClient(endpoint.grpc, harness.settings.ca_cert, harness.issuer.token(desired.audience)) as engine:
        engine.await_ready()
        yield engine


def back_up_under_load(harness: Harness, desired: DesiredCluster) -> BackupRef:
    """Take a backup while instances 3, 4, 5 and so on are created."""
    finished = threading.Event()
    with client(harness, desired) as engine, ThreadPoolExecutor(1) as pool:

        def create() -> None:
            for number in range(3, 500):
                engine.create(number)
                # Ever slower, because each instance costs four more calls afterwards.
                if finished.wait(0.003 * number):
                    return

        load = pool.submit(create)
        try:
            return back_up(harness, desired, 1)
        finally:
            finished.set()
            load.result()


def find_nodes(desired: DesiredCluster) -> list[psutil.Process]:
    """Return the processes of a cluster's nodes, without their children."""
    processes = {
        process.pid: process
        for process in psutil.process_iter(["environ", "ppid"])
        if (process.info["environ"] or {}).get("FLOWPLANE_ENGINE_AUDIENCE") == desired.audience
    }
    return [process for process in processes.values() if process.info["ppid"] not in processes]
