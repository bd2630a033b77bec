"""`make chaos NAME=product`: kill random processes while several customers keep working, then check consistency.

    python -m tools.bench.chaos [--operations 300] [--kills 1000] [--seed 1] [--customers 4]

Web, worker, clock, watch, Redis, PostgreSQL and engine nodes are killed with SIGKILL. The seed determines the order of
kills and of requests, but not how they interleave. Supervisor restarts processes, as a service manager would in
production. If it gives up on a process, this script starts it again.

Checks at the end:

- Every cluster is in its desired state, no node is duplicated or orphaned, and no orphan entry is unresolved.
- The database holds exactly the operations and clusters that customers saw, with one audit event per operation.

Requests that changed nothing are ignored. Prints the counts. If a check fails, exits with 1 and keeps the folder.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
import xmlrpc.client
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from uuid import uuid4

import requests

from embedded.accounts import service_account
from embedded.errors import SetupError
from embedded.home import Home, locate, purge
from embedded.http_client import UserClient
from embedded.machine import Machine, prepare_machine, running
from embedded.supervision import DATA_SERVERS, PRODUCT, Supervisor
from tools.bench.figures import nodes_of, sign_up
from tools.scratch import engine_ports, free_ports

# Far longer than an operation takes without kills.
TIMEOUT_SECONDS = 600.0
# Kills may run ahead of the accepted operations by this many operations.
AHEAD = 10
ENGINE = "engine"
# Sizes between which a cluster can be resized without moving data.
OTHER_SIZE = {"small": "small-plus", "small-plus": "small"}


@dataclass
class Tally:
    """Counts of the run, shared by all threads."""

    kills: Counter[str] = field(default_factory=Counter)
    # Operations that customers saw accepted: id -> (cluster, kind).
    accepted: dict[str, tuple[str, str]] = field(default_factory=dict)
    outcomes: Counter[str] = field(default_factory=Counter)
    refusals: Counter[str] = field(default_factory=Counter)
    seconds: list[float] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    @property
    def operation_count(self) -> int:
        """The number of distinct accepted operations so far."""
        return len(self.accepted)

    @property
    def kinds(self) -> Counter[str]:
        return Counter(kind for _, kind in self.accepted.values())


@dataclass
class OwnedCluster:
    """A customer's view of a cluster."""

    lifecycle: str
    size: str

    @property
    def nodes(self) -> int:
        """The number of nodes that should be running."""
        return 1 if self.lifecycle == "running" else 0


class Killer:
    """Kills processes in an order determined by the seed."""

    def __init__(self, machine: Machine, supervisor: Supervisor, tally: Tally, seed: int) -> None:
        self._machine = machine
        self._supervisor = supervisor
        self._tally = tally
        self._random = random.Random(f"kills {seed}")
        self.stop = threading.Event()

    def run(self, max_kills: int, operations: int, pause_seconds: float) -> None:
        """Kill up to `max_kills` processes, until stopped.

        Kills are paced by the accepted operations. Otherwise a busy machine would use them all up in the first tenth of
        the run.
        """
        while not self.stop.wait(self._random.uniform(0.2, 1.8) * pause_seconds):
            victim = self._random.choice((*PRODUCT, *DATA_SERVERS, ENGINE))
            pid = self._pick_engine() if victim == ENGINE else self._pid_of(victim)
            due = max_kills * min(1.0, (self._tally.operation_count + AHEAD) / operations)
            if pid and sum(self._tally.kills.values()) < due:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
                    self._tally.kills[victim] += 1
            self.restart_stopped()

    def restart_stopped(self) -> None:
        """Start the processes that the supervisor has given up on."""
        with contextlib.suppress(OSError, xmlrpc.client.Fault):
            for name, state in self._supervisor.states().items():
                if state in ("FATAL", "EXITED", "STOPPED"):
                    # It may have restarted in the meantime.
                    with contextlib.suppress(OSError, SetupError, xmlrpc.client.Fault):
                        self._supervisor.start((name,))

    def _pid_of(self, name: str) -> int:
        with contextlib.suppress(OSError, SetupError):
            return self._supervisor.pid_of(name)
        return 0

    def _pick_engine(self) -> int:
        nodes = sorted(process.pid for process in nodes_of(self._machine))
        return self._random.choice(nodes) if nodes else 0


