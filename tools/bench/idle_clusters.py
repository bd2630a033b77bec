"""Memory and CPU of a hundred idle clusters in one local region. `make bench NAME=engine` includes a short run.

python -m tools.bench.idle_clusters --stage prod --minutes 15     with archived logs, and one restore point each
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import sys
import time
from collections.abc import Sequence

import psutil

from embedded.environment import chosen_ports
from embedded.http_client import UserClient, wait_for
from embedded.machine import prepare_machine, running
from tools.bench.figures import create_cluster, measure_pss, nodes_of, sign_up, temporary_home
from tools.bench.support.sizes import sized

CLUSTERS = sized(100, tiny=2)
MINUTES = sized(2, tiny=0.02)
# Longer than the watch process polls new nodes faster, and than their first restore point takes.
SETTLE_SECONDS = sized(20, tiny=1)
# A region reserves each size's whole memory and disk, which idle clusters do not use.
MEMORY_BUDGET_MB = "65536"
# Each cluster takes five ports, so the demo's range is too small for them.
ENGINE_PORTS = "26510-27499"
RAISE_LIMITS = f"""
from billing.models import Plan
from provisioning.models import Size
Plan.objects.update(max_clusters={CLUSTERS}, max_memory_mib=None)
Size.objects.filter(pk="small").update(disk_mib=128)
"""


def measure_idle_clusters(stage: str = "dev", minutes: float = MINUTES) -> list[dict[str, object]]:
    """Return the figures, as `tools/bench/engine_inside` takes them."""
    os.environ["FLOWPLANE_ENGINE_MEMORY_MB"] = MEMORY_BUDGET_MB
    os.environ.setdefault("FLOWPLANE_ENGINE_PORTS", ENGINE_PORTS)
    with temporary_home() as home, contextlib.redirect_stdout(sys.stderr):
        machine = prepare_machine(home, chosen_ports())
        with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
            machine.manage("owner", "shell", "-c", RAISE_LIMITS)
            client = sign_up(machine)
            for _ in range(CLUSTERS):
                _create_healthy(client, stage)
            time.sleep(SETTLE_SECONDS)
            nodes = list(nodes_of(machine))
            assert len(nodes) == CLUSTERS
            groups = nodes, [psutil.Process(supervisor.pid_of("watch"))], [psutil.Process(int(supervisor.pid))]
            engines, watch, control_plane = _measure_cpu_percent(groups, minutes * 60)
            memory_gb = sum(map(measure_pss, nodes)) / 1000
    what = f"{CLUSTERS} idle clusters"
    cpu_method = (
        f"nodes and log servers {engines:.1f} %, the watch process {watch:.1f} %, over {minutes:g} minutes; "
        f"the rest of the control plane adds {control_plane - watch:.1f} %"
    )
    return [
        {"what": f"memory of {what}", "value": memory_gb, "goal": 8, "unit": "GB", "method": "PSS with log servers"},
        {"what": f"CPU of {what}", "value": engines + watch, "goal": 10, "unit": "% of a core", "method": cpu_method},
    ]


def _create_healthy(client: UserClient, stage: str) -> None:
    path = f"/operations/{create_cluster(client, stage)['operation']['id']}"
    wait_for(lambda: client.api("GET", path)["state"] == "succeeded" or None, seconds=120, what="A healthy cluster")


def _measure_cpu_percent(groups: Sequence[Sequence[psutil.Process]], seconds: float) -> list[float]:
    before = [_count_cpu_seconds(group) for group in groups]
    time.sleep(seconds)
    return [(_count_cpu_seconds(group) - used) * 100 / seconds for group, used in zip(groups, before, strict=True)]


def _count_cpu_seconds(processes: Sequence[psutil.Process]) -> float:
    """Include the children, running and ended."""
    seconds = 0.0
    for process in _with_children(processes):
        with contextlib.suppress(psutil.NoSuchProcess):
            times = process.cpu_times()
            seconds += times.user + times.system + times.children_user + times.children_system
    return seconds


def _with_children(processes: Sequence[psutil.Process]) -> list[psutil.Process]:
    return [member for process in processes for member in (process, *process.children(recursive=True))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--stage", choices=("dev", "prod"), default="dev", help="production clusters archive their logs"
    )
    parser.add_argument("--minutes", type=float, default=MINUTES)
    options = parser.parse_args()
    print(json.dumps(measure_idle_clusters(options.stage, options.minutes), indent=2))


if __name__ == "__main__":
    main()
