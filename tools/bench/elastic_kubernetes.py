"""The row "Kubernetes" of `make bench NAME=elastic`: the memory that a region reserves with 80 % of clusters asleep.

It installs the trial on the testbed's real node, and therefore needs root. The baseline is the same clusters while all
are awake, with the full requests that every release gives them.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from shutil import which
from tempfile import TemporaryDirectory
from typing import NamedTuple

from embedded.processes import forward_interrupts
from provisioning.backends.kubernetes.objects.names import COMPONENT, ENGINE, HEADROOM, WAKER
from tests.charts.trial import commands
from tests.charts.trial.installing import installed_trial, sign_up
from tests.charts.trial.pods import run_sql
from tests.charts.trial.sleepers import SOON_SECONDS, create_sleepers, put_to_sleep, sum_requests_mib
from tests.charts.trial.terminal import is_console_served, poll_slowly
from tests.e2e.stack import Customer
from tests.kubernetes import Kubernetes, marked_cluster
from tools.bench.support.formatting import judge_at_most
from tools.bench.support.sizes import sized
from tools.testbed.bed import build_command

CLUSTERS = sized(10, tiny=2)
SLEEPERS = sized(8, tiny=1)
# The goal for each `sleep.requestPercent`.
GOALS = {100: 0.25, 25: 0.1}


class _Reserved(NamedTuple):
    awake_mib: int
    engines_mib: int
    headroom_mib: int


def run_on_testbed() -> int:
    """Print the row, and return the exit status."""
    measure = [sys.executable, "-m", "tools.bench.elastic_kubernetes"]
    command = build_command(["around", "--tier", "node", "--product", "--", *measure])
    with subprocess.Popen(command) as child, forward_interrupts(child):
        return child.wait()


def _read_mib(kubernetes: Kubernetes, component: str) -> int:
    return sum_requests_mib(kubernetes.api.request("GET", f"/api/v1/pods?labelSelector={COMPONENT}={component}"))


def _measure(kubernetes: Kubernetes, owner: Customer) -> _Reserved:
    flowplane = kubernetes.inside("flowplane")
    clusters = create_sleepers(flowplane, owner, CLUSTERS, "small")
    awake_mib = _read_mib(kubernetes, ENGINE)
    for cluster in clusters[:SLEEPERS]:
        cluster.doze_after(SOON_SECONDS)
    put_to_sleep(*clusters[:SLEEPERS])
    poll_slowly(lambda: _read_mib(kubernetes, HEADROOM) > 0)
    assert sum(cluster.is_ready for cluster in clusters) == CLUSTERS - SLEEPERS
    reserved = _Reserved(awake_mib, _read_mib(kubernetes, ENGINE), _read_mib(kubernetes, HEADROOM))
    for cluster in clusters:
        owner.api("DELETE", f"/clusters/{cluster.id}?purge=true")
    poll_slowly(lambda: not _read_mib(kubernetes, ENGINE) and not _read_mib(kubernetes, HEADROOM))
    return reserved


def _main() -> None:
    kubernetes = marked_cluster()
    helm = which("helm")
    assert helm is not None, "the testbed provides helm"
    with TemporaryDirectory() as home, installed_trial(kubernetes, helm, Path(home)) as terminal:
        owner = sign_up()
        run_sql(kubernetes.inside("flowplane"), "UPDATE billing_plan SET max_clusters = 100, max_memory_mib = NULL")
        results = {100: _measure(kubernetes, owner)}
        terminal.run(f"{commands.UPGRADE.strip()} --set region.values.sleep.requestPercent=25")
        # A worker of the earlier values would still give full requests.
        poll_slowly(lambda: "deletionTimestamp" not in str(kubernetes.inside("flowplane").get("pods")))
        poll_slowly(is_console_served)
        results[25] = _measure(kubernetes, owner)
        waker_mib = _read_mib(kubernetes, WAKER)
    baseline_mib = results[100].awake_mib
    print(f"\nKubernetes: {CLUSTERS} clusters reserve {baseline_mib:,} MiB while awake. With {SLEEPERS} asleep:\n")
    print("| `sleep.requestPercent` | engines | placeholders | ratio | goal |\n|---|---|---|---|---|")
    for percent, reserved in results.items():
        ratio = (reserved.engines_mib + reserved.headroom_mib) / baseline_mib
        figures = f"{reserved.engines_mib:,} MiB | {reserved.headroom_mib:,} MiB | {ratio:.2f}x"
        print(f"| {percent} | {figures} | {judge_at_most(ratio, GOALS[percent], 'x')} |")
    print("\nThe goals are for 100 clusters. So few sleepers get a whole placeholder, which is more than their share.")
    print(f"The trial's waker reserves another {waker_mib} MiB, whatever the number of clusters.")


if __name__ == "__main__":
    _main()