class Customer:
    """A customer who keeps requesting changes, and retries each request until it gets a response."""

    def __init__(self, client: UserClient, tally: Tally, seed: str) -> None:
        self._client = client
        self._tally = tally
        self._random = random.Random(seed)
        self.clusters: dict[str, OwnedCluster] = {}

    def work(self, should_stop: Callable[[], bool]) -> None:
        """Request one change after another, waiting for each to finish."""
        while not should_stop():
            kind, method, path, body = self._choose()
            response = self._request(method, path, body)
            if response.status_code != requests.codes.accepted:
                self._tally.refusals[f"{kind}: {response.json().get('code', response.status_code)}"] += 1
                time.sleep(1.0)
                continue
            content = response.json()
            operation = content.get("operation", content)
            if operation["id"] in self._tally.accepted:
                # A request that changes nothing returns the earlier operation.
                self._tally.refusals[f"{kind}: no change"] += 1
                continue
            self._tally.accepted[operation["id"]] = (operation["cluster_id"], operation["kind"])
            started = time.monotonic()
            self._tally.outcomes[self._follow(operation["id"])] += 1
            self._tally.seconds.append(time.monotonic() - started)
            self._remember(operation["cluster_id"])

    def _choose(self) -> tuple[str, str, str, dict[str, Any] | None]:
        """Choose a random change that is valid for the customer's clusters."""
        idle = list(self.clusters.items())
        if not idle or (len(idle) < 2 and self._random.random() < 0.3):
            body = {"name": f"c-{uuid4().hex[:8]}", "stage": "dev", "region": "local", "channel": "next"}
            return "create", "POST", "/clusters", {**body, "plan_type": "small"}
        cluster_id, owned = self._random.choice(idle)
        path = f"/clusters/{cluster_id}"
        if owned.lifecycle == "suspended":
            return self._random.choice([("resume", "POST", f"{path}/resume", None), self._deletion(path)])
        changes: list[tuple[str, str, str, dict[str, Any] | None]] = [
            ("suspend", "POST", f"{path}/suspend", None),
            ("revoke access", "POST", f"{path}/revoke-access", None),
            ("resize", "POST", f"{path}/resize", {"plan_type": OTHER_SIZE[owned.size]}),
            self._deletion(path),
        ]
        return self._random.choice(changes)

    @staticmethod
    def _deletion(path: str) -> tuple[str, str, str, None]:
        return ("delete", "DELETE", f"{path}?purge=true", None)

    def _request(self, method: str, path: str, body: dict[str, Any] | None) -> requests.Response:
        """Retry a request until it gets a response below 500. The idempotency key prevents duplicate changes."""
        key = {"Idempotency-Key": uuid4().hex} if method != "GET" else {}
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            with contextlib.suppress(requests.RequestException):
                response = self._client.request(method, path, body, headers=key)
                if response.status_code < requests.codes.internal_server_error:
                    return response
                if response.status_code == requests.codes.internal_server_error:
                    self._tally.problems.append(f"{method} {path} returned 500")
            if time.monotonic() > deadline:
                raise SetupError(f"{method} {path} got no response within {TIMEOUT_SECONDS:.0f} s.")
            time.sleep(0.5)

    def _follow(self, operation_id: str) -> str:
        """Wait for an operation to finish. Retry it if it fails, as a user would."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            operation = self._request("GET", f"/operations/{operation_id}", None).json()
            if operation["state"] == "failed" and operation["can_retry"]:
                self._request("POST", f"/operations/{operation_id}/retry", None)
            elif operation["state"] in ("succeeded", "failed", "cancelled"):
                code = (operation["error"] or {}).get("code", "")
                return f"{operation['state']} {code}".strip()
            time.sleep(1.0)
        self._tally.problems.append(f"operation {operation_id} did not finish: {operation['waits_for']}")
        return "timed out"

    def _remember(self, cluster_id: str) -> None:
        self.clusters.pop(cluster_id, None)
        cluster = self._request("GET", f"/clusters/{cluster_id}", None).json()
        # The cluster still belongs to the customer unless it was actually deleted.
        if cluster.get("lifecycle") in ("running", "suspended"):
            self.clusters[cluster_id] = OwnedCluster(cluster["lifecycle"], cluster["plan_type"])

    def await_convergence(self) -> None:
        """Wait until every cluster is in its desired state."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        for cluster_id, owned in self.clusters.items():
            expected = "healthy" if owned.lifecycle == "running" else "suspended"
            while (phase := self._request("GET", f"/clusters/{cluster_id}", None).json()["phase"]) != expected:
                if time.monotonic() > deadline:
                    self._tally.problems.append(f"cluster {cluster_id} is {phase}, not {expected}")
                    break
                time.sleep(1.0)


