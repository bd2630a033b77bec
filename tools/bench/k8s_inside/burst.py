"""Many creations at once, and another organization's wait meanwhile."""

from __future__ import annotations

import argparse
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from django.conf import settings

from provisioning.backends.kubernetes.objects.kinds import Kind
from provisioning.backends.kubernetes.objects.names import namespace_of
from tools.bench.k8s_inside.context import BenchContext, run_when_idle
from tools.bench.k8s_inside.tables import format_counts, print_heading, print_row, print_separator
from tools.bench.k8s_sides import product as k8s_product
from tools.bench.k8s_sides.metrics import (
    FLOWPLANE,
    wait_until,
)
from tools.bench.k8s_sides.peers import (
    DEFINITION,
    BareSide,
    HelmSide,
    KopfSide,
    ProvisionResult,
)
from tools.bench.k8s_sides.product import (
    create,
    new_person,
)
from tools.bench.support.formatting import (
    format_median,
    format_percentiles,
    judge_at_least,
    judge_at_most,
)
from tools.bench.support.pairs import (
    interleaved,
    percentile,
    ratio_of,
)
from tools.bench.support.sizes import sized

# Helm takes half a second per tenant, and this many are enough to measure its rate.
HELM_BLOCK = sized(8, tiny=1)
PROBES = sized(20, tiny=2)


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
            "Flowplane": lambda: run_when_idle(product, lambda: product.provision(options.block), pause=False),
            "bare client, 8 threads": lambda: run_when_idle(
                product, counted(bare.name, lambda: bare.provision(options.block))
            ),
            "operator on kopf": lambda: run_when_idle(
                product, counted(kopf.name, lambda: kopf.provision(options.block))
            ),
            "`helm install`, one after the other": lambda: run_when_idle(
                product, counted(helm.name, lambda: helm.provision(HELM_BLOCK))
            ),
        }
        with context.parts.measuring("bursts side by side"):
            for side in sides.values():
                side()
            _show_sides(interleaved(sides, options.pairs), options)
    finally:
        kopf.stop()
    _show_burst(context, run_when_idle(product, lambda: product.provision(options.tenants), pause=False))
    with product.paused():
        at_once = bare.provision(options.tenants)
    print(f"\nThe bare client, adding the same number: {at_once.per_second:.1f} tenants/s.", flush=True)


def _show_sides(results: Mapping[str, Sequence[ProvisionResult]], options: argparse.Namespace) -> None:
    flowplane = [result.per_second for result in results["Flowplane"]]
    goals = {
        "bare client, 8 threads": 0.55,
        "operator on kopf": 1.5,
        "`helm install`, one after the other": 5,
    }
    print_heading(
        "Bursts, side by side",
        f"{options.pairs} rounds of {options.block} tenants each ({HELM_BLOCK} for Helm)",
        _describe_workers(options),
    )
    print_row("side", "tenants/s", "requests per tenant", "CPU per tenant", "peak RSS", "Flowplane : side", "goal")
    print_separator(7)
    for name, runs in results.items():
        rates = [result.per_second for result in runs]
        cpu = [result.cpu_seconds / len(result.tenants) * 1000 for result in runs]
        ratio = ratio_of(flowplane, rates)
        peak = f"{max(result.peak_mb for result in runs):.0f} MB"
        requests = [result.details["requests"] / len(result.tenants) for result in runs]
        print_row(
            name,
            format_median(rates, digits=1),
            format_median(requests, digits=1),
            format_median(cpu, " ms"),
            peak,
            "" if name == "Flowplane" else ratio,
            judge_at_least(ratio.median, goals[name], "x") if name in goals else "",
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
    print_heading(f"A burst of {count} tenants", _describe_workers(context.options))
    print_row("figure", "measured", "goal")
    print_separator(3)
    rate = outcome.per_second
    print_row("tenants/s, from the first change to the last object", f"{rate:.1f}", judge_at_least(rate, 10))
    print_row("all changes accepted after", f"{outcome.details['accepted']:.1f} s of {outcome.seconds:.1f} s", "")
    print_row("requests per tenant until all were applied", f"{outcome.details['requests'] / count:.1f}", "")
    print_row("requests per tenant until idle", f"{len(after) / count:.1f}", "")
    for name, value in outcome.details.items():
        if name.startswith("CPU of "):
            print_row(f"{name}, per tenant", f"{value / count * 1000:.0f} ms", "")
        elif name.startswith("peak of "):
            print_row(
                f"peak RSS of {name.removeprefix('peak of ')}", f"{value:.0f} MB", judge_at_most(value, 262, " MB")
            )
    print(f"\nUntil idle: {format_counts(Counter(f'{request.verb} {request.kind}' for request in after))}.", flush=True)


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
    print_heading(f"While {options.tenants} tenants of one organization wait", f"{waiting} were left at the end")
    goal = f"p99 {judge_at_most(percentile(durations, 0.99), 2, ' s')}"
    print(
        f"Another organization's change → its first request: {format_percentiles(durations, 's', 2)} ({goal}).",
        flush=True,
    )
