"""The in-process part of `tools.bench.queue`: request changes and measure the workers' latency and throughput."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import logging
import os
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, cast
from uuid import UUID, uuid4

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()

import psutil  # noqa: E402 - settings first, for all that follow
import psycopg  # noqa: E402
from django.db import connection, transaction  # noqa: E402
from django.test.utils import CaptureQueriesContext  # noqa: E402
from procrastinate import App, PsycopgConnector, SyncPsycopgConnector  # noqa: E402
from procrastinate.jobs import Status  # noqa: E402

from billing.models import Plan, Subscription  # noqa: E402
from provisioning import reconciler, services, workqueue  # noqa: E402
from provisioning.domain.enums import OPEN_STATES  # noqa: E402
from provisioning.domain.spec import ClusterRequest  # noqa: E402
from provisioning.models import Operation, Region  # noqa: E402
from provisioning.reconciler.periodic import MAX_NOTIFICATIONS  # noqa: E402
from tests.factories import Person, make_person  # noqa: E402
from tools.bench import queue_peers  # noqa: E402
from tools.bench.child import Child  # noqa: E402
from tools.bench.formatting import (  # noqa: E402
    describe_machine,
    format_median,
    format_percentiles,
)
from tools.bench.pairs import (  # noqa: E402
    percentile,
    ratio_of,
)
from tools.bench.queue_region import (  # noqa: E402
    BACKEND,
    DELAY_SECONDS,
    IDLE,
    REPORTING,
    SLOW,
    redis_client,
    started_key,
)

CELERY = [str(Path(sys.executable).with_name("celery"))]
# As embedded.supervision starts the product's worker.
POOL = ["--pool", "threads", "--concurrency", str(queue_peers.CONCURRENCY)]
QUIET = ["--without-gossip", "--without-mingle", "--without-heartbeat"]

TIMEOUT_SECONDS = 120.0
POLL_SECONDS = 0.01
# The pause between probes, so that the worker is idle and waiting on its broker.
IDLE_SECONDS = 0.05

# Organizations that share the clusters of the throughput rounds.
ORGANIZATIONS = 20
# Items per round, chosen for rounds of two to five seconds.
OPERATIONS, RECONCILIATIONS, MESSAGES, JOBS = 300, 600, 2000, 600
FIFO_PROBES = 3


# --- Workers ---


class Worker(Child):
    """A worker process, and the CPU time that it has used."""

    def __init__(self, argv: Sequence[str], log: Path) -> None:
        super().__init__(argv, log)
        self._process = psutil.Process(self.pid)

    @property
    def cpu_seconds(self) -> float:
        used = self._process.cpu_times()
        return float(used.user + used.system)


@dataclass
class Workers:
    """The three workers being compared."""

    product: Worker
    celery: Worker
    procrastinate: Worker

    @classmethod
    @contextmanager
    def running(cls) -> Iterator[Workers]:
        with ExitStack() as stack:
            folder = Path(os.environ[queue_peers.LOGS_VARIABLE])

            def start(name: str, argv: Sequence[str]) -> Worker:
                worker = Worker(argv, folder / f"{name}.log")
                stack.callback(worker.stop)
                return worker

            product = [*CELERY, "-A", "tools.bench.queue_region", "worker", *POOL, "--loglevel", "INFO", *QUIET]
            bare = [*CELERY, "-A", "tools.bench.queue_peers", "worker", *POOL, "--loglevel", "WARNING", *QUIET]
            yield cls(
                start("product", product),
                start("celery", bare),
                start("procrastinate", [sys.executable, "-m", "tools.bench.queue_peers"]),
            )


class Server:
    """PostgreSQL's processes. Sessions stay open, so that no CPU time goes uncounted."""

    def __init__(self) -> None:
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_backend_pid()")
            (backend,) = cursor.fetchone()
        self._postmaster = psutil.Process(backend).parent()

    @property
    def cpu_seconds(self) -> float:
        assert self._postmaster is not None
        times = self._postmaster.cpu_times()
        total = times.children_user + times.children_system  # include exited children, or the total could decrease
        for process in (self._postmaster, *self._postmaster.children()):
            with contextlib.suppress(psutil.NoSuchProcess):
                used = process.cpu_times()
                total += used.user + used.system
        return total