def main() -> int:
    """Start the product in a temporary folder, run the test, print the results and clean up."""
    options = _arguments()
    folder = Path(tempfile.mkdtemp(prefix="flowplane-chaos-", dir="/tmp"))
    folder.chmod(0o755)
    home = Home(folder / "home", locate().cache, service_account())
    os.environ.setdefault("FLOWPLANE_ENGINE_PORTS", engine_ports())
    machine = prepare_machine(home, free_ports())
    tally, is_clean = Tally(), False
    try:
        with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
            customers = [
                Customer(sign_up(machine, f"customer-{number}"), tally, f"{options.seed} {number}")
                for number in range(options.customers)
            ]
            seconds = _run_chaos(machine, supervisor, customers, tally, options)
            for customer in customers:
                customer.await_convergence()
            tally.problems += _find_problems(machine, customers, tally)
            is_clean = not tally.problems
    finally:
        if is_clean:
            purge(home)
            folder.rmdir()
    _show(tally, seconds, options)
    if tally.problems:
        print(f"The state directory was kept at {folder}.")
    return 1 if tally.problems else 0


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--operations", type=int, default=300)
    parser.add_argument("--kills", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--customers", type=int, default=4, help="more than four hit the sign-in rate limit")
    parser.add_argument("--pause", type=float, default=2.0, help="minimum average seconds between kills")
    return parser.parse_args()


def _run_chaos(
    machine: Machine, supervisor: Supervisor, customers: list[Customer], tally: Tally, options: argparse.Namespace
) -> float:
    """Run customers and kills until both targets are reached. Return the duration in seconds."""
    killer = Killer(machine, supervisor, tally, options.seed)

    def should_stop() -> bool:
        is_done = tally.operation_count >= options.operations and sum(tally.kills.values()) >= options.kills
        # If another thread has failed, the targets may never be reached.
        return is_done or killer.stop.is_set()

    started = time.monotonic()
    with ThreadPoolExecutor(len(customers) + 1) as pool:
        kills = pool.submit(killer.run, options.kills, options.operations, options.pause)
        workers = [pool.submit(customer.work, should_stop) for customer in customers]
        for future in as_completed([kills, *workers]):
            if error := future.exception():
                tally.problems.append(f"a thread failed: {error!r}")
                killer.stop.set()
            if all(worker.done() for worker in workers):
                killer.stop.set()
    killer.restart_stopped()
    return time.monotonic() - started


def _find_problems(machine: Machine, customers: list[Customer], tally: Tally) -> list[str]:
    """Return the problems that remain after convergence."""
    problems: list[str] = []
    owned = {cluster_id: cluster for customer in customers for cluster_id, cluster in customer.clusters.items()}
    node_counts: Counter[str] = Counter()
    for node in nodes_of(machine):
        cluster_id = next((part for part in Path(node.cwd()).parts if part in owned), None)
        if cluster_id is None:
            problems.append(f"orphaned node: process {node.pid}")
        else:
            node_counts[cluster_id] += 1
    for cluster_id, cluster in owned.items():
        if node_counts[cluster_id] != cluster.nodes:
            problems.append(f"cluster {cluster_id} has {node_counts[cluster_id]} nodes and should have {cluster.nodes}")
    argv = [sys.executable, "-m", "tools.bench.chaos_inside"]
    expected = json.dumps({"operations": tally.accepted, "clusters": sorted(owned)})
    result = subprocess.run(
        argv, input=expected, env=machine.environment("system"), capture_output=True, text=True, check=False
    )
    return [*problems, *result.stdout.splitlines(), *([] if result.returncode == 0 else [result.stderr[-2000:]])]


def _show(tally: Tally, seconds: float, options: argparse.Namespace) -> None:
    print(
        f"seed {options.seed}: {tally.operation_count} operations, {sum(tally.kills.values())} kills, {seconds:.0f} s"
    )
    for title, counts in (
        ("killed", tally.kills),
        ("requested", tally.kinds),
        ("outcomes", tally.outcomes),
        ("refused", tally.refusals),
    ):
        print(f"- {title}: " + ", ".join(f"{name} {count}" for name, count in sorted(counts.items())))
    durations = sorted(tally.seconds) or [0.0]
    print(
        f"- accepted → finished: median {durations[len(durations) // 2]:.0f} s, longest {durations[-1]:.0f} s"
        f"\n- problems: {len(tally.problems)}"
    )
    for problem in tally.problems:
        print(f"  - {problem}")


if __name__ == "__main__":
    sys.exit(main())
