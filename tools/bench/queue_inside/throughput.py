"""Items per second, and their CPU time."""

from __future__ import annotations

import os
import time
from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass, field
from uuid import UUID

import psycopg
from procrastinate import App

from provisioning import workqueue
from provisioning.reconciler.periodic import MAX_NOTIFICATIONS
from tests.factories import Person
from tools.bench.baselines import queue_peers
from tools.bench.queue_inside.processes import Server, Worker, Workers, await_value, wait_until
from tools.bench.queue_inside.rows import (
    analyze_tables,
    create_cluster,
    is_due,
    is_open,
    make_owner,
    postpone_all,
    request_change,
)
from tools.bench.queue_region import (
    IDLE,
    redis_client,
)
from tools.bench.support.formatting import (
    format_median,
    judge_at_least,
)
from tools.bench.support.pairs import (
    ratio_of,
)

# Organizations that share the clusters of the throughput rounds.
ORGANIZATIONS = 20
# Items per round, chosen for rounds of two to five seconds.
OPERATIONS, RECONCILIATIONS, MESSAGES, JOBS = 300, 600, 2000, 600


class Side(ABC):
    """A kind of work item that is submitted many times and processed by a worker."""

    name: str
    size: int

    def __init__(self, worker: Worker) -> None:
        self.worker = worker

    @abstractmethod
    def submit(self) -> None:
        """Submit `size` items, each in its own call and transaction."""

    @abstractmethod
    def wait(self) -> None:
        """Wait until all items are processed and recorded."""

    def prepare_drain(self) -> None:  # noqa: B027 - optional hook
        """Do what background processes would do for a backlog."""


class Operations(Side):
    """Accepted changes. Each writes an operation with steps, an audit event and the cluster row, then the result."""

    name, size = "operation (change → succeeded)", OPERATIONS

    def __init__(self, worker: Worker, owned: Sequence[tuple[Person, UUID]]) -> None:
        super().__init__(worker)
        self._owned = owned

    def submit(self) -> None:
        for person, cluster_id in self._owned[: self.size]:
            request_change(person, cluster_id)

    def wait(self) -> None:
        wait_until(lambda: not is_open(), "The operations")

    def prepare_drain(self) -> None:
        # The clock process sends these notifications for due rows at every tick.
        for _ in range(MAX_NOTIFICATIONS):
            workqueue.notify(self._owned[0][1])


class Reconciliations(Operations):
    """Enqueued clusters. Each row is a durable queue entry, which is claimed under a lease and records the result."""

    name, size = "reconciliation (row due → result recorded)", RECONCILIATIONS

    def submit(self) -> None:
        for _, cluster_id in self._owned[: self.size]:
            workqueue.enqueue(cluster_id)

    def wait(self) -> None:
        wait_until(lambda: not is_due(), "The reconciliations")


class Messages(Side):
    """Celery alone: nothing durable, nothing recorded."""

    name, size = "bare Celery, no-op", MESSAGES

    def __init__(self, worker: Worker) -> None:
        super().__init__(worker)
        self._redis, self._submitted = redis_client(), 0

    def submit(self) -> None:
        self._submitted += self.size
        for _ in range(self.size):
            queue_peers.noop.delay(self._submitted)

    def wait(self) -> None:
        await_value(self._redis, queue_peers.DONE)


class Jobs(Side):
    """procrastinate: the row is the queue entry and records the result."""

    name, size = "procrastinate, no-op", JOBS

    def __init__(self, worker: Worker, app: App) -> None:
        super().__init__(worker)
        self._task = app.tasks["bare.noop"]
        self._session = psycopg.connect(os.environ[queue_peers.DATABASE_VARIABLE], autocommit=True)

    def submit(self) -> None:
        for number in range(self.size):
            self._task.defer(number=number)

    def wait(self) -> None:
        wait_until(lambda: not self._is_open(), "The jobs")

    def prepare_drain(self) -> None:
        # Refresh the statistics, so that stale query plans do not slow procrastinate down.
        self._session.execute("ANALYZE procrastinate_jobs")

    def _is_open(self) -> bool:
        found = self._session.execute(
            "SELECT EXISTS (SELECT FROM procrastinate_jobs WHERE status IN ('todo', 'doing'))"
        ).fetchone()
        return bool(found and found[0])


