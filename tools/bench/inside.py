"""In-process measurements: the cost of a reconciliation and the latency of enqueueing."""

from __future__ import annotations

import os
import statistics
import sys
import time
from datetime import timedelta
from uuid import UUID

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()

from django.db import connection  # noqa: E402 - settings first
from django.db.models.functions import Now  # noqa: E402
from django.test.utils import CaptureQueriesContext  # noqa: E402

from provisioning import reconciler, workqueue  # noqa: E402
from provisioning.models import Cluster  # noqa: E402


def measure_noop(cluster_id: UUID, times: int) -> None:
    """Print the statements, connections and CPU time of a reconciliation that has nothing to do."""
    calls: list[str] = []
    sys.addaudithook(lambda event, _args: calls.append(event) if event in _REGION_EVENTS else None)
    _make_due(cluster_id)
    with CaptureQueriesContext(connection) as queries:
        reconciler.reconcile_once(cluster_id)
    print(f"{len(queries)} SQL statements, {len(calls)} calls to the engine or the region (exact)")
    used = time.process_time()
    for _ in range(times):
        _make_due(cluster_id)
        reconciler.reconcile_once(cluster_id)
    print(f"{(time.process_time() - used) / times * 1000:.1f} ms CPU each (n={times})")


# Audit events that indicate a call to the region. psycopg connects through libpq, so it raises none.
_REGION_EVENTS = frozenset({"socket.connect", "subprocess.Popen", "os.kill", "os.posix_spawn"})


def measure_enqueue(cluster_id: UUID, times: int) -> None:
    """Enqueue a healthy cluster repeatedly, and time how long it takes until the reconciliation is recorded."""
    durations = []
    for _ in range(times):
        enqueued_at = _now()
        started = time.perf_counter()
        workqueue.enqueue(cluster_id)
        while Cluster.objects.filter(pk=cluster_id, observed_at__gt=enqueued_at, lease_expires_at=None).count() == 0:
            time.sleep(0.001)
        durations.append((time.perf_counter() - started) * 1000)
    ordered = sorted(durations)
    p99 = ordered[int(len(ordered) * 0.99) - 1]
    print(f"p50 {statistics.median(ordered):.0f} ms, p99 {p99:.0f} ms (n={times}), including the reconciliation")


def _make_due(cluster_id: UUID) -> None:
    Cluster.objects.filter(pk=cluster_id).update(due_at=Now() - timedelta(seconds=1))


def _now() -> object:
    with connection.cursor() as cursor:
        cursor.execute("SELECT clock_timestamp()")
        return cursor.fetchone()[0]


if __name__ == "__main__":
    if sys.argv[1] == "noop":
        measure_noop(UUID(sys.argv[2]), int(sys.argv[3]))
    else:
        measure_enqueue(UUID(sys.argv[2]), int(sys.argv[3]))
