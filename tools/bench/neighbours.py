"""`make bench NAME=neighbours`: how much other organizations slow one down, in the web process and at the edge.

Each round times the same requests alone and beside each load. It compares their means, so that one long wait counts.
"""

from __future__ import annotations

import argparse
import json
import socket
import statistics
import subprocess
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPResponse

from embedded.errors import SetupError
from embedded.http_client import wait_for
from embedded.setup import CHECKOUT, VENV
from tools.bench.edge_neighbours import measure_edge
from tools.bench.support.formatting import describe_machine, format_median, judge_at_most
from tools.bench.support.pairs import ratio_of
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.bench.support.web import superuser, web_process
from tools.testbench import Testbench

GOAL_RATIO = 2
PHASE_SECONDS = sized(6, tiny=0.5)
# Each round hangs other clusters, so that it cannot profit from the circuit breakers that an earlier one has opened.
CLUSTERS_PER_ROUND = 3
READ_BYTES_PER_SECOND = 125_000
# This keeps the measured organization below its own rate limit.
PAUSE_SECONDS = 0.1

# An organization's token and a path.
Call = tuple[str, str]


@dataclass(frozen=True)
class Tenant:
    """An organization's access token and the ids of its clusters."""

    token: str
    clusters: list[str]

    def read_histories(self, round_number: int) -> list[Call]:
        """Return a read of each of the round's clusters."""
        chosen = self.clusters[round_number * CLUSTERS_PER_ROUND :][:CLUSTERS_PER_ROUND]
        return [(self.token, f"/api/v1/clusters/{cluster}/view/instances") for cluster in chosen]


def main() -> None:
    """Print a verdict for each load."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=sized(5, tiny=1))
    parser.add_argument("--only", choices=("web", "edge"))
    arguments = parser.parse_args()
    print(describe_machine(), flush=True)
    parts = Parts()
    if arguments.only != "edge":
        with parts.measuring("the web process"):
            _measure_web(arguments.rounds, parts)
    if arguments.only != "web":
        print("The time for a poll on a new connection through the edge, and for its probe:")
        with parts.measuring("the edge"):
            _print_verdict("a cluster whose workers open all the connections they can", *measure_edge(arguments.rounds))
    parts.exit_if_failed()


def _print_verdict(name: str, beside: Sequence[float], alone: Sequence[float]) -> None:
    ratio = ratio_of(beside, alone)
    print(f"- beside {name}: {ratio}, goal {judge_at_most(ratio.median, GOAL_RATIO, 'x')}")
    print(f"  {format_median(beside, ' ms')} against {format_median(alone, ' ms')} alone")


def _measure_web(rounds: int, parts: Parts) -> None:
    bench = Testbench()
    try:
        bench.start(durable=True)
        bench.migrate()
        with _seeded(bench, rounds) as tenants, web_process(bench, {}) as port:
            _compare(port, tenants, rounds, parts)
    finally:
        bench.stop()


@contextmanager
def _seeded(bench: Testbench, rounds: int) -> Iterator[list[Tenant]]:
    with superuser(bench) as database:
        command = [str(VENV / "bin/python"), "-m", "tools.bench.seeds.neighbours", database.info.dsn]
    # Nothing accepts this socket's connections, so every call to it times out.
    with socket.create_server(("127.0.0.1", 0)) as hung:
        command += map(str, (bench.binaries.engine, hung.getsockname()[1], rounds * CLUSTERS_PER_ROUND))
        pipe = subprocess.PIPE
        with subprocess.Popen(
            command, cwd=CHECKOUT, env=bench.environment("system"), stdin=pipe, stdout=pipe
        ) as seeder:
            if not (seeder.stdout and (line := seeder.stdout.readline())):
                raise SetupError("The organizations could not be seeded.")
            yield [Tenant(**each) for each in json.loads(line)]


def _list_loads(neighbour: Tenant, remote: Sequence[Tenant], round_number: int) -> dict[str, list[Call]]:
    """Return the call that each client of a load repeats."""
    return {
        "an organization with hung clusters and slow downloads": [
            *neighbour.read_histories(round_number) * 4,
            *[(neighbour.token, "/api/v1/find?q=x")] * 6,
            *[(neighbour.token, "/api/v1/audit-events.csv")] * 4,
        ],
        "an unreachable region": [call for tenant in remote for call in tenant.read_histories(round_number)],
        "an organization that reads as fast as it may": [(neighbour.token, "/api/v1/clusters")] * 16,
    }


def _compare(port: int, tenants: Sequence[Tenant], rounds: int, parts: Parts) -> None:
    measured, neighbour, *remote = tenants
    calls = [(measured.token, f"/api/v1/{path}") for path in ("clusters", "audit-events.csv")]
    calls += [*measured.read_histories(0), ("", "/healthz")]
    wait_for(lambda: all(_read(port, it) == HTTPStatus.OK for it in calls) or None, seconds=120, what="The engine")
    alone, beside = defaultdict[str, list[float]](list), defaultdict[str, list[float]](list)
    statuses = defaultdict[str, list[int]](list)
    for round_number in range(rounds):
        for name, load in _list_loads(neighbour, remote, round_number).items():
            with parts.measuring(name):
                alone_ms = _measure_milliseconds(port, calls)
                with _running(port, load, statuses[name]):
                    beside_ms = _measure_milliseconds(port, calls)
                alone[name].append(alone_ms)
                beside[name].append(beside_ms)
    print("The time for a list of clusters, a CSV list, a read of a healthy cluster's history and a probe:")
    for name in alone:
        _print_verdict(name, beside[name], alone[name])
        print(f"  the load's responses by status: {dict(Counter(statuses[name]))}")


def _measure_milliseconds(port: int, calls: Sequence[Call]) -> float:
    times, deadline = [], time.monotonic() + PHASE_SECONDS
    while (started := time.monotonic()) < deadline:
        for call in calls:
            if (status := _read(port, call)) != HTTPStatus.OK:
                raise SetupError(f"The goal is missed: the measured organization got status {status} for {call[1]}.")
        times.append((time.monotonic() - started) * 1000)
        time.sleep(PAUSE_SECONDS)
    return statistics.mean(times)


@contextmanager
def _running(port: int, load: Sequence[Call], statuses: list[int]) -> Iterator[None]:
    """Run a client for each call during the block, and wait for their last responses afterwards."""
    stopped = threading.Event()

    def repeat(call: Call) -> None:
        while not stopped.is_set():
            with _get(port, call) as response:
                statuses.append(response.status)
                while len(response.read(READ_BYTES_PER_SECOND)) == READ_BYTES_PER_SECOND and not stopped.wait(1):
                    pass
            stopped.wait(int(response.getheader("Retry-After", "0")))

    with ThreadPoolExecutor(len(load)) as threads:
        clients = [threads.submit(repeat, call) for call in load]
        try:
            yield
        finally:
            stopped.set()
    for client in clients:
        client.result()


def _read(port: int, call: Call) -> int:
    with _get(port, call) as response:
        response.read()
        return response.status


@contextmanager
def _get(port: int, call: Call) -> Iterator[HTTPResponse]:
    token, path = call
    with closing(HTTPConnection("localhost", port, timeout=120)) as connection:
        connection.request("GET", path, headers={"Authorization": f"Bearer {token}"} if token else {})
        yield connection.getresponse()


if __name__ == "__main__":
    main()
