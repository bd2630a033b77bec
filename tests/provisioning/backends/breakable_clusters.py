"""A cluster of three nodes whose node 0 can be broken, with one interface for simulated and real regions."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from uuid import uuid4

import psutil
import pytest

from common.errors import Temporary
from provisioning.backends.base import ClusterBackend
from provisioning.domain.health import Health, assess
from provisioning.domain.spec import DesiredCluster, DesiredRelease, Lifecycle, ObservedCluster
from provisioning.executor import execute
from provisioning.planner import next_action
from tests.engine_releases import CURRENT_RELEASE
from tests.kubernetes_api import KubectlError
from tests.provisioning.backends.conftest import THREE_NODES
from tests.provisioning.backends.contract import TIMEOUT_SECONDS, with_retries
from tests.provisioning.backends.contract_harnesses import Harness, client, find_nodes
from tests.provisioning.backends.kubernetes_faults import unmountable_volume, unscheduled_pod
from tests.provisioning.backends.ledger import retried
from tests.provisioning.backends.node_faults import unusable_lock
from tests.provisioning.simulation.engines import NodeFault
from tests.provisioning.simulation.kubernetes import NO_ADDRESS
from tests.provisioning.simulation.region import SimulatedRegion

POLL_SECONDS = 1.0


class BreakableCluster(ABC):
    """`observed` and `health` are from the latest observation. Each fault hits node 0."""

    def __init__(self, backend: ClusterBackend, desired: DesiredCluster, next_token: Callable[[], int]) -> None:
        self.backend = backend
        self.desired = desired
        self.next_token = next_token
        self.observed = ObservedCluster()
        self.health = Health()
        self.token_version = 1

    @abstractmethod
    def pause(self) -> None:
        """Let `POLL_SECONDS` pass."""

    @abstractmethod
    def hang(self) -> None:
        """Freeze the process until it is killed."""

    @abstractmethod
    def crashing(self) -> AbstractContextManager[None]:
        """Let the process exit now, and after each start."""

    @abstractmethod
    def unable_to_start(self) -> AbstractContextManager[None]:
        """End the process, and keep the region from creating another."""

    @abstractmethod
    def accepts_work(self) -> bool:
        """Return whether a client's command reaches all partitions."""

    @abstractmethod
    def accepts_token(self, version: int) -> bool:
        """Return whether a serving node accepts a token of this version."""

    def observe(self) -> None:
        self.observed = with_retries(self.backend.observe, self.desired)
        self.health = assess(self.desired, self.observed, self.health)

    def observe_until(self, condition: Callable[[], object], meanwhile: Callable[[], None] = lambda: None) -> None:
        for _ in range(int(TIMEOUT_SECONDS / POLL_SECONDS)):
            self.observe()
            if condition():
                return
            meanwhile()
            self.pause()
        raise AssertionError(f"still {self.health} and {self.observed}")

    def serves_within(self, seconds: float) -> bool:
        for _ in range(int(seconds / POLL_SECONDS)):
            self.pause()
            self.observe()
            if self.health.serves:
                return True
        return False

    def reconcile_until(self, condition: Callable[[], object]) -> None:
        self.observe_until(condition, self._execute_next_action)

    def reconcile_fully(self) -> None:
        self.reconcile_until(lambda: next_action(self.desired, self.observed) is None)

    def start(self, node_ids: Iterable[int]) -> None:
        with_retries(self.backend.start, self.desired, node_ids, fencing_token=self.next_token())

    def stop(self, node_ids: Iterable[int]) -> None:
        with_retries(self.backend.stop, self.desired, node_ids, fencing_token=self.next_token())

    def stop_all(self) -> None:
        with self.desiring(lifecycle=Lifecycle.SUSPENDED):
            self.reconcile_fully()

    @contextmanager
    def desiring(self, **changes: object) -> Iterator[None]:
        before = self.desired
        self.desired = replace(before, **changes)
        try:
            yield
        finally:
            self.desired = before

    def _execute_next_action(self) -> None:
        if action := next_action(self.desired, self.observed):
            with suppress(Temporary):
                execute(action, self.backend, self.desired, fencing_token=self.next_token())


