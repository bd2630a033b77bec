"""Claim due clusters one after the other, and keep one cluster's failure from affecting the next."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from uuid import UUID

from django.db import connection

from provisioning import workqueue
from provisioning.models import Cluster
from provisioning.outage import DatabaseOutage
from provisioning.reconciler import delays
from provisioning.reconciler.cycle import reconcile_claimed
from provisioning.reconciler.shared_lock import SharedLock
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.db_errors import is_unavailable

logger = logging.getLogger(__package__)


# Backend calls start work and return. The slowest (writing a certificate, starting a process) take about a second on a
# busy machine. The lease allows for ten of them, doubled for a machine that swaps.
LEASE_TTL = timedelta(seconds=20)
# The longest time that one message occupies a worker thread. Mail delivery and worker shutdown wait behind it.
TIME_SLICE_SECONDS = 2.0

# How long an isolated reconciliation waits for the others: several times the slowest one, and far less than its lease.
ISOLATION_TIMEOUT_SECONDS = 5.0

# Long enough for a lease taken just before an outage to expire, and for the clock process to reach its row.
OUTAGE_GRACE_SECONDS = 2 * LEASE_TTL.total_seconds()

_isolation_lock = SharedLock()
_outage = DatabaseOutage(OUTAGE_GRACE_SECONDS)


def process_due(*, seconds: float = TIME_SLICE_SECONDS) -> bool:
    """Reconcile due clusters in fair order until none is left. Return True if the time ran out first.

    This never waits for an action. The cluster becomes due again shortly after, and a delayed notification is sent.

    Raises:
        Any error that `is_unavailable` recognizes: the database is unavailable.
    """
    deadline = time.monotonic() + seconds
    while _claim_and_run(_reconcile_guarded) is not None:
        if time.monotonic() >= deadline:
            return True
    return False


def reconcile(cluster_id: UUID) -> int:
    """Reconcile one cluster for as long as it needs a prompt follow-up. Return the number of actions started."""
    actions = 0
    while reconcile_once(cluster_id):
        actions += 1
        time.sleep(delays.AFTER_ACTION_SECONDS)
    return actions


def reconcile_once(cluster_id: UUID) -> bool:
    """Reconcile this cluster if it is due. Return True if an action started and needs a prompt follow-up.

    A converged cluster costs two SQL statements: one claims the cluster, and one records the result.
    """
    return bool(_claim_and_run(_reconcile_or_release, cluster_id))


def _claim_and_run(handler: Callable[[Cluster], bool], cluster_id: UUID | None = None) -> bool | None:
    """Claim a cluster and pass it to `handler`. Return None if there was nothing to claim.

    A cluster that may have crashed a worker is handled while no other reconciliation runs in this process.
    """
    with _isolation_lock.shared():
        with tracking_outage():
            row = Cluster.objects.claim(cluster_id, ttl=LEASE_TTL, is_after_outage=_outage.is_recent)
        if row is None:
            return None
        if not row.worker_crashes or row.worker_crashes >= MAX_WORKER_CRASHES:
            return handler(row)
    with _isolation_lock.exclusive(timeout_seconds=ISOLATION_TIMEOUT_SECONDS):
        with tracking_outage():
            has_started = Cluster.objects.begin_isolated(row, ttl=LEASE_TTL)
        if not has_started:
            return False
        return handler(row)


@contextmanager
def tracking_outage() -> Iterator[None]:
    """Record whether the database was available for the enclosed statements."""
    try:
        yield
    except Exception as error:
        if is_unavailable(error):
            _outage.record_failure()
        raise
    _outage.record_success()


def _reconcile_guarded(row: Cluster) -> bool:
    """Reconcile a claimed cluster, and keep its errors from affecting the next one."""
    try:
        is_due_soon = _reconcile_or_release(row)
    except Exception as error:  # error boundary: a malformed row must not block other clusters or cause a hot loop
        if is_unavailable(error):
            raise
        logger.exception("reconciliation aborted", extra={"cluster_id": row.pk})
        Cluster.objects.release_lease(row, due_in_seconds=delays.MAX_BACKOFF_SECONDS)
        return False
    if is_due_soon:
        workqueue.notify_later(row.pk, delay_seconds=delays.AFTER_ACTION_SECONDS)
    return is_due_soon


def _reconcile_or_release(row: Cluster) -> bool:
    try:
        return reconcile_claimed(row)
    except Exception as error:
        if is_unavailable(error):
            _release_after_database_error(row)
        raise


def _release_after_database_error(row: Cluster) -> None:
    """Try to release the lease after the result could not be written (deadlock, full disk).

    An expired lease counts as a worker crash, and three of those quarantine the cluster. If the release fails too, the
    outage is recorded, so that the next claim does not count a crash.
    """
    seconds = delays.backoff_seconds(row.failures)
    try:
        with tracking_outage():
            connection.close_if_unusable_or_obsolete()
            Cluster.objects.release_lease(row, due_in_seconds=seconds, failures=row.failures + 1)
    except Exception as error:
        if not is_unavailable(error):
            raise
