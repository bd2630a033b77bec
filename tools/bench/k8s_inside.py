"""The measurements of `tools.bench.k8s`. Runs as a Django process inside the testbed."""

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
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from uuid import UUID

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()

import psycopg  # noqa: E402 - settings first, for all that follow
from django.conf import settings  # noqa: E402

from common.errors import Temporary  # noqa: E402
from embedded.database import SUPERUSER  # noqa: E402
from provisioning.backends.kubernetes.api import Api  # noqa: E402
from provisioning.backends.kubernetes.kinds import CLAIM, CONFIG_MAP, NAMESPACE, SERVICE, Kind, Object, meta, name_in  # noqa: E402
from provisioning.backends.kubernetes.names import namespace_of  # noqa: E402
from provisioning.management.commands.clock import REGION_RECORD_EVERY_SECONDS, TICK_SECONDS  # noqa: E402
from provisioning.services.stale_database import LONGEST_TRANSACTION  # noqa: E402
from tools.bench import k8s_product  # noqa: E402
from tools.bench.formatting import (  # noqa: E402
    describe_machine,
    format_median,
    format_percentiles,
)
from tools.bench.k8s import options_parser  # noqa: E402
from tools.bench.k8s_metrics import (  # noqa: E402
    FLOWPLANE,
    REGIONS,
    AuditedRequest,
    AuditLog,
    audit_logs,
    control_planes,
    cpu_seconds,
    planes,
    testbed_home,
    wait_until,
)
from tools.bench.k8s_peers import (  # noqa: E402
    DEFINITION,
    BareSide,
    HelmSide,
    KopfSide,
    KubectlSide,
    ProvisionResult,
    write_template,
)
from tools.bench.k8s_product import (  # noqa: E402
    Product,
    create,
    delete,
    new_person,
)
from tools.bench.pairs import (  # noqa: E402
    interleaved,
    ratio_of,
)

VOLUME = Kind("PersistentVolume", "persistentvolumes", "v1", is_namespaced=False)
# A fleet grows in blocks of this size, so that each block converges within the timeout.
GROWTH = 500
# Helm takes half a second per tenant, and this many are enough to measure its rate.
HELM_BLOCK = 8
DELETED = 100
DRIFTS = 100
# The objects to delete or edit: name, kind, the part to compare, and the edit.
DRIFTING: tuple[tuple[str, Kind, Callable[[Object], object], Object], ...] = (
    ("gateway", SERVICE, lambda item: item["spec"]["selector"], {"spec": {"selector": {"nobody": "here"}}}),
    ("token-keys", CONFIG_MAP, lambda item: item["data"], {"data": {"certs": "{}"}}),
)
# The number of single creations that are timed at each fleet size.
EXTRA_TENANTS = 9
PROBES = 20


@dataclass
class BenchContext:
    """The context shared by all figures."""

    options: argparse.Namespace
    product: Product
    audit: AuditLog
    folder: Path
    domain: str

    @property
    def template(self) -> Path:
        return self.folder / "template.json"


def main() -> None:
    """Measure the figure that the arguments name."""
    options = options_parser().parse_args()
    (figure,) = options.figure
    folder, domain = k8s_product.kubeconfigs(), "engines.test"
    k8s_product.make_regions(options.regions, domain)
    for region in REGIONS[: options.regions]:  # the first request of a benchmark account creates the audit log
        k8s_product.unthrottled_api(folder / f"{region}.yaml").find(NAMESPACE)
    audit = AuditLog(*audit_logs())
    apis = [k8s_product.unthrottled_api(plane / "admin.kubeconfig") for plane in planes(testbed_home())]
    product = Product(audit, apis, Path(os.environ["BENCH_LOGS"]), options.workers)
    write_template(k8s_product.region_settings(), domain, folder / "template.json")
    with product.running():
        FIGURES[figure](BenchContext(options, product, audit, folder, domain))


def _head(title: str, *about: str) -> None:
    print(f"\n### {title}\n")
    print("; ".join((describe_machine(), *about)) + ".\n", flush=True)


def _row(*cells: object) -> None:
    print("| " + " | ".join(str(cell) for cell in cells) + " |", flush=True)


def _separator(columns: int) -> None:
    print("|" + "---|" * columns, flush=True)


