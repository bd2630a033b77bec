"""The edge's part of `make bench NAME=neighbours`: a cluster's requests beside one whose workers open all they can."""

from __future__ import annotations

import json
import ssl
import statistics
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from uuid import UUID, uuid4

from embedded.errors import SetupError
from embedded.http_client import wait_for
from embedded.setup import CHECKOUT, HAPROXY, VENV, find_python, provide_tools
from tools.bench.support.sizes import sized
from tools.edge import DOMAIN, Edge, running_edge
from tools.scratch import free_port, temporary_folder

# Below what one engine accepts, so that the neighbour could fill the edge.
LIMIT = sized(900, tiny=200)
PHASE_SECONDS = sized(4, tiny=0.5)
PAUSE_SECONDS = 0.02
# Refused workers try again about 200 times a second in all.
RETRY_SECONDS = 0.005
MEASURED, NEIGHBOUR = uuid4(), uuid4()
_ENGINES = {MEASURED: "127.0.0.2", NEIGHBOUR: "127.0.0.3"}


def measure_edge(rounds: int) -> tuple[list[float], list[float]]:
    """Return each round's mean milliseconds for a poll on a new connection: beside the neighbour, and alone."""
    provide_tools([HAPROXY], find_python())
    beside, alone = [], []
    port = free_port()
    with (
        temporary_folder() as folder,
        _running_engines(folder, port),
        running_edge(folder, _ENGINES, port, limit=LIMIT, cluster_limit=LIMIT) as edge,
    ):
        wait_for(lambda: all(_can_poll(edge, it) for it in _ENGINES) or None, seconds=120, what="The engines")
        for _ in range(rounds):
            alone.append(_measure_milliseconds(edge))
            with _crowding(edge):
                beside.append(_measure_milliseconds(edge))
    return beside, alone


@contextmanager
def _running_engines(folder: Path, port: int) -> Iterator[None]:
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out ca.pem"
    names = ["-subj", "/CN=engine", "-addext", f"subjectAltName=DNS:*.{DOMAIN}"]
    subprocess.run([*request.split(), *names], cwd=folder, capture_output=True, check=True)
    with ExitStack() as stack:
        for address in _ENGINES.values():
            command = [
                str(VENV / "bin/python"),
                "-m",
                "flowplane_engine",
                f"--data={folder / address}",
                f"--listen={address}:{port}",
                f"--management=127.0.0.1:{free_port()}",
                f"--tls-certificate={folder}/ca.pem",
                f"--tls-key={folder}/key.pem",
            ]
            engine = stack.enter_context(subprocess.Popen(command, cwd=CHECKOUT / "engine", stdout=subprocess.DEVNULL))
            stack.callback(engine.terminate)
        yield


def _send_poll(connection: ssl.SSLSocket, wait_ms: int) -> None:
    body = json.dumps({"type": "pay", "timeout": 1000, "maxJobsToActivate": 1, "requestTimeout": wait_ms})
    headers = f"Host: {DOMAIN}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    connection.sendall(f"POST /v2/jobs/activation HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode())


def _can_poll(edge: Edge, cluster_id: UUID) -> bool:
    with suppress(OSError), edge.connect(cluster_id) as connection:
        _send_poll(connection, -1)
        return connection.recv().startswith(b"HTTP/1.1 200")
    return False


def _measure_milliseconds(edge: Edge) -> float:
    times, deadline = [], time.monotonic() + PHASE_SECONDS
    while (started := time.monotonic()) < deadline:
        if not (_can_poll(edge, MEASURED) and edge.read()):
            raise SetupError("The goal is missed: a request of the measured cluster or the edge's probe has failed.")
        times.append((time.monotonic() - started) * 1000)
        time.sleep(PAUSE_SECONDS)
    return statistics.mean(times)


@contextmanager
def _crowding(edge: Edge) -> Iterator[None]:
    """Open long polls until the edge refuses one, and keep trying during the block."""
    was_refused, is_stopped = threading.Event(), threading.Event()

    def open_polls() -> None:
        with ExitStack() as held:
            while not is_stopped.is_set():
                try:
                    _send_poll(held.enter_context(edge.connect(NEIGHBOUR)), 60_000)
                except OSError:
                    was_refused.set()
                    time.sleep(RETRY_SECONDS)

    with ThreadPoolExecutor(1) as thread:
        workers = thread.submit(open_polls)
        try:
            was_refused.wait()
            yield
        finally:
            is_stopped.set()
    workers.result()
    # The engine is still closing them, which must not count against the next round's time alone.
    time.sleep(1)
