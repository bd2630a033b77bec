"""Freeze a worker in the middle of a reconciliation, as if its machine had been suspended."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from uuid import UUID

import psycopg

from provisioning.backends.local.layout import RegionFolder
from provisioning.backends.local.process import find_all_holders
from tests.e2e.stack import Stack

SLOW_SECONDS = 0.5


@contextlib.contextmanager
def worker_frozen_mid_reconcile(stack: Stack, cluster_id: str) -> Iterator[None]:
    """Freeze the worker while it holds the cluster's lease, outside any transaction or backend call.

    Inside a backend call it would hold the fence and block all other workers. A trigger delays its claim by half a
    second, so that it can be frozen with the whole reconciliation still ahead.
    """
    worker = stack.supervisor.pid_of("worker")
    fence = RegionFolder(stack.home.region / "local").cluster(UUID(cluster_id)).fence
    with stack.superuser() as admin, _slow_claims(admin, cluster_id):

        def is_leased() -> bool:
            return bool(
                admin.execute(
                    "SELECT 1 FROM provisioning_cluster WHERE id = %s AND lease_expires_at > now()", [cluster_id]
                ).fetchone()
            )

        def has_session(condition: str) -> bool:
            return bool(
                admin.execute(
                    f"SELECT 1 FROM pg_stat_activity WHERE usename = 'flowplane_system' AND {condition}"
                ).fetchone()
            )

        def try_freeze() -> bool | None:
            if not has_session("wait_event = 'PgSleep'"):
                # A start takes only a few reconciliations. If all were missed, the next one is minutes away.
                admin.execute(
                    "UPDATE provisioning_cluster SET due_at = now() "
                    "WHERE id = %s AND due_at > now() + interval '1 min'",
                    [cluster_id],
                )
                return None
            os.kill(worker, signal.SIGSTOP)
            time.sleep(2 * SLOW_SECONDS)
            # False if the worker was frozen too late, or if the clock process claimed the cluster.
            if is_leased() and not has_session("state <> 'idle'") and not find_all_holders([fence]):
                return True
            os.kill(worker, signal.SIGCONT)
            return None

        poll_until(try_freeze)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):  # killed meanwhile
            os.kill(worker, signal.SIGCONT)


@contextlib.contextmanager
def _slow_claims(admin: psycopg.Connection, cluster_id: str) -> Iterator[None]:
    admin.execute(
        "CREATE FUNCTION slow_claim() RETURNS trigger LANGUAGE plpgsql AS "
        f"$$ BEGIN PERFORM pg_sleep({SLOW_SECONDS}); RETURN NULL; END $$"
    )
    try:
        admin.execute(
            "CREATE TRIGGER slow_claim AFTER UPDATE ON provisioning_cluster FOR EACH ROW "
            f"WHEN (NEW.id = '{cluster_id}' AND NEW.lease_epoch > OLD.lease_epoch) EXECUTE FUNCTION slow_claim()"
        )
        yield
    finally:
        admin.execute("DROP FUNCTION slow_claim() CASCADE")


def poll_until[Found](check: Callable[[], Found | None]) -> Found:
    """Return the first result that is not None. Polls often, because the awaited state is brief."""
    deadline = time.monotonic() + 60
    while (result := check()) is None:
        assert time.monotonic() < deadline, "timed out"
        time.sleep(SLOW_SECONDS / 10)
    return result