# --- One tenant ---


def single_tenant(context: BenchContext) -> None:
    """Time accepted to last object applied, against `helm install` with the same chart and values."""
    product, pairs = context.product, context.options.pairs
    helm = HelmSide(k8s_product.region_settings(), context.domain, context.folder)
    totals: list[tuple[float, float]] = []
    requests: list[AuditedRequest] = []

    def flowplane() -> ProvisionResult:
        product.await_idle()
        product.postpone()
        before, offset = product.costs(), context.audit.offset()
        with product.paused("clock"):
            outcome = product.provision(1)
        requests[:] = context.audit.since(offset, FLOWPLANE, until=time.time())[: int(outcome.details["requests"])]
        product.await_idle()
        totals.append(((product.costs() - before).flowplane, float(len(context.audit.since(offset, FLOWPLANE)))))
        return outcome

    def baseline() -> ProvisionResult:
        with product.paused():
            offset, kubernetes = context.audit.offset(), cpu_seconds(control_planes())
            outcome = helm.provision(1)
            spent = cpu_seconds(control_planes()) - kubernetes
            request_count = len(context.audit.since(offset, helm.name))
        product.await_idle()
        return ProvisionResult(
            outcome.tenants, outcome.seconds, outcome.cpu_seconds, outcome.peak_mb, _details(request_count, spent)
        )

    for side in (flowplane, baseline):  # warm up chart rendering, connections and query plans
        side()
    totals.clear()
    results = interleaved({"Flowplane": flowplane, "helm": baseline}, pairs)
    _show_single_tenant(results["Flowplane"], results["helm"], requests, totals)


def _details(requests: float, kubernetes: float) -> Mapping[str, float]:
    return {"requests": float(requests), "kubernetes": kubernetes}


def _show_single_tenant(
    flowplane: Sequence[ProvisionResult],
    helm: Sequence[ProvisionResult],
    requests: Sequence[AuditedRequest],
    totals: Sequence[tuple[float, float]],
) -> None:
    written = {(request.kind, request.name) for request in requests if request.is_write and request.status < 300}
    request_count = statistics.median(result.details["requests"] for result in flowplane)
    _head("One tenant: accepted → its last Kubernetes object applied", f"{len(flowplane)} interleaved pairs")
    _row("figure", "Flowplane", "`helm install`", "Flowplane : Helm", "goal")
    _separator(5)
    for name, goal, unit, digits, read in _SINGLE_TENANT_ROWS:
        measured, other = ([read(result) for result in side] for side in (flowplane, helm))
        _row(
            name,
            format_median(measured, unit, digits),
            format_median(other, unit, digits),
            ratio_of(measured, other),
            goal,
        )
    per_object = request_count / len(written)
    _row("requests per object", f"{request_count:.0f} : {len(written)} = {per_object:.2f}", "", "", "≤ 1.5")
    _row("total Flowplane CPU until idle", format_median([cpu for cpu, _ in totals], " s", 3), "", "", "")
    _row("requests until idle, including the clock process", format_median([count for _, count in totals]), "", "", "")
    counted = Counter(f"{request.verb} {request.kind}" for request in requests)
    print(f"\nRequests until applied: {_format_counts(counted)}.", flush=True)


_SINGLE_TENANT_ROWS: tuple[tuple[str, str, str, int, Callable[[ProvisionResult], float]], ...] = (
    ("wall", "≤ 0.3x", " s", 3, lambda result: result.seconds),
    ("CPU (for Flowplane including PostgreSQL and Redis)", "≤ 0.2x", " s", 3, lambda result: result.cpu_seconds),
    ("CPU of Kubernetes meanwhile", "", " s", 3, lambda result: result.details["kubernetes"]),
    ("requests (exact)", "", "", 0, lambda result: result.details["requests"]),
)


def _format_counts(counted: Counter[str]) -> str:
    return ", ".join(f"{times} x {what}" for what, times in counted.most_common())


# --- A real engine ---