def _until(predicate: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not predicate():
        if time.monotonic() > deadline:
            raise TimeoutError(f"{what} timed out after {TIMEOUT_SECONDS:.0f} s")
        time.sleep(POLL_SECONDS)


# --- Rows ---


def _make_regions() -> None:
    for slug in (IDLE, REPORTING, SLOW):
        Region.objects.create(slug=slug, name=slug, backend=BACKEND, domain=f"{slug}.example")
    limits = {"max_clusters": 1_000_000, "max_members": 10, "max_credentials_per_cluster": 10}
    Plan.objects.create(slug="bench", name="Bench", **limits)


def _person() -> Person:
    person = make_person()
    Subscription.objects.create(organization=person.organization, plan_id="bench")
    return person


def _create(person: Person, region: str) -> UUID:
    request = ClusterRequest(name=f"c-{uuid4().hex[:12]}", stage="dev", region=region, size="small", channel="stable")
    with transaction.atomic():  # like every web request
        return services.create_cluster(actor=person.actor, request=request).cluster_id


def _request_change(person: Person, cluster_id: UUID) -> None:
    with transaction.atomic():
        services.revoke_access(actor=person.actor, cluster_id=cluster_id)


def _is_open() -> bool:
    with connection.cursor() as cursor:
        cursor.execute("SELECT EXISTS (SELECT FROM provisioning_operation WHERE state IN ('pending', 'running'))")
        return bool(cursor.fetchone()[0])


def _is_due() -> bool:
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT EXISTS (SELECT FROM provisioning_cluster WHERE due_at <= statement_timestamp()"
            " OR lease_expires_at IS NOT NULL)"
        )
        return bool(cursor.fetchone()[0])


def _analyze_tables() -> None:
    """Update the query planner's statistics while no work is queued, as autovacuum does on an idle system."""
    owner = os.environ[queue_peers.DATABASE_VARIABLE]
    with psycopg.connect(owner, dbname=str(connection.settings_dict["NAME"]), autocommit=True) as session:
        session.execute("VACUUM ANALYZE")


def _postpone_all() -> None:
    """Postpone all clusters by a day, so that a round processes only its own requests."""
    with connection.cursor() as cursor:
        cursor.execute("UPDATE provisioning_cluster SET due_at = statement_timestamp() + interval '1 day'")


# --- Enqueue to start ---


@dataclass
class Latencies:
    """Milliseconds of each probe."""

    from_call: list[float] = field(default_factory=list)
    from_commit: list[float] = field(default_factory=list)
    bare_start: list[float] = field(default_factory=list)
    bare_trip: list[float] = field(default_factory=list)


def latency(probes: int) -> None:
    """Time an idle worker from a change, and from its commit, to the first region call. Compare with bare Celery."""
    person, redis, latencies = _person(), redis_client(), Latencies()
    cluster_id = _create(person, REPORTING)
    _until(lambda: not _is_open(), "The first operation")

    def flowplane() -> None:
        _until(lambda: not _is_open() and not _is_due(), "The operation")
        redis.delete(started_key(cluster_id))
        time.sleep(IDLE_SECONDS)
        committed: list[float] = []
        called = time.time()
        with transaction.atomic():
            transaction.on_commit(lambda: committed.append(time.time()))  # the first hook: the message comes after it
            services.revoke_access(actor=person.actor, cluster_id=cluster_id)
        started = _await_value(redis, started_key(cluster_id))
        latencies.from_call.append((started - called) * 1000)
        latencies.from_commit.append((started - committed[0]) * 1000)

    def bare() -> None:
        key = f"bench.ping.{uuid4()}"
        time.sleep(IDLE_SECONDS)
        called = time.time()
        queue_peers.ping.delay(key)
        started = _await_value(redis, key)
        latencies.bare_trip.append((time.time() - called) * 1000)
        latencies.bare_start.append((started - called) * 1000)

    for probe in (flowplane, bare):  # warm up connections and query plans
        probe()
    latencies = Latencies()
    for number in range(probes):
        for probe in (flowplane, bare) if number % 2 else (bare, flowplane):
            probe()
    print("### Enqueue to start, idle\n")
    print("| from … to the reconciliation's (task's) first line | |\n|---|---|")
    print(f"| the change's commit (goal: p50 ≤ 20, p99 ≤ 100) | {format_percentiles(latencies.from_commit, 'ms')} |")
    print(
        f"| the call that writes the change, with its transaction | {format_percentiles(latencies.from_call, 'ms')} |"
    )
    print(f"| bare Celery: `delay()` | {format_percentiles(latencies.bare_start, 'ms')} |")
    print(
        f"| bare Celery: `delay()`, and back by a Redis list | {format_percentiles(latencies.bare_trip, 'ms')} |\n",
        flush=True,
    )


def _await_value(redis: Any, key: str) -> float:
    found = redis.brpop([key], timeout=int(TIMEOUT_SECONDS))
    if found is None:
        raise TimeoutError(f"{key} was not reported")
    return float(found[1])


# --- Throughput ---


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
            _request_change(person, cluster_id)

    def wait(self) -> None:
        _until(lambda: not _is_open(), "The operations")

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
        _until(lambda: not _is_due(), "The reconciliations")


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
        _await_value(self._redis, queue_peers.DONE)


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
        _until(lambda: not self._is_open(), "The jobs")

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
        _postpone_all()
        started = time.monotonic()
        side.submit()
        side.wait()
        self.concurrent.append(side.size / (time.monotonic() - started))

    def drain_round(self, side: Side, server: Server) -> None:
        """Submit items while the worker is paused, then let it drain the queue."""
        _postpone_all()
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
    people = [_person() for _ in range(ORGANIZATIONS)]
    owned = [
        (people[number % ORGANIZATIONS], number) for number in range(int(max(OPERATIONS, RECONCILIATIONS) * scale))
    ]
    clusters = [(person, _create(person, IDLE)) for person, _ in owned]
    _until(lambda: not _is_open(), "The clusters' creation")
    sides: list[Side] = [
        Operations(workers.product, clusters),
        Reconciliations(workers.product, clusters),
        Messages(workers.celery),
        Jobs(workers.procrastinate, app),
    ]
    for side in sides:
        side.size = int(side.size * scale)
    _postpone_all()
    _analyze_tables()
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
    print("\n| ratio | concurrent | drain only |\n|---|---|---|")
    for title, measured, other in (
        ("reconciliation : bare Celery (goal ≥ 0.6x)", reconciliation, bare),
        ("reconciliation : procrastinate (goal ≥ 1x)", reconciliation, job),
        ("operation : bare Celery", operation, bare),
        ("operation : procrastinate", operation, job),
    ):
        concurrent = ratio_of(measured.concurrent, other.concurrent)
        print(f"| {title} | {concurrent} | {ratio_of(measured.drained, other.drained)} |")
    print(flush=True)


# --- Counts ---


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
    person = _person()
    cluster_id = _create(person, IDLE)
    _until(lambda: not _is_open() and not _is_due(), "The first operation")
    with workers.product.paused():
        requested = _statements(lambda: _request_change(person, cluster_id))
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


# --- Fairness ---


def fairness(workers: Workers, backlog: int, probes: int) -> None:
    """Time one organization's creations while another has a large backlog."""
    busy, other, redis = _person(), _person(), redis_client()
    _analyze_tables()
    with workers.product.paused():
        clusters = [_create(busy, SLOW) for _ in range(backlog + backlog // 5)]
    latencies: list[float] = []
    waiting: list[int] = []
    while len(latencies) < probes:
        if (ahead := _count_open(busy)) < backlog:
            _refill_backlog(workers, busy, clusters)
            continue
        waiting.append(ahead)
        called = time.time()
        latencies.append(_await_value(redis, started_key(_create(other, REPORTING))) - called)
        time.sleep(IDLE_SECONDS)
    _until(lambda: not _is_open(), "The backlog")
    first_in_first_out = []
    for _ in range(FIFO_PROBES):
        key = f"bench.ping.{uuid4()}"
        for _ in range(backlog):
            queue_peers.nap.delay(DELAY_SECONDS)
        called = time.time()
        queue_peers.ping.delay(key)
        first_in_first_out.append(_await_value(redis, key) - called)
    p99 = percentile(latencies, 0.99)
    print("### Another organization's create behind a backlog\n")
    print(f"| at least {min(waiting):,} operations of one organization wait, {DELAY_SECONDS * 1000:.0f} ms each | |")
    print("|---|---|")
    print(
        f"| call → the reconciliation's first line (goal: p99 ≤ 2 s) | p50 {percentile(latencies, 0.5):.3f}, "
        f"p99 {p99:.3f}, max {max(latencies):.3f} s (n={len(latencies)}) |"
    )
    print(
        f"| bare Celery, the same backlog in one queue | {format_median(first_in_first_out, ' s', 1)} |\n", flush=True
    )


def _count_open(person: Person) -> int:
    return Operation.objects.filter(organization=person.organization, state__in=OPEN_STATES).count()


def _refill_backlog(workers: Workers, person: Person, clusters: Sequence[UUID]) -> None:
    """Request a new change for every cluster that has no open operation."""
    with workers.product.paused():
        busy = set(
            Operation.objects.filter(organization=person.organization, state__in=OPEN_STATES).values_list(
                "cluster_id", flat=True
            )
        )
        for cluster_id in clusters:
            if cluster_id not in busy:
                _request_change(person, cluster_id)


# --- Main ---


def main() -> int:
    """Start the workers, run the selected measurements, print the results and stop the workers."""
    options = _arguments()
    logging.getLogger("procrastinate").setLevel(logging.WARNING)  # otherwise every submitted job logs a line
    _make_regions()
    database = SyncPsycopgConnector(conninfo=os.environ[queue_peers.DATABASE_VARIABLE])
    with queue_peers.jobs.replace_connector(database) as app, app.open():
        app.schema_manager.apply_schema()
        with Workers.running() as workers:
            _show_conditions()
            _warm_up(app)
            if options.only in ("", "latency"):
                latency(options.probes)
            if options.only in ("", "throughput"):
                counts(workers, app)
                throughput(workers, app, options.rounds, options.scale)
            if options.only in ("", "fairness"):
                fairness(workers, options.backlog, options.fairness_probes)
    return 0


def _warm_up(app: App) -> None:
    """Wait until every worker has processed one item."""
    _create(_person(), IDLE)
    queue_peers.ping.delay("bench.warm")
    job = app.tasks["bare.noop"].defer(number=0)
    _until(lambda: not _is_open(), "The product's worker")
    _await_value(redis_client(), "bench.warm")
    _until(lambda: app.job_manager.get_job_status(job) == Status.SUCCEEDED, "The procrastinate worker")


def _show_conditions() -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT version(), current_setting('synchronous_commit'), current_setting('fsync')")
        version, synchronous, fsync = cursor.fetchone()
    server = " ".join(cast(str, version).split()[:2])
    print(f"{describe_machine()}; {server}, synchronous_commit {synchronous}, fsync {fsync}; Redis in memory.")
    print(f"Each worker one process with {queue_peers.CONCURRENCY} threads (procrastinate: as many jobs at once).\n")


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tools.bench.queue")
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--scale", type=float, default=1.0, help="round size factor; below 1 only for smoke tests")
    parser.add_argument("--probes", type=int, default=200, help="number of latency probes")
    parser.add_argument("--backlog", type=int, default=1000)
    parser.add_argument("--fairness-probes", type=int, default=40)
    parser.add_argument("--only", choices=["", "latency", "throughput", "fairness"], default="")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
