"""The time from enqueue to start: on idle workers, and behind another organization's backlog."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from uuid import UUID, uuid4

from django.db import transaction

from provisioning.domain.enums import OPEN_STATES
from provisioning.models import Operation
from provisioning.services.cluster.clusters import restart_cluster
from tests.factories import Person
from tools.bench.baselines import queue_peers
from tools.bench.queue_inside.processes import IDLE_SECONDS, Workers, await_value, wait_until
from tools.bench.queue_inside.rows import analyze_tables, create_cluster, is_due, is_open, make_owner, request_change
from tools.bench.queue_region import (
    DELAY_SECONDS,
    REPORTING,
    SLOW,
    redis_client,
    started_key,
)
from tools.bench.support.formatting import (
    format_median,
    format_percentiles,
    judge_at_most,
)
from tools.bench.support.pairs import (
    percentile,
)

FIFO_PROBES = 3


@dataclass
class Latencies:
    """Milliseconds of each probe."""

    from_call: list[float] = field(default_factory=list)
    from_commit: list[float] = field(default_factory=list)
    bare_start: list[float] = field(default_factory=list)
    bare_trip: list[float] = field(default_factory=list)


def latency(probes: int) -> None:
    """Time an idle worker from a change, and from its commit, to the first region call. Compare with bare Celery."""
    person, redis, latencies = make_owner(), redis_client(), Latencies()
    cluster_id = create_cluster(person, REPORTING)
    wait_until(lambda: not is_open(), "The first operation")

    def flowplane() -> None:
        wait_until(lambda: not is_open() and not is_due(), "The operation")
        redis.delete(started_key(cluster_id))
        time.sleep(IDLE_SECONDS)
        committed: list[float] = []
        called = time.time()
        with transaction.atomic():
            transaction.on_commit(lambda: committed.append(time.time()))  # the first hook: the message comes after it
            restart_cluster(actor=person.actor, cluster_id=cluster_id)
        started = await_value(redis, started_key(cluster_id))
        latencies.from_call.append((started - called) * 1000)
        latencies.from_commit.append((started - committed[0]) * 1000)

    def bare() -> None:
        key = f"bench.ping.{uuid4()}"
        time.sleep(IDLE_SECONDS)
        called = time.time()
        queue_peers.ping.delay(key)
        started = await_value(redis, key)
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
    p50, p99 = (percentile(latencies.from_commit, share) for share in (0.5, 0.99))
    goals = f"p50 {judge_at_most(p50, 20, ' ms')}; p99 {judge_at_most(p99, 100, ' ms')}"
    print(f"| the change's commit ({goals}) | {format_percentiles(latencies.from_commit, 'ms')} |")
    print(
        f"| the call that writes the change, with its transaction | {format_percentiles(latencies.from_call, 'ms')} |"
    )
    print(f"| bare Celery: `delay()` | {format_percentiles(latencies.bare_start, 'ms')} |")
    print(
        f"| bare Celery: `delay()`, and back by a Redis list | {format_percentiles(latencies.bare_trip, 'ms')} |\n",
        flush=True,
    )


def fairness(workers: Workers, backlog: int, probes: int) -> None:
    """Time one organization's creations while another has a large backlog."""
    busy, other, redis = make_owner(), make_owner(), redis_client()
    analyze_tables()
    with workers.product.paused():
        clusters = [create_cluster(busy, SLOW) for _ in range(backlog + backlog // 5)]
    latencies: list[float] = []
    waiting: list[int] = []
    while len(latencies) < probes:
        if (ahead := _count_open(busy)) < backlog:
            _refill_backlog(workers, busy, clusters)
            continue
        waiting.append(ahead)
        called = time.time()
        latencies.append(await_value(redis, started_key(create_cluster(other, REPORTING))) - called)
        time.sleep(IDLE_SECONDS)
    wait_until(lambda: not is_open(), "The backlog")
    first_in_first_out = []
    for _ in range(FIFO_PROBES):
        key = f"bench.ping.{uuid4()}"
        for _ in range(backlog):
            queue_peers.nap.delay(DELAY_SECONDS)
        called = time.time()
        queue_peers.ping.delay(key)
        first_in_first_out.append(await_value(redis, key) - called)
    p99 = percentile(latencies, 0.99)
    print("### Another organization's create behind a backlog\n")
    print(f"| at least {min(waiting):,} operations of one organization wait, {DELAY_SECONDS * 1000:.0f} ms each | |")
    print("|---|---|")
    print(
        f"| call → the reconciliation's first line (p99 {judge_at_most(p99, 2, ' s')}) | "
        f"p50 {percentile(latencies, 0.5):.3f}, p99 {p99:.3f}, max {max(latencies):.3f} s (n={len(latencies)}) |"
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
                request_change(person, cluster_id)