def healthy(context: BenchContext) -> None:
    """Time accepted to healthy on a real node, against `kubectl apply` of the same manifests until ready."""
    product = context.product
    kubectl = KubectlSide(context.folder, context.template)

    def flowplane() -> ProvisionResult:
        outcome, person = product.provision_until_healthy()
        (cluster_id,) = outcome.tenants
        delete(person, UUID(cluster_id))
        wait_until(lambda: namespace_of(UUID(cluster_id)) not in _namespaces(product), "Namespace deletion")
        return outcome

    def baseline() -> ProvisionResult:
        with product.paused():
            outcome = kubectl.start()
            kubectl.delete(outcome)
        return outcome

    for side in (flowplane, baseline):  # warm up chart rendering, connections and query plans
        side()
    results = interleaved({"Flowplane": flowplane, "kubectl": baseline}, context.options.pairs)
    measured, other = ([result.seconds for result in results[name]] for name in ("Flowplane", "kubectl"))
    _head("One tenant: accepted → healthy, a real engine on a real node", f"{len(measured)} interleaved pairs")
    _row("figure", "Flowplane", "`kubectl apply`", "difference", "goal")
    _separator(5)
    overhead = [first - second for first, second in zip(measured, other, strict=True)]
    _row(
        "wall",
        format_median(measured, " s", 1),
        format_median(other, " s", 1),
        format_median(overhead, " s", 1),
        "≤ 2 s",
    )


# --- A burst ---


def burst(context: BenchContext) -> None:
    """Compare all sides in interleaved blocks, then create all `--tenants` at once."""
    options, product = context.options, context.product
    product.api.create(
        Kind("", "customresourcedefinitions", "apiextensions.k8s.io/v1", is_namespaced=False), "", DEFINITION
    )

    def counted(side: str, provision: Callable[[], ProvisionResult]) -> Callable[[], ProvisionResult]:
        """Wrap a side so that its result includes the request count from the audit log."""

        def run() -> ProvisionResult:
            offset, outcome = context.audit.offset(), provision()
            return replace(outcome, details={"requests": float(len(context.audit.since(offset, side)))})

        return run

    helm = HelmSide(k8s_product.region_settings(), context.domain, context.folder)
    kopf = KopfSide(product.api, context.audit, context.folder, context.template)
    bare = BareSide(context.folder, context.template)
    try:
        sides: dict[str, Callable[[], ProvisionResult]] = {
            "Flowplane": lambda: _run_when_idle(product, lambda: product.provision(options.block), pause=False),
            "bare client, 8 threads": lambda: _run_when_idle(
                product, counted(bare.name, lambda: bare.provision(options.block))
            ),
            "operator on kopf": lambda: _run_when_idle(
                product, counted(kopf.name, lambda: kopf.provision(options.block))
            ),
            "`helm install`, one after the other": lambda: _run_when_idle(
                product, counted(helm.name, lambda: helm.provision(HELM_BLOCK))
            ),
        }
        for side in sides.values():
            side()
        _show_sides(interleaved(sides, options.pairs), options)
    finally:
        kopf.stop()
    _show_burst(context, _run_when_idle(product, lambda: product.provision(options.tenants), pause=False))
    with product.paused():
        at_once = bare.provision(options.tenants)
    print(f"\nThe bare client, adding the same number: {at_once.per_second:.1f} tenants/s.", flush=True)


def _run_when_idle(
    product: Product, provision: Callable[[], ProvisionResult], *, pause: bool = True
) -> ProvisionResult:
    """Wait until Flowplane is idle, then run a side. Other sides run with Flowplane's processes paused."""
    product.await_idle()
    product.postpone()
    with ExitStack() as stack:
        if pause:
            stack.enter_context(product.paused())
        return provision()


def _show_sides(results: Mapping[str, Sequence[ProvisionResult]], options: argparse.Namespace) -> None:
    flowplane = [result.per_second for result in results["Flowplane"]]
    goals = {
        "bare client, 8 threads": "≥ 0.55x",
        "operator on kopf": "≥ 1.5x",
        "`helm install`, one after the other": "≥ 5x",
    }
    _head(
        "Bursts, side by side",
        f"{options.pairs} rounds of {options.block} tenants each ({HELM_BLOCK} for Helm)",
        _describe_workers(options),
    )
    _row("side", "tenants/s", "requests per tenant", "CPU per tenant", "peak RSS", "Flowplane : side", "goal")
    _separator(7)
    for name, runs in results.items():
        rates = [result.per_second for result in runs]
        cpu = [result.cpu_seconds / len(result.tenants) * 1000 for result in runs]
        ratio = ratio_of(flowplane, rates) if name != "Flowplane" else ""
        peak = f"{max(result.peak_mb for result in runs):.0f} MB"
        requests = [result.details["requests"] / len(result.tenants) for result in runs]
        _row(
            name,
            format_median(rates, digits=1),
            format_median(requests, digits=1),
            format_median(cpu, " ms"),
            peak,
            ratio,
            goals.get(name, ""),
        )


