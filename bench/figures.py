"""`make bench-product`: the figures of docs/performance.md that need a running product. Prints them in Markdown.

Counts are exact; times are medians with their spread, on whatever else the machine is doing.
"""

from __future__ import annotations

import contextlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

import psutil
import requests

from embedded import keyring
from embedded.accounts import service_account
from embedded.doors import Visitor, wait_for
from embedded.environment import chosen_ports
from embedded.home import Home, locate, purge
from embedded.journey import Journey
from embedded.machine import Machine, furnish, running
from embedded.supervision import Supervisor
from embedded.terminal import Terminal

CLUSTERS = 9
WAKES = 200


def main() -> int:
    """Bring a product up in a folder of its own, measure, print, and remove it."""
    with temporary_home() as home:
        machine = furnish(home, chosen_ports())
        with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
            visitor = newcomer(machine)
            _show("accepted -> healthy", _accepted_to_healthy(visitor))
            cluster_id = _healthy_cluster(visitor)[0]
            _show_inside("no-op turn", machine, "noop", cluster_id)
            _show_inside("wake -> turn recorded", machine, "wakes", cluster_id)
            time.sleep(20)
            _show("memory at rest (PSS)", _memory(machine, supervisor))
    return 0


@contextlib.contextmanager
def temporary_home() -> Iterator[Home]:
    """Yield a home that is removed afterwards."""
    folder = Path(tempfile.mkdtemp(prefix="flowplane-figures-", dir="/tmp"))
    folder.chmod(0o755)
    home = Home(folder / "home", locate().cache, service_account())
    try:
        yield home
    finally:
        purge(home)
        folder.rmdir()


def _show(title: str, *lines: str) -> None:
    print(f"### {title}")
    for line in lines:
        print(f"- {line}")
    print(flush=True)


def newcomer(machine: Machine, name: str = "ada") -> Visitor:
    """A person who has signed up and founded an organization; each needs a name of its own."""
    visitor = Visitor(machine.ports.public_url)
    login = replace(keyring.make_login(), email=f"{name}@demo.example")
    keyring.save_login(machine.home, login)  # or the journey would go on with the one before
    journey = Journey(machine.home, Terminal(), visitor, login)
    journey.enter()
    journey.join_organization()
    return visitor


# --- Accepted to healthy ---


def _accepted_to_healthy(visitor: Visitor) -> str:
    """One cluster after the other, each removed before the next."""
    took = []
    for _ in range(CLUSTERS):
        cluster_id, seconds = _healthy_cluster(visitor)
        took.append(seconds)
        remove_cluster(visitor, cluster_id)
    return _spread(took)


def _healthy_cluster(visitor: Visitor) -> tuple[str, float]:
    """Create a cluster; its id, and the seconds from acceptance to health by the operation's own times.

    Asked for rarely: on two cores the asking itself would take the engine's start its time.
    """
    made = create_cluster(visitor)
    cluster_id: str = made["cluster"]["id"]
    operation = made["operation"]
    while operation["state"] != "succeeded":
        time.sleep(1.0)
        operation = visitor.api("GET", f"/operations/{operation['id']}")
    accepted, healthy = (datetime.fromisoformat(operation[name]) for name in ("created_at", "finished_at"))
    return cluster_id, (healthy - accepted).total_seconds()


def create_cluster(visitor: Visitor) -> Any:
    """Ask for a small cluster, and return the answer."""
    wish = {"name": f"bench-{uuid4().hex[:6]}", "stage": "dev", "region": "local", "plan_type": "small"}
    return visitor.api("POST", "/clusters", {**wish, "channel": "stable"})


def remove_cluster(visitor: Visitor, cluster_id: str) -> None:
    """Delete a cluster, and wait until it is gone."""
    visitor.api("DELETE", f"/clusters/{cluster_id}?purge=true")

    def gone() -> bool | None:
        return (
            True if visitor.request("GET", f"/clusters/{cluster_id}").status_code == requests.codes.not_found else None
        )

    wait_for(gone, seconds=60, what="The removal")


def nodes_of(machine: Machine) -> Iterator[psutil.Process]:
    """The engine's nodes of this machine's region; a node's log server is its child."""
    for process in psutil.process_iter():
        if _is_in_region(machine, process) and not _is_in_region(machine, process.parent()):
            yield process


def _is_in_region(machine: Machine, process: psutil.Process | None) -> bool:
    with contextlib.suppress(psutil.Error):
        return process is not None and Path(process.cwd()).is_relative_to(machine.home.region)
    return False


# --- Inside a process of ours ---


def _show_inside(title: str, machine: Machine, what: str, cluster_id: str) -> None:
    argv = [sys.executable, "-m", "bench.inside", what, cluster_id, str(WAKES)]
    done = subprocess.run(argv, env=machine.environment("system"), capture_output=True, text=True, check=True)
    _show(title, *done.stdout.strip().splitlines())


# --- Memory ---


def _memory(machine: Machine, supervisor: Supervisor) -> str:
    """Proportional set size: shared pages count once over all who share them."""
    runner = psutil.Process(int(supervisor.pid))
    kept = {child.pid: child for child in runner.children(recursive=True)}
    parts: dict[str, float] = {"supervisor": _pss(runner)}
    for name in ("postgres", "redis", "web", "worker", "clock", "watch"):
        top = kept[supervisor.pid_of(name)]
        parts[name] = _pss(top) + sum(_pss(child) for child in top.children(recursive=True))
    nodes = ", ".join(
        f"{_pss(node) + sum(_pss(child) for child in node.children(recursive=True)):.0f} MB"
        for node in nodes_of(machine)
    )
    each = ", ".join(f"{name} {size:.0f}" for name, size in parts.items())
    return f"control plane {sum(parts.values()):.0f} MB ({each}); one node of the size small with its log: {nodes}"


def _pss(process: psutil.Process) -> float:
    return float(process.memory_full_info().pss) / 1e6


def _spread(seconds: Sequence[float]) -> str:
    ordered = sorted(seconds)
    return f"median {statistics.median(ordered):.2f} s ({ordered[0]:.2f} to {ordered[-1]:.2f}, n={len(ordered)})"


if __name__ == "__main__":
    sys.exit(main())