class SimulatedCluster(BreakableCluster):
    def __init__(self) -> None:
        cluster_id = uuid4()
        desired = DesiredCluster(
            cluster_id=cluster_id,
            spec_generation=1,
            lifecycle=Lifecycle.RUNNING,
            release=DesiredRelease(CURRENT_RELEASE),
            size=THREE_NODES,
            audience=f"{cluster_id}/1",
            host_name=f"{cluster_id}.example",
        )
        super().__init__(SimulatedRegion(clock=SimpleNamespace(seconds=0.0)), desired, count(1).__next__)

    def pause(self):
        self.backend.clock.seconds += POLL_SECONDS

    def hang(self):
        self.backend.break_node(self.desired.cluster_id, 0, NodeFault.HUNG)

    def crashing(self):
        return self._with_fault(NodeFault.CRASH_LOOP)

    def unable_to_start(self):
        return self._with_fault(NodeFault.CANNOT_START)

    def unscheduled(self):
        return self._with_fault(NodeFault.UNSCHEDULED)

    def accepts_work(self):
        return self._engine.serves

    def accepts_token(self, version):
        return any(node.accepts(version, 0) for node in self._engine.serving_nodes.values())

    @property
    def _engine(self):
        return self.backend.engines[self.desired.cluster_id]

    @contextmanager
    def _with_fault(self, fault):
        self.backend.break_node(self.desired.cluster_id, 0, fault)
        try:
            yield
        finally:
            self._engine.nodes[0].fault = None


class RealCluster(BreakableCluster):
    def __init__(self, harness: Harness, desired: DesiredCluster) -> None:
        super().__init__(harness.backend, desired, harness.next_token)
        self._harness = harness

    def pause(self):
        time.sleep(POLL_SECONDS)

    def hang(self):
        (node,) = self._find_running()
        for process in (node, *node.children(recursive=True)):
            process.suspend()

    @contextmanager
    def crashing(self):
        running = self._find_running()
        with unusable_lock(self._harness.data_folder(self.desired)):
            for process in running:
                process.kill()
            yield

    def accepts_work(self):
        with self._connect() as engine:
            retried(engine.deploy)
        return True

    def accepts_token(self, version):
        with self._connect() as engine:
            return engine.probe(self._harness.issuer.token(f"{self.desired.cluster_id}/{version}")) == "OK"

    def _connect(self):
        return client(self._harness, replace(self.desired, audience=f"{self.desired.cluster_id}/{self.token_version}"))

    def _find_running(self) -> list[psutil.Process]:
        lock = self._harness.data_folder(self.desired) / "node.lock"
        return [process for process in find_nodes(self.desired) if _has_open(process, lock)]


class LocalCluster(RealCluster):
    @contextmanager
    def unable_to_start(self):
        (process,) = self._find_running()
        logs = self._harness.node(self.desired).log
        hidden = logs.rename(logs.with_suffix(".hidden"))
        logs.symlink_to("nowhere")
        try:
            process.kill()
            yield
        finally:
            logs.unlink()
            hidden.rename(logs)


class KubernetesCluster(RealCluster):
    @contextmanager
    def crashing(self):
        with super().crashing():
            yield
        # A new pod does not wait for the kubelet's backoff.
        self._harness.namespace(self.desired).delete_pod("engine-0")

    def unable_to_start(self):
        return unmountable_volume(self._harness.namespace(self.desired), 0)

    @contextmanager
    def unscheduled(self):
        namespace = self._harness.namespace(self.desired)
        path = f"/api/v1/namespaces/{namespace.name}/pods/engine-0:9600/proxy/status"
        with unscheduled_pod(namespace, 0):
            # The simulation gives the backend a copy of this answer.
            with pytest.raises(KubectlError, match=f"^{NO_ADDRESS['message']}$"):
                namespace.cluster.api.request("GET", path)
            yield


def _has_open(process: psutil.Process, file: Path) -> bool:
    """Compare inodes, because a pod has the file under another path."""
    for descriptor in Path(f"/proc/{process.pid}/fd").iterdir():
        with suppress(OSError):
            if descriptor.samefile(file):
                return True
    return False