def _describe_workers(options: argparse.Namespace) -> str:
    return (
        f"{options.workers} worker process of 4 threads, {settings.REGION_REQUESTS_PER_SECOND} requests a second each"
    )


def _show_burst(context: BenchContext, outcome: ProvisionResult) -> None:
    product, count = context.product, len(outcome.tenants)
    offset = int(outcome.details["offset"])
    product.await_idle()
    after = context.audit.since(offset, FLOWPLANE)
    _head(f"A burst of {count} tenants", _describe_workers(context.options))
    _row("figure", "measured", "goal")
    _separator(3)
    _row("tenants/s, from the first change to the last object", f"{outcome.per_second:.1f}", "≥ 10")
    _row("all changes accepted after", f"{outcome.details['accepted']:.1f} s of {outcome.seconds:.1f} s", "")
    _row("requests per tenant until all were applied", f"{outcome.details['requests'] / count:.1f}", "")
    _row("requests per tenant until idle", f"{len(after) / count:.1f}", "")
    for name, value in outcome.details.items():
        if name.startswith("CPU of "):
            _row(f"{name}, per tenant", f"{value / count * 1000:.0f} ms", "")
        elif name.startswith("peak of "):
            _row(f"peak RSS of {name.removeprefix('peak of ')}", f"{value:.0f} MB", "≤ 250 MiB")
    print(
        f"\nUntil idle: {_format_counts(Counter(f'{request.verb} {request.kind}' for request in after))}.", flush=True
    )


# --- A fleet ---