@dataclass
class Figures:
    """One side's results per round: rates per second, and CPU milliseconds per item."""

    concurrent: list[float] = field(default_factory=list)
    submitted: list[float] = field(default_factory=list)
    drained: list[float] = field(default_factory=list)
    worker_ms: list[float] = field(default_factory=list)
    server_ms: list[float] = field(default_factory=list)

    def concurrent_round(self, side: Side) -> None:
        """Submit items while the worker processes them."""
        postpone_all()
        started = time.monotonic()
        side.submit()
        side.wait()
        self.concurrent.append(side.size / (time.monotonic() - started))

    def drain_round(self, side: Side, server: Server) -> None:
        """Submit items while the worker is paused, then let it drain the queue."""
        postpone_all()
        with side.worker.paused():
            started = time.monotonic()
            side.submit()
            self.submitted.append(side.size / (time.monotonic() - started))
            side.prepare_drain()
            worker, database = side.worker.cpu_seconds, server.cpu_seconds
            started = time.monotonic()
        side.wait()
        self.drained.append(side.size / (time.monotonic() - started))
        self.worker_ms.append((side.worker.cpu_seconds - worker) / side.size * 1000)
        self.server_ms.append((server.cpu_seconds - database) / side.size * 1000)


def throughput(workers: Workers, app: App, rounds: int, scale: float) -> None:
    """Run interleaved rounds of all sides. Ratios compare results from the same round."""
    people = [make_owner() for _ in range(ORGANIZATIONS)]
    owned = [
        (people[number % ORGANIZATIONS], number) for number in range(int(max(OPERATIONS, RECONCILIATIONS) * scale))
    ]
    clusters = [(person, create_cluster(person, IDLE)) for person, _ in owned]
    wait_until(lambda: not is_open(), "The clusters' creation")
    sides: list[Side] = [
        Operations(workers.product, clusters),
        Reconciliations(workers.product, clusters),
        Messages(workers.celery),
        Jobs(workers.procrastinate, app),
    ]
    for side in sides:
        side.size = int(side.size * scale)
    postpone_all()
    analyze_tables()
    server = Server()
    figures = {side.name: Figures() for side in sides}
    for number in range(-1, rounds):  # the first one warms up
        for side in sides if number % 2 else reversed(sides):
            figures[side.name].concurrent_round(side)
            figures[side.name].drain_round(side, server)
        if number < 0:
            figures = {side.name: Figures() for side in sides}
    _show_throughput(figures)


def _show_throughput(figures: dict[str, Figures]) -> None:
    print("### Durable throughput, per second\n")
    print("| side | concurrent | submit only | drain only | CPU ms each: worker + PostgreSQL |")
    print("|---|---|---|---|---|")
    for name, result in figures.items():
        cpu = f"{format_median(result.worker_ms, digits=2)} + {format_median(result.server_ms, digits=2)}"
        rates = " | ".join(map(format_median, (result.concurrent, result.submitted, result.drained)))
        print(f"| {name} | {rates} | {cpu} |")
    operation, reconciliation, bare, job = figures.values()
    print("\n| ratio | concurrent | drain only | goal, concurrent |\n|---|---|---|---|")
    for title, measured, other, goal in (
        ("reconciliation : bare Celery", reconciliation, bare, 0.6),
        ("reconciliation : procrastinate", reconciliation, job, 1),
        ("operation : bare Celery", operation, bare, None),
        ("operation : procrastinate", operation, job, None),
    ):
        concurrent = ratio_of(measured.concurrent, other.concurrent)
        verdict = judge_at_least(concurrent.median, goal, "x") if goal else ""
        print(f"| {title} | {concurrent} | {ratio_of(measured.drained, other.drained)} | {verdict} |")
    print(flush=True)
