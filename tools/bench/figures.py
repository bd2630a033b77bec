"""`make bench NAME=product`: prints the manual's figures that need a running product.

Counts are exact; times are medians with their spread, and are affected by other load on the machine.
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
from embedded.environment import chosen_ports
from embedded.home import Home, locate, purge
from embedded.http_client import UserClient, wait_for
from embedded.journey import Journey
from embedded.machine import Machine, prepare_machine, running
from embedded.supervision import Supervisor
from embedded.terminal import Terminal
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized

CLUSTERS = sized(9, tiny=1)
ENQUEUES = sized(200, tiny=2)
SETTLE_SECONDS = sized(20, tiny=1)


def main() -> int:
    """Start the product in a temporary folder, measure, print the results and clean up."""
    parts = Parts()
    with temporary_home() as home:
        machine = prepare_machine(home, chosen_ports())
        with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
            client = sign_up(machine)
            with parts.measuring("new clusters"):
                _show("accepted -> healthy", _accepted_to_healthy(client))
            cluster_id = _healthy_cluster(client)[0]
            with parts.measuring("a reconciliation"):
                _show_inside("no-op reconciliation", machine, "noop", cluster_id)
            with parts.measuring("the queue"):
                _show_inside("enqueue -> reconciliation recorded", machine, "enqueue", cluster_id)
            with parts.measuring("memory"):
                time.sleep(SETTLE_SECONDS)
                _show("idle memory (PSS)", _memory(machine, supervisor))
    parts.exit_if_failed()
    return 0


@contextlib.contextmanager
def temporary_home() -> Iterator[Home]:
    """Yield a state directory that is deleted afterwards."""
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


def sign_up(machine: Machine, name: str = "ada") -> UserClient:
    """Sign up a user and create an organization. Each user needs a unique name."""
    client = UserClient(machine.ports.public_url)
    login = replace(keyring.make_login(), email=f"{name}@demo.example")
    keyring.save_login(machine.home, login)  # otherwise the previous login would be reused
    journey = Journey(machine.home, Terminal(), client, login)
    journey.ensure_signed_in()
    journey.ensure_organization()
    return client


# --- Accepted to healthy ---


def _accepted_to_healthy(client: UserClient) -> str:
    """Time cluster creations in sequence, deleting each cluster before the next."""
    durations = []
    for _ in range(CLUSTERS):
        cluster_id, seconds = _healthy_cluster(client)
        durations.append(seconds)
        remove_cluster(client, cluster_id)
    return _spread(durations)


def _healthy_cluster(client: UserClient) -> tuple[str, float]:
    """Create a cluster. Return its id and the seconds from accepted to healthy, by the operation's timestamps.

    Polls rarely, because on two cores polling would slow the engine's start.
    """
    created = create_cluster(client)
    cluster_id: str = created["cluster"]["id"]
    operation = created["operation"]
    while operation["state"] != "succeeded":
        if operation["finished_at"]:
            raise RuntimeError(f"The cluster was not created: {operation}")
        time.sleep(1.0)
        operation = client.api("GET", f"/operations/{operation['id']}")
    accepted, healthy = (datetime.fromisoformat(operation[name]) for name in ("created_at", "finished_at"))
    return cluster_id, (healthy - accepted).total_seconds()


def create_cluster(client: UserClient, stage: str = "dev") -> Any:
    """Request a small cluster and return the response."""
    body = {"name": f"bench-{uuid4().hex[:6]}", "stage": stage, "region": "local", "plan_type": "small"}
    return client.api("POST", "/clusters", {**body, "channel": "stable"})


def remove_cluster(client: UserClient, cluster_id: str) -> None:
    """Delete a cluster, and wait until it is gone."""
    client.api("DELETE", f"/clusters/{cluster_id}?purge=true")

    def gone() -> bool | None:
        return (
            True if client.request("GET", f"/clusters/{cluster_id}").status_code == requests.codes.not_found else None
        )

    wait_for(gone, seconds=60, what="The deletion")


def nodes_of(machine: Machine) -> Iterator[psutil.Process]:
    """Yield the engine nodes of the local region. A node's log server is its child process."""
    for process in psutil.process_iter():
        if _is_in_region(machine, process) and not _is_in_region(machine, process.parent()):
            yield process


def _is_in_region(machine: Machine, process: psutil.Process | None) -> bool:
    with contextlib.suppress(psutil.Error):
        return process is not None and Path(process.cwd()).is_relative_to(machine.home.region)
    return False


# --- In-process measurements ---


def _show_inside(title: str, machine: Machine, measurement: str, cluster_id: str) -> None:
    argv = [sys.executable, "-m", "tools.bench.inside", measurement, cluster_id, str(ENQUEUES)]
    result = subprocess.run(argv, env=machine.environment("system"), stdout=subprocess.PIPE, text=True, check=True)
    _show(title, *result.stdout.strip().splitlines())


# --- Memory ---


def _memory(machine: Machine, supervisor: Supervisor) -> str:
    """Describe each process's proportional set size, which counts shared pages only once in total."""
    runner = psutil.Process(int(supervisor.pid))
    children = {child.pid: child for child in runner.children(recursive=True)}
    parts: dict[str, float] = {"supervisor": _pss(runner)}
    for name in ("postgres", "redis", "web", "worker", "clock", "watch"):
        parts[name] = measure_pss(children[supervisor.pid_of(name)])
    nodes = ", ".join(f"{measure_pss(node):.0f} MB" for node in nodes_of(machine))
    breakdown = ", ".join(f"{name} {size:.0f}" for name, size in parts.items())
    return f"control plane {sum(parts.values()):.0f} MB ({breakdown}); one node of the size small with its log: {nodes}"


def measure_pss(process: psutil.Process) -> float:
    """Return the proportional set size of a process and its descendants, in MB."""
    return sum(map(_pss, (process, *process.children(recursive=True))))


def _pss(process: psutil.Process) -> float:
    return float(process.memory_full_info().pss) / 1e6


def _spread(seconds: Sequence[float]) -> str:
    ordered = sorted(seconds)
    return f"median {statistics.median(ordered):.2f} s ({ordered[0]:.2f} to {ordered[-1]:.2f}, n={len(ordered)})"


if __name__ == "__main__":
    sys.exit(main())