def fleet(context: BenchContext) -> None:
    """Measure idle fleets of growing size, then drift repair, a cold start and deletions."""
    product, options = context.product, context.options
    sizes = [*(step for step in sorted(options.steps) if step < options.tenants), options.tenants]
    results, creations = [], []
    for size in sizes:
        while (missing := size - len(product.tenants)) > 0:
            product.provision(min(missing, GROWTH))
            product.await_idle()
        results.append(_idle(context))
        # Print immediately: the run may be stopped before a large fleet is finished.
        counted = Counter(f"{request.verb} {request.kind}" for request in results[-1].requests)
        print(f"At {size}: {_format_counts(counted)}.", flush=True)
        creations.append(
            [_run_when_idle(product, lambda: product.provision(1), pause=False).seconds for _ in range(EXTRA_TENANTS)]
        )
    _show_idle(sizes, results, creations, options)
    if options.regions > 1:
        return
    _show_drift(context)
    _show_cold_start(context)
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
    time.sleep(LONGEST_TRANSACTION.total_seconds() + REGION_RECORD_EVERY_SECONDS + TICK_SECONDS)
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
    _head("Idle", about, *([f"{options.regions} regions"] if options.regions > 1 else []))
    _row("figure", *(f"{size} tenants" for size in sizes), "b", "goal")
    _separator(len(sizes) + 3)
    rates = [len(sample.requests) / sample.seconds for sample in results]
    _row("API requests/s", *(f"{rate:.2f}" for rate in rates), exponent(rates), "≤ 2")
    writes = [sum(1 for request in sample.requests if request.is_write) for sample in results]
    _row("writes", *writes, "", "0")
    of_tenants = [
        sum(1 for request in sample.requests if request.is_write and request.namespace.startswith("fp-"))
        for sample in results
    ]
    _row("of them in tenants' namespaces", *of_tenants, "", "0")
    statements = [sample.statements / sample.seconds for sample in results]
    _row("SQL statements/s", *(f"{rate:.1f}" for rate in statements), exponent(statements), "")
    for name in results[0].cpu:
        cpu = [sample.cpu[name] / sample.seconds * 100 for sample in results]
        _row(f"CPU of {name}", *(f"{share:.2f} %" for share in cpu), exponent(cpu), "")
    for name in results[0].memory:
        memory = [sample.memory[name] for sample in results]
        _row(f"PSS of {name}", *(f"{size:.0f} MB" for size in memory), exponent(memory), "")
    waits = [statistics.median(runs) for runs in creations]
    about = f"one more tenant, accepted → last object (n={EXTRA_TENANTS})"
    _row(about, *(format_median(runs, " s", 2) for runs in creations), exponent(waits), "b ≤ 0.15")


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
    _head(f"Drift at {len(product.tenants)} tenants", f"{DRIFTS} objects changed in sequence")
    for change, runs in durations.items():
        print(f"- {change}, until repaired: {format_percentiles(runs, 's', 2)} (goal: p50 ≤ 2, p99 ≤ 10)", flush=True)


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
    _head(f"A cold start at {len(product.tenants)} tenants")
    _row("figure", "measured", "goal")
    _separator(3)
    _row("a new tenant's last object", f"{max(served.values()) - started:.1f} s after the start", "≤ 5 s")
    _row("all tenants observed", f"{last:.0f} s after the start, {len(observations)} requests", "≤ 90 s")
    _row("other requests", f"{sum(others.values())} ({_format_counts(others)})", "< 50")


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
            for event, item in api.watch(NAMESPACE, "", version):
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
    _head(f"Deleting {count} tenants at once, until the last namespace is gone")
    _row("figure", "measured", "goal")
    _separator(3)
    _row(
        "Flowplane, from the first change",
        f"{gone:.1f} s (accepted after {accepted:.1f}, requested after {last:.1f})",
        "",
    )
    _row("… requests per tenant", f"{len(requests) / count:.1f} ({_format_counts(counted)})", "")
    _row("`kubectl delete namespace`", f"{kubectl:.1f} s", "")
    _row("Flowplane : kubectl", f"{gone / kubectl:.2f}x", "≤ 1.1x")
    _row("bare client", f"{client:.1f} s (requested after {client_requested:.1f})", "")
    _row("Flowplane : bare client", f"{gone / client:.2f}x", "")
    _row("all deletions finished", f"{finished:.1f} s", "")
    _row("left: namespaces, claims, volumes", left, "0")


def _namespaces(product: Product) -> set[str]:
    return {str(meta(item)["name"]) for item in product.api.find(NAMESPACE, is_metadata_only=True).items}


def _count_remaining(product: Product, namespaces: set[str]) -> str:
    claims = [
        item for item in product.api.find(CLAIM, is_metadata_only=True).items if meta(item)["namespace"] in namespaces
    ]
    volumes = [item for item in product.api.find(VOLUME).items if item["spec"]["claimRef"]["namespace"] in namespaces]
    return f"{len(namespaces & _namespaces(product))}, {len(claims)}, {len(volumes)}"


# --- Fairness ---


def fair(context: BenchContext) -> None:
    """Time how long other organizations wait for their first object while one has a large backlog."""
    product, options = context.product, context.options
    greedy, durations = new_person(), []
    product.provision(1)
    product.await_idle()
    for _ in range(options.tenants):
        create(greedy)
    for _ in range(PROBES):
        offset, other = context.audit.offset(), new_person()
        started = time.time()
        namespace = namespace_of(create(other))
        wait_until(
            lambda: any(request.namespace == namespace for request in context.audit.since(offset, FLOWPLANE)),  # noqa: B023
            "Reconciliation",
            every=0.01,
        )
        first = min(
            request.started_at for request in context.audit.since(offset, FLOWPLANE) if request.namespace == namespace
        )
        durations.append(first - started)
    waiting = options.tenants - sum(1 for request in context.audit.since(0, FLOWPLANE) if request.completes_tenant)
    _head(f"While {options.tenants} tenants of one organization wait", f"{waiting} were left at the end")
    print(
        f"Another organization's change → its first request: {format_percentiles(durations, 's', 2)} (goal: p99 ≤ 2).",
        flush=True,
    )


FIGURES: Mapping[str, Callable[[BenchContext], None]] = {
    "one": single_tenant,
    "healthy": healthy,
    "burst": burst,
    "fleet": fleet,
    "fair": fair,
}

if __name__ == "__main__":
    main()
