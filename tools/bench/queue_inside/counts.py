"""The statements for each item."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from typing import Any

from django.db import connection
from django.test.utils import CaptureQueriesContext
from procrastinate import App, PsycopgConnector

from provisioning import reconciler, workqueue
from tools.bench.baselines import queue_peers
from tools.bench.queue_inside.processes import Workers, wait_until
from tools.bench.queue_inside.rows import create_cluster, is_due, is_open, make_owner, request_change
from tools.bench.queue_region import (
    IDLE,
)


class CountingConnector(PsycopgConnector):
    """Counts the statements that procrastinate itself sends."""

    statements = 0

    async def execute_query_async(self, *arguments: Any, **named: Any) -> None:
        self.statements += 1
        await super().execute_query_async(*arguments, **named)

    async def execute_query_one_async(self, *arguments: Any, **named: Any) -> dict[str, Any]:
        self.statements += 1
        found: dict[str, Any] = await super().execute_query_one_async(*arguments, **named)
        return found

    async def execute_query_all_async(self, *arguments: Any, **named: Any) -> list[dict[str, Any]]:
        self.statements += 1
        found: list[dict[str, Any]] = await super().execute_query_all_async(*arguments, **named)
        return found


def counts(workers: Workers, app: App) -> None:
    """Print exact statement counts, without BEGIN and COMMIT."""
    person = make_owner()
    cluster_id = create_cluster(person, IDLE)
    wait_until(lambda: not is_open() and not is_due(), "The first operation")
    with workers.product.paused():
        requested = _statements(lambda: request_change(person, cluster_id))
        processed = _statements(lambda: reconciler.reconcile_once(cluster_id))
        enqueued = _statements(lambda: workqueue.enqueue(cluster_id))
        reconciled = _statements(lambda: reconciler.reconcile_once(cluster_id))
    with workers.procrastinate.paused():
        few, many = (asyncio.run(_statements_of_jobs(app, number)) for number in (10, 30))
    print("### Statements (exact, without BEGIN and COMMIT)\n")
    print("| | to submit | to process and record |\n|---|---|---|")
    print(f"| operation | {requested} | {processed} |\n| reconciliation | {enqueued} | {reconciled} |")
    print(f"| procrastinate's job (its triggers write three more events) | 1 | {(many - few) / 20:g} |")
    print("| bare Celery | 0 | 0 |\n", flush=True)


def _statements(act: Callable[[], object]) -> int:
    with CaptureQueriesContext(connection) as captured:
        act()
    return sum(query["sql"] not in ("BEGIN", "COMMIT") for query in captured.captured_queries)


async def _statements_of_jobs(app: App, number: int) -> int:
    for index in range(number):
        await asyncio.to_thread(app.tasks["bare.noop"].defer, number=index)
    connector = CountingConnector(conninfo=os.environ[queue_peers.DATABASE_VARIABLE])
    with queue_peers.jobs.replace_connector(connector) as counted:
        async with counted.open_async():
            options: Any = {"wait": False, "install_signal_handlers": False, "listen_notify": False}
            await counted.run_worker_async(concurrency=1, **options)
    return connector.statements
