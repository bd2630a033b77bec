"""One tenant: the time until its objects exist, and until a real engine is healthy."""

from __future__ import annotations

import statistics
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from uuid import UUID

from provisioning.backends.kubernetes.objects.names import namespace_of
from tools.bench.k8s_inside.context import BenchContext, list_namespaces
from tools.bench.k8s_inside.tables import format_counts, print_heading, print_row, print_separator
from tools.bench.k8s_sides import product as k8s_product
from tools.bench.k8s_sides.metrics import (
    FLOWPLANE,
    AuditedRequest,
    control_planes,
    cpu_seconds,
    wait_until,
)
from tools.bench.k8s_sides.peers import (
    HelmSide,
    KubectlSide,
    ProvisionResult,
)
from tools.bench.k8s_sides.product import (
    delete,
)
from tools.bench.support.formatting import (
    format_median,
    judge_at_most,
)
from tools.bench.support.pairs import (
    interleaved,
    ratio_of,
)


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
    print_heading("One tenant: accepted → its last Kubernetes object applied", f"{len(flowplane)} interleaved pairs")
    print_row("figure", "Flowplane", "`helm install`", "Flowplane : Helm", "goal")
    print_separator(5)
    for name, goal, unit, digits, read in _SINGLE_TENANT_ROWS:
        measured, other = ([read(result) for result in side] for side in (flowplane, helm))
        print_row(
            name,
            format_median(measured, unit, digits),
            format_median(other, unit, digits),
            ratio := ratio_of(measured, other),
            judge_at_most(ratio.median, goal, "x") if goal else "",
        )
    per_object = request_count / len(written)
    division = f"{request_count:.0f} : {len(written)} = {per_object:.2f}"
    print_row("requests per object", division, "", "", judge_at_most(per_object, 1.5))
    print_row("total Flowplane CPU until idle", format_median([cpu for cpu, _ in totals], " s", 3), "", "", "")
    print_row(
        "requests until idle, including the clock process", format_median([count for _, count in totals]), "", "", ""
    )
    counted = Counter(f"{request.verb} {request.kind}" for request in requests)
    print(f"\nRequests until applied: {format_counts(counted)}.", flush=True)


_SINGLE_TENANT_ROWS: tuple[tuple[str, float | None, str, int, Callable[[ProvisionResult], float]], ...] = (
    ("wall", 0.3, " s", 3, lambda result: result.seconds),
    ("CPU (for Flowplane including PostgreSQL and Redis)", 0.2, " s", 3, lambda result: result.cpu_seconds),
    ("CPU of Kubernetes meanwhile", None, " s", 3, lambda result: result.details["kubernetes"]),
    ("requests (exact)", None, "", 0, lambda result: result.details["requests"]),
)


def healthy(context: BenchContext) -> None:
    """Time accepted to healthy on a real node, against `kubectl apply` of the same manifests until ready."""
    product = context.product
    kubectl = KubectlSide(context.folder, context.template)

    def flowplane() -> ProvisionResult:
        outcome, person = product.provision_until_healthy()
        (cluster_id,) = outcome.tenants
        delete(person, UUID(cluster_id))
        wait_until(lambda: namespace_of(UUID(cluster_id)) not in list_namespaces(product), "Namespace deletion")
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
    print_heading("One tenant: accepted → healthy, a real engine on a real node", f"{len(measured)} interleaved pairs")
    print_row("figure", "Flowplane", "`kubectl apply`", "difference", "goal")
    print_separator(5)
    overhead = [first - second for first, second in zip(measured, other, strict=True)]
    print_row(
        "wall",
        format_median(measured, " s", 1),
        format_median(other, " s", 1),
        format_median(overhead, " s", 1),
        judge_at_most(statistics.median(overhead), 2, " s"),
    )
