"""With real workers: a cluster that crashes its worker is quarantined, and other clusters are unaffected."""

from __future__ import annotations

import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import cast

import psycopg
import pytest
from django.db import OperationalError, connection
from django.db.models.functions import Now

from engine.tests.seeds import sample
from provisioning import executor, reconciler, services, workqueue
from provisioning.backends.base import ClusterBackend
from provisioning.domain.enums import OPEN_STATES, OperationState
from provisioning.models import Cluster, Operation
from provisioning.sql import MAX_WORKER_CRASHES
from tests.factories import Person
from tests.provisioning import shared_region
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.shared_region import FaultPlan, SharedRegion

pytestmark = pytest.mark.faults

TIMEOUT_SECONDS = 120.0


@pytest.fixture
def log(tmp_path: Path) -> Path:
    """The log file of the worker processes."""
    return tmp_path / "processes.log"


class Workers:
    """Supervises one worker at a time. Each new worker gets a fresh deadline."""

    def __init__(self, folder: Path, log: Path) -> None:
        self._folder, self._log = folder, log
        self._process: subprocess.Popen[bytes] | None = None
        self.exit_codes: list[int] = []
        self.deadline = 0.0

    def ensure_running(self) -> None:
        """Start a worker if none is running. Expire a crashed worker's leases instead of waiting twenty seconds."""
        if self._process is not None and (status := self._process.poll()) is not None:
            self.exit_codes.append(status)
            self._process = None
            Cluster.objects.filter(lease_expires_at__gt=Now()).update(due_at=Now(), lease_expires_at=Now())
        if self._process is None:
            self._process = shared_region.spawn("worker", self._folder, log=self._log)
            self.deadline = time.monotonic() + TIMEOUT_SECONDS

    def stop(self) -> None:
        """Kill the current worker."""
        if self._process is not None:
            shared_region.kill_process(self._process)


@pytest.fixture
def workers(shared: SharedRegion, log: Path) -> Iterator[Workers]:
    """A worker supervisor."""
    supervisor = Workers(shared.folder, log)
    yield supervisor
    supervisor.stop()


@pytest.mark.timeout((MAX_WORKER_CRASHES + 1) * TIMEOUT_SECONDS + 60)
@pytest.mark.parametrize("number", sample([signal.SIGKILL, signal.SIGSEGV], in_ci=[signal.SIGKILL]))
def test_a_cluster_is_quarantined_after_crashing_three_workers(
    committed: Person, shared: SharedRegion, workers: Workers, log: Path, number: signal.Signals
) -> None:
    put_on_plan(committed, "team")
    poison, *others = (
        services.create_cluster(actor=committed.actor, request=cluster_request(region=shared.folder.name, name=name))
        for name in ("poison", "first", "second", "third", "fourth")
    )
    shared.inject_faults(FaultPlan(crash_signals={poison.cluster_id: int(number)}, slow_seconds=0.3))
    while Operation.objects.filter(cluster__organization=committed.organization, finished_at=None).exists():
        workers.ensure_running()
        assert time.monotonic() < workers.deadline, (
            log.read_text()[-3000:],
            list(Cluster.objects.exclude(due_at=None).values()),
        )
        workqueue.notify(poison.cluster_id)  # as the clock would
        time.sleep(0.2)
    poison.refresh_from_db()
    assert (poison.state, poison.error_code) == (OperationState.FAILED, "worker_keeps_dying")
    assert shared.crashes() == [poison.cluster_id] * 3
    assert workers.exit_codes == [-number] * 3
    for other in others:
        other.refresh_from_db()
        assert (other.state, other.error_code) == (OperationState.SUCCEEDED, "")
    with shared.opened() as region:
        assert region.starts == len(others)


def test_a_failure_to_record_the_result_is_not_a_worker_crash(
    committed: Person, shared: SharedRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A lock timeout on the operation's row simulates a deadlock or a full disk."""
    operation = services.create_cluster(actor=committed.actor, request=cluster_request(region=shared.folder.name))
    cluster = operation.cluster
    monkeypatch.setitem(executor.BACKENDS, "shared", lambda _slug: cast(ClusterBackend, shared))
    with connection.cursor() as cursor:
        cursor.execute("SET lock_timeout = '50ms'")
        with psycopg.connect(**connection.get_connection_params()) as other:
            other.execute("SET ROLE flowplane_system")
            other.execute("SELECT FROM provisioning_operation WHERE id = %s FOR UPDATE", [operation.pk])
            for failures in range(1, MAX_WORKER_CRASHES + 2):
                Cluster.objects.filter(pk=cluster.pk).update(due_at=Now())
                with pytest.raises(OperationalError):
                    reconciler.process_due()
                cluster.refresh_from_db()
                assert (cluster.lease_expires_at, cluster.worker_crashes, cluster.failures) == (None, 0, failures)
    while operation.state in OPEN_STATES:
        Cluster.objects.filter(pk=cluster.pk).update(due_at=Now())
        reconciler.process_due()
        operation.refresh_from_db()
    assert operation.state == OperationState.SUCCEEDED
