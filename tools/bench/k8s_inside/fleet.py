"""A fleet: its idle cost, drift, a cold start and deletions."""

from __future__ import annotations

import argparse
import math
import os
import random
import re
import statistics
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import psycopg

from common.errors import Temporary
from embedded.database import SUPERUSER
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import (
    CLAIM,
    CONFIG_MAP,
    NAMESPACE,
    SERVICE,
    Kind,
    Object,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.names import namespace_of
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.reconciler.delays import MAX_BACKOFF_SECONDS
from provisioning.services.stale_database import LONGEST_TRANSACTION
from tools.bench.k8s_inside.context import BenchContext, list_namespaces, run_when_idle
from tools.bench.k8s_inside.tables import format_counts, print_heading, print_row, print_separator
from tools.bench.k8s_sides.metrics import (
    FLOWPLANE,
    AuditedRequest,
    wait_until,
)
from tools.bench.k8s_sides.peers import (
    BareSide,
)
from tools.bench.k8s_sides.product import (
    Product,
    create,
    delete,
    new_person,
)
from tools.bench.support.formatting import (
    format_median,
    format_percentiles,
    judge_at_most,
)
from tools.bench.support.pairs import percentile
from tools.bench.support.sizes import sized

VOLUME = Kind("PersistentVolume", "persistentvolumes", "v1", is_namespaced=False)
# A fleet grows in blocks of this size, so that each block converges within the timeout.
GROWTH = 500
DELETED = 100
DRIFTS = sized(100, tiny=4)
# The objects to delete or edit: name, kind, the part to compare, and the edit.
DRIFTING: tuple[tuple[str, Kind, Callable[[Object], object], Object], ...] = (
    ("gateway", SERVICE, lambda item: item["spec"]["selector"], {"spec": {"selector": {"nobody": "here"}}}),
    ("token-keys", CONFIG_MAP, lambda item: item["data"], {"data": {"certs": "{}"}}),
)
# The number of single creations that are timed at each fleet size.
EXTRA_TENANTS = sized(9, tiny=1)


def fleet(context: BenchContext) -> None:
    """Measure idle fleets of growing size, then drift repair, a cold start and deletions."""
    product, options = context.product, context.options
    sizes = [*(step for step in sorted(options.steps) if step < options.tenants), options.tenants]
    results, creations = [], []
    with context.parts.measuring("idle fleets"):
        for size in sizes:
            while (missing := size - len(product.tenants)) > 0:
                product.provision(min(missing, GROWTH))
                product.await_idle()
            results.append(_idle(context))
            # Print immediately: the run may be stopped before a large fleet is finished.
            counted = Counter(f"{request.verb} {request.kind}" for request in results[-1].requests)
            print(f"At {size}: {format_counts(counted)}.", flush=True)
            creations.append(
                [
                    run_when_idle(product, lambda: product.provision(1), pause=False).seconds
                    for _ in range(EXTRA_TENANTS)
                ]
            )
    if finished := len(creations):
        _show_idle(sizes[:finished], results[:finished], creations, options)
    if options.regions > 1:
        return
    with context.parts.measuring("drift"):
        _show_drift(context)
    with context.parts.measuring("a cold start"):
        _show_cold_start(context)
    with context.parts.measuring("deletions"):
        _show_deletion(context)


@dataclass
class IdleSample:
    """Measurements of an idle fleet."""

    seconds: float
    requests: Sequence[AuditedRequest]
    statements: int
    cpu: Mapping[str, float]
    memory: Mapping[str, float]


def _idle(context: BenchContext) -> IdleSample:
    product, seconds = context.product, context.options.minutes * 60
    # The region record keeps being rewritten until the last change is this old.
    rewrite_seconds = (LONGEST_TRANSACTION + PERIODIC_JOBS[0].interval).total_seconds() + 1
    # Each cluster is also checked once more after its creation, which is no cost of being idle.
    time.sleep(sized(MAX_BACKOFF_SECONDS + rewrite_seconds, tiny=0))
    offset, before = context.audit.offset(), product.costs()
    with _statements() as counted:
        time.sleep(seconds)
    spent = product.costs() - before
    return IdleSample(seconds, context.audit.since(offset, FLOWPLANE), counted[0], spent.by_name, product.memory())


_STATEMENT = re.compile(r"LOG:  (?:statement|execute [^:]*): (?!BEGIN|COMMIT)")


@contextmanager
def _statements() -> Iterator[list[int]]:
    """Log all statements during the block. The yielded list then holds their count, without BEGIN and COMMIT."""
    path = Path(os.environ["BENCH_LOGS"]) / "postgres.log"
    counted: list[int] = []
    with psycopg.connect(
        f"host={os.environ['BENCH_POSTGRES']} user={SUPERUSER} dbname=postgres", autocommit=True
    ) as session:
        session.execute("ALTER SYSTEM SET log_statement = 'all'")
        session.execute("SELECT pg_reload_conf()")
        start = path.stat().st_size
        yield counted
        text = path.read_bytes()[start:].decode(errors="replace")
        counted.append(len(_STATEMENT.findall(text)))
        session.execute("ALTER SYSTEM RESET log_statement")
        session.execute("SELECT pg_reload_conf()")


def _show_idle(
    sizes: Sequence[int],
    results: Sequence[IdleSample],
    creations: Sequence[Sequence[float]],
    options: argparse.Namespace,
) -> None:
    def exponent(values: Sequence[float]) -> str:
        return f"{_exponent(sizes, values):.2f}" if len(sizes) > 1 and min(values) > 0 else ""

    about = f"{options.minutes:g} minutes at each number of tenants; b of cost = a·N^b by least squares"
    print_heading("Idle", about, *([f"{options.regions} regions"] if options.regions > 1 else []))
    print_row("figure", *(f"{size} tenants" for size in sizes), "b", "goal")
    print_separator(len(sizes) + 3)
    rates = [len(sample.requests) / sample.seconds for sample in results]
    print_row("API requests/s", *(f"{rate:.2f}" for rate in rates), exponent(rates), judge_at_most(max(rates), 2))
    writes = [sum(1 for request in sample.requests if request.is_write) for sample in results]
    print_row("writes", *writes, "", judge_at_most(max(writes), 0))
    of_tenants = [
        sum(1 for request in sample.requests if request.is_write and request.namespace.startswith("fp-"))
        for sample in results
    ]
    print_row("of them in tenants' namespaces", *of_tenants, "", judge_at_most(max(of_tenants), 0))
    statements = [sample.statements / sample.seconds for sample in results]
    print_row("SQL statements/s", *(f"{rate:.1f}" for rate in statements), exponent(statements), "")
    for name in results[0].cpu:
        cpu = [sample.cpu[name] / sample.seconds * 100 for sample in results]
        print_row(f"CPU of {name}", *(f"{share:.2f} %" for share in cpu), exponent(cpu), "")
    for name in results[0].memory:
        memory = [sample.memory[name] for sample in results]
        print_row(f"PSS of {name}", *(f"{size:.0f} MB" for size in memory), exponent(memory), "")
    waits = [statistics.median(runs) for runs in creations]
    about = f"one more tenant, accepted → last object (n={EXTRA_TENANTS})"
    goal = f"b {judge_at_most(_exponent(sizes, waits), 0.15)}" if exponent(waits) else ""
    print_row(about, *(format_median(runs, " s", 2) for runs in creations), exponent(waits), goal)


def _exponent(sizes: Sequence[int], values: Sequence[float]) -> float:
    """Return b in value = a * size ** b, by least squares of the logarithms."""
    return statistics.linear_regression([math.log(size) for size in sizes], [math.log(value) for value in values]).slope


def _show_drift(context: BenchContext) -> None:
    """Delete or edit objects of random tenants, and time their repair."""
    product, rng = context.product, random.Random(1)
    durations: dict[str, list[float]] = {"deleted": [], "edited": []}
    for number in range(DRIFTS):
        _, cluster_id = rng.choice(product.tenants)
        name, kind, part, edit = DRIFTING[number % 2]
        namespace = namespace_of(cluster_id)
        original = product.api.get(kind, namespace, name)
        assert original is not None

        def is_repaired() -> bool:
            current = product.api.get(kind, namespace, name)  # noqa: B023
            return current is not None and part(current) == part(original)  # noqa: B023

        started = time.time()
        if number // 2 % 2:
            product.api.merge(kind, namespace, name, edit)
        else:
            product.api.delete(kind, namespace, name, uid=str(meta(original)["uid"]))
        wait_until(is_repaired, f"{kind.name} {name}", every=0.02)
        durations["edited" if number // 2 % 2 else "deleted"].append(time.time() - started)
    print_heading(f"Drift at {len(product.tenants)} tenants", f"{DRIFTS} objects changed in sequence")
    for change, runs in durations.items():
        p50, p99 = (judge_at_most(percentile(runs, share), goal, " s") for share, goal in ((0.5, 2), (0.99, 10)))
        print(f"- {change}, until repaired: {format_percentiles(runs, 's', 2)} (p50 {p50}; p99 {p99})", flush=True)


def _show_cold_start(context: BenchContext) -> None:
    """Restart Flowplane, and time how long it takes to serve a new tenant and to observe all tenants."""
    product = context.product
    product.await_idle()
    product.stop()
    offset, started = context.audit.offset(), time.time()
    product.start()
    fresh = new_person()
    cluster_id = create(fresh)
    served = context.audit.await_applied(offset, FLOWPLANE, {namespace_of(cluster_id)})
    product.tenants.append((fresh, cluster_id))
    product.await_idle()
    requests = context.audit.since(offset, FLOWPLANE)
    observations = [
        request
        for request in requests
        if request.namespace.startswith("fp-") and request.namespace != namespace_of(cluster_id)
    ]
    last = max((request.finished_at for request in observations), default=started) - started
    others = Counter(
        f"{request.verb} {request.kind}" for request in requests if not request.namespace.startswith("fp-")
    )
    print_heading(f"A cold start at {len(product.tenants)} tenants")
    print_row("figure", "measured", "goal")
    print_separator(3)
    first = max(served.values()) - started
    print_row("a new tenant's last object", f"{first:.1f} s after the start", judge_at_most(first, 5, " s"))
    print_row(
        "all tenants observed",
        f"{last:.0f} s after the start, {len(observations)} requests",
        judge_at_most(last, 90, " s"),
    )
    print_row("other requests", f"{others.total()} ({format_counts(others)})", judge_at_most(others.total(), 49))


class NamespaceDeletions:
    """Records namespace deletion times with a watch, so that no side's own polling affects the result.

    `kubectl wait` checks objects in sequence at five requests a second, so it lags behind with a hundred of them.
    """

    def __init__(self, api: Api) -> None:
        self._gone: dict[str, float] = {}
        version = api.find(NAMESPACE, is_metadata_only=True).resource_version
        threading.Thread(target=self._follow, args=[api, version], daemon=True).start()

    def _follow(self, api: Api, version: str) -> None:
        with suppress(Temporary):
            # The server closes each watch after a minute, and deletions can take longer.
            while True:
                for event, item in api.watch(NAMESPACE, "", version):
                    version = str(meta(item)["resourceVersion"])
                    if event == "DELETED":
                        self._gone[name_in(item)] = time.time()

    def await_last(self, names: Collection[str]) -> float:
        """Wait until all these namespaces are deleted, and return the Unix time of the last deletion."""
        wait_until(lambda: self._gone.keys() >= set(names), "Deletion of all namespaces")
        return max(self._gone[name] for name in names)


def _show_deletion(context: BenchContext) -> None:
    """Time the deletion of many tenants, against `kubectl delete namespace` and a bare client."""
    product, options = context.product, context.options
    count = min(DELETED, options.tenants)
    product.await_idle()
    bare = BareSide(context.folder, context.template)
    with product.paused():
        by_kubectl, by_client = (bare.provision(count).tenants for _ in range(2))
    product.await_idle()
    product.postpone()
    to_delete, product.tenants = product.tenants[:count], product.tenants[count:]
    namespaces = {namespace_of(cluster_id) for _, cluster_id in to_delete}
    deletions, offset, started = NamespaceDeletions(product.api), context.audit.offset(), time.time()
    for person, cluster_id in to_delete:
        delete(person, cluster_id)
    accepted = time.time() - started
    gone = deletions.await_last(namespaces) - started
    product.await_idle()
    finished = time.time() - started
    requests = context.audit.since(offset, FLOWPLANE)
    last = (
        max(request.finished_at for request in requests if (request.verb, request.kind) == ("delete", "namespaces"))
        - started
    )
    counted = Counter(f"{request.verb} {request.kind}" for request in requests)
    left = _count_remaining(product, namespaces)
    with product.paused():
        deletions, started = NamespaceDeletions(product.api), time.time()
        subprocess.run(["kubectl", "delete", "namespace", *by_kubectl], check=True, stdout=subprocess.DEVNULL)
        kubectl = deletions.await_last(by_kubectl) - started
        existing = {name_in(item): item for item in product.api.find(NAMESPACE, is_metadata_only=True).items}
        deletions, started = NamespaceDeletions(product.api), time.time()
        for name in by_client:
            product.api.delete(NAMESPACE, "", name, uid=str(meta(existing[name])["uid"]))
        client_requested = time.time() - started
        client = deletions.await_last(by_client) - started
    print_heading(f"Deleting {count} tenants at once, until the last namespace is gone")
    print_row("figure", "measured", "goal")
    print_separator(3)
    print_row(
        "Flowplane, from the first change",
        f"{gone:.1f} s (accepted after {accepted:.1f}, requested after {last:.1f})",
        "",
    )
    print_row("… requests per tenant", f"{len(requests) / count:.1f} ({format_counts(counted)})", "")
    print_row("`kubectl delete namespace`", f"{kubectl:.1f} s", "")
    print_row("Flowplane : kubectl", f"{gone / kubectl:.2f}x", judge_at_most(gone / kubectl, 1.1, "x"))
    print_row("bare client", f"{client:.1f} s (requested after {client_requested:.1f})", "")
    print_row("Flowplane : bare client", f"{gone / client:.2f}x", "")
    print_row("all deletions finished", f"{finished:.1f} s", "")
    print_row("left: namespaces, claims, volumes", ", ".join(map(str, left)), judge_at_most(sum(left), 0))


def _count_remaining(product: Product, namespaces: set[str]) -> tuple[int, int, int]:
    claims = [
        item for item in product.api.find(CLAIM, is_metadata_only=True).items if meta(item)["namespace"] in namespaces
    ]
    volumes = [item for item in product.api.find(VOLUME).items if item["spec"]["claimRef"]["namespace"] in namespaces]
    return len(namespaces & list_namespaces(product)), len(claims), len(volumes)
