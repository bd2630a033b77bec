"""`make bench NAME=k8s`: compare provisioning on Kubernetes with Helm, a bare client and a kopf operator.

    python -m tools.bench.k8s [--figure one|healthy|burst|fleet|fair ...] [--tenants 300] [--pairs 9] [--minutes 2]
                        [--steps 10 100] [--regions 1]

Needs root. Each figure gets a fresh testbed with simulated nodes (`healthy`: a real node) and a durable PostgreSQL.
Requests are counted from the API server's audit log, and CPU is read from the kernel. Prints Markdown.
"""

from __future__ import annotations

import argparse
import importlib.util
import math
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import yaml

from embedded.errors import SetupError
from embedded.processes import forward_interrupts, ignore_interrupts, install_interrupt_handlers, stop_session
from embedded.setup import CHECKOUT
from tests.kubernetes import Kubernetes
from tools.bench.k8s_sides.metrics import FLOWPLANE, GROUP, PLANES, REGIONS, make_accounts, planes
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.testbed.bed import Bed, build_command
from tools.testbed.engine_image import REPOSITORY
from tools.testbed.simulated import SCHEDULING
from tools.testbench import Testbench

FIGURES = ("one", "healthy", "burst", "fleet", "fair")
# This figure runs real engines on the one real node.
REAL = "healthy"
NODES = 5
# A simulated Kubernetes node has capacity for three hundred tenants.
TENANTS_PER_NODE = 200
# Typical chart values of a region.
VALUES = {
    "image": {"pullPolicy": "IfNotPresent"},
    "networkPolicy": {
        "clientsFrom": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "flowplane-edge"}}}]
    },
}


def main(argv: Sequence[str] | None = None) -> int:
    """Measure each figure in a fresh testbed."""
    arguments = list(sys.argv[1:] if argv is None else argv)
    options = options_parser().parse_args(arguments)
    install_interrupt_handlers()
    if options.home is not None and Bed(options.home).is_inside():
        return _inside(options, arguments)
    if "burst" in options.figure and importlib.util.find_spec("kopf") is None:
        raise SetupError("kopf is missing. Install it with `python -m embedded.setup bench`.")
    parts = Parts()
    for figure in options.figure:
        with parts.measuring(figure):
            status = _in_a_testbed(figure, options, arguments)
            if status == 1:
                raise SetupError(f"The figure {figure} has failed.")
            if status:
                # A signal, such as Ctrl-C, has ended it.
                return status
    parts.exit_if_failed()
    return 0


def options_parser() -> argparse.ArgumentParser:
    """Return the argument parser, which `tools.bench.k8s_inside` also uses."""
    parser = argparse.ArgumentParser(prog="tools.bench.k8s", description=__doc__)
    parser.add_argument("--figure", nargs="+", choices=FIGURES, default=["one"], help="figures to measure (one)")
    parser.add_argument(
        "--tenants", type=int, default=sized(300, tiny=3), help="tenants in a burst and in the largest fleet (300)"
    )
    parser.add_argument("--pairs", type=int, default=sized(9, tiny=1), help="rounds of each comparison (9)")
    parser.add_argument(
        "--block", type=int, default=sized(30, tiny=2), help="tenants per round of the burst comparison (30)"
    )
    parser.add_argument(
        "--minutes", type=float, default=sized(2.0, tiny=0.05), help="how long an idle fleet is measured (2)"
    )
    parser.add_argument(
        "--steps",
        type=int,
        nargs="*",
        default=sized([10, 100], tiny=[1]),
        help="smaller fleets to measure first (10 100)",
    )
    parser.add_argument(
        "--regions", type=int, choices=(1, 2), default=1, help="regions of a fleet; 2 measures only idle cost (1)"
    )
    parser.add_argument("--workers", type=int, default=1, help="worker processes (1)")
    parser.add_argument("--budget", type=int, help="requests per second per process (the product's default)")
    parser.add_argument("--home", type=Path, help=argparse.SUPPRESS)
    return parser


def _in_a_testbed(figure: str, options: argparse.Namespace, arguments: Sequence[str]) -> int:
    home = Path(tempfile.mkdtemp(prefix="flowplane-bench-", dir="/tmp")) / "bed"
    bed = Bed(home)
    home_option = ["--home", str(home)]
    try:
        nodes = max(NODES, math.ceil(options.tenants / options.regions / TENANTS_PER_NODE))
        tier = ["node"] if figure == REAL else ["simulated", "--nodes", str(nodes)]
        for name in PLANES[: options.regions]:
            up = ["up", *tier, "--name", name, "--audited", GROUP]
            subprocess.run(build_command([*home_option, *up]), check=True, stdout=subprocess.DEVNULL)
        command = [sys.executable, "-m", "tools.bench.k8s", *arguments, "--figure", figure, *home_option]
        with subprocess.Popen(build_command([*home_option, "run", "--", *command])) as child, forward_interrupts(child):
            return child.wait()
    finally:
        with ignore_interrupts():
            bed.destroy()
            home.parent.rmdir()


def _inside(options: argparse.Namespace, arguments: Sequence[str]) -> int:
    """Start the servers inside the testbed and measure in a Django subprocess."""
    bench = Testbench()
    try:
        bench.start(durable=True)
        bench.migrate()
        folder, values = bench.home.root / "kubeconfigs", bench.home.root / "values"
        folder.mkdir()
        values.mkdir()
        # Pods must opt in to be scheduled on simulated nodes.
        region_values = VALUES if options.figure == [REAL] else {**VALUES, "scheduling": SCHEDULING}
        # The first region goes last, so that the kubeconfigs named after the sides point to it.
        for region, plane in reversed(list(zip(REGIONS, planes(options.home), strict=False))):
            make_accounts(Kubernetes(plane / "admin.kubeconfig"), folder)
            shutil.copy(folder / f"{FLOWPLANE}.yaml", folder / f"{region}.yaml")
            (values / f"{region}.yaml").write_text(yaml.safe_dump(region_values), encoding="utf-8")
        return _measure(bench, folder, values, options, arguments)
    finally:
        with ignore_interrupts():
            bench.stop()


def _measure(
    bench: Testbench, kubeconfigs: Path, values: Path, options: argparse.Namespace, arguments: Sequence[str]
) -> int:
    helm = shutil.which("helm")
    assert helm is not None, "the testbed provides helm"
    variables = bench.environment("system")
    # No store: backups are not what is measured.
    variables = {name: value for name, value in variables.items() if not name.startswith("FLOWPLANE_BACKUP_S3_")}
    variables |= {
        "FLOWPLANE_KUBECONFIG_DIR": str(kubeconfigs),
        "FLOWPLANE_REGION_VALUES_DIR": str(values),
        "FLOWPLANE_HELM": helm,
        "FLOWPLANE_ENGINE_IMAGE": REPOSITORY,
        "BENCH_POSTGRES": str(bench.home.postgres),
        "BENCH_LOGS": str(bench.home.logs),
    }
    if options.budget:
        variables["FLOWPLANE_REGION_REQUESTS_PER_SECOND"] = str(options.budget)
    argv = [sys.executable, "-m", "tools.bench.k8s_inside", *arguments]
    child = subprocess.Popen(argv, cwd=CHECKOUT, env=variables, start_new_session=True)
    try:
        with forward_interrupts(child):
            return child.wait()
    finally:
        stop_session(child)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except SetupError as error:
        print(error, file=sys.stderr)
        sys.exit(1)
