"""With several real clock processes, work is done once, and a crash of one loses nothing."""

from __future__ import annotations

import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from typing import cast

import pytest
from django.db import connection
from django.db.models.functions import Now

from embedded.http_client import wait_for
from provisioning import executor, services
from provisioning.backends.base import ClusterBackend
from provisioning.clock.records import KEPT_NAME
from provisioning.domain.enums import OPEN_STATES, OperationKind, OperationState
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, KeptFigures, Operation
from provisioning.reconciler import periodic
from tests.factories import Person
from tests.periodic_jobs import run_jobs
from tests.provisioning import shared_region
from tests.provisioning.conftest import cluster_request, make_clusters, put_on_plan, use_system_role
from tests.provisioning.kills import reconcile_next
from tests.provisioning.shared_region import FaultPlan, SharedRegion
from tests.waiting import wait_until

pytestmark = pytest.mark.faults

TIMEOUT_SECONDS = 120.0


@pytest.fixture
def clocks(shared: SharedRegion, tmp_path: Path) -> Iterator[list[subprocess.Popen[bytes]]]:
    """Three clock processes. These tests run no worker."""
    running = [shared_region.spawn("clock", shared.folder, log=tmp_path / "clocks.log") for _ in range(3)]
    yield running
    for process in running:
        shared_region.kill_process(process)


def test_the_backlog_of_a_one_hour_outage_is_processed_once(
    committed: Person, shared: SharedRegion, clocks: list[subprocess.Popen[bytes]]
) -> None:
    rows = make_clusters(committed.organization, 40, region=shared.folder.name, due_seconds_ago=None)
    clusters = Cluster.objects.filter(pk__in=[row.pk for row in rows])
    clusters.update(lifecycle=Lifecycle.SUSPENDED, due_at=Now() - timedelta(hours=1))
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while clusters.filter(observed_at=None).exists():
        assert time.monotonic() < deadline
        time.sleep(0.1)
    time.sleep(2 * 1.0)  # two more ticks of each
    assert set(clusters.values_list("fencing_token", "worker_crashes")) == {(1, 0)}


def test_a_crash_during_a_tick_loses_and_duplicates_nothing(
    committed: Person, shared: SharedRegion, clocks: list[subprocess.Popen[bytes]]
) -> None:
    put_on_plan(committed, "team")
    operations = [
        services.create_cluster(
            actor=committed.actor, request=cluster_request(region=shared.folder.name, name=f"cluster {number}")
        )
        for number in range(6)
    ]
    shared.inject_faults(
        FaultPlan(crash_signals={operations[3].cluster_id: int(signal.SIGKILL)}, crashes_once=True, slow_seconds=0.05)
    )
    clusters = Cluster.objects.filter(organization=committed.organization)
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while Operation.objects.filter(cluster__in=clusters, state__in=OPEN_STATES).exists():
        assert time.monotonic() < deadline
        if shared.crashes():
            clusters.filter(pk=operations[3].cluster_id, worker_crashes=0).update(lease_expires_at=Now(), due_at=Now())
        # There is no worker, and the clock processes only take over clusters that are long overdue.
        clusters.filter(due_at__lte=Now()).update(due_at=Now() - timedelta(seconds=periodic.TAKE_OVER_SECONDS + 1))
        time.sleep(0.1)
    assert shared.crashes() == [operations[3].cluster_id]
    # The other processes may have finished the work before the killed one exited.
    wait_for(lambda: sum(clock.poll() is not None for clock in clocks) or None, seconds=30, what="A clock's exit")
    assert sum(clock.poll() is not None for clock in clocks) == 1
    with shared.opened() as region:
        assert region.starts == len(operations)
    for operation in operations:
        operation.refresh_from_db()
        assert operation.state == OperationState.SUCCEEDED


def test_only_one_of_three_clocks_starts_a_due_backup(
    committed: Person, shared: SharedRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(executor.BACKENDS, "shared", lambda _slug: cast(ClusterBackend, shared))
    cluster = services.create_cluster(actor=committed.actor, request=cluster_request(region=shared.folder.name)).cluster
    while Operation.objects.filter(cluster=cluster, state__in=OPEN_STATES).exists():
        reconcile_next(cluster.pk)
    services.update_cluster(actor=committed.actor, cluster_id=cluster.pk, backup_every_hours=24)
    row = Cluster.objects.filter(pk=cluster.pk)
    row.update(backup_due_at=Now() - timedelta(hours=1), due_at=None)
    all_have_found_it_due = threading.Barrier(3, timeout=TIMEOUT_SECONDS)

    def wait_before_claim(execute, sql, *arguments):
        if "SKIP LOCKED" in sql:
            all_have_found_it_due.wait()
        return execute(sql, *arguments)

    def run_as_clock(_number):
        use_system_role()
        with closing(connection), connection.execute_wrapper(wait_before_claim):
            run_jobs("scheduled_backups")

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(run_as_clock, range(3)))

    assert not all_have_found_it_due.broken
    assert Operation.objects.filter(cluster=cluster, kind=OperationKind.BACK_UP).count() == 1
    assert row.filter(backup_due_at__gt=Now() + timedelta(hours=23)).exists(), "the next backup is due tomorrow"


def test_a_clock_process_ends_cleanly_when_it_is_told_to(clocks: list[subprocess.Popen[bytes]]) -> None:
    KeptFigures.objects.filter(name=KEPT_NAME).delete()
    # Only one, because a process that is still starting has no handler for the signal.
    for other in clocks[1:]:
        shared_region.kill_process(other)
    wait_until(KeptFigures.objects.filter(name=KEPT_NAME).exists, "The first report")

    clocks[0].terminate()

    assert clocks[0].wait(timeout=TIMEOUT_SECONDS) == 0
