"""A node as it is shipped, on loopback: with a certificate, tokens, and every record on the disk."""

from __future__ import annotations

import json
import os
import select
import signal
import socket
import subprocess
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import grpc
from pyzeebe.proto import gateway_pb2 as messages
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub

from tools.bench.engine_inside.credentials import AUDIENCE, write_credentials
from tools.bench.engine_inside.processes import (
    cpu_seconds,
    free_port,
    has_argument,
    has_name,
    memory_mb,
    process_tree,
    proportional_memory_mb,
)

if TYPE_CHECKING:
    from pathlib import Path

START_SECONDS = 180
STOP_SECONDS = 60
NODE, LOG_SERVER, VIEW = "node", "log server", "view"


def measure_folder_mb(folder: Path) -> float:
    """Return the size of the files in a folder, while they come and go."""
    size = 0
    for parent, _, names in os.walk(folder.absolute()):
        for name in names:
            with suppress(FileNotFoundError):
                size += (folder / parent / name).stat().st_size
    return size / 1e6


class RunningNode:
    """Runs until the block ends; then `folder` still holds its data."""

    def __init__(self, program: list[str], folder: Path) -> None:
        """Run this program, and keep data and credentials in this folder."""
        self.program = program
        self.folder = folder
        self.address = f"localhost:{free_port()}"
        folder.mkdir(parents=True, exist_ok=True)
        if not (folder / "token").exists():
            (folder / "token").write_text(write_credentials(folder))

    def __enter__(self) -> RunningNode:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._process.terminate()
        self._process.wait(STOP_SECONDS)

    def start(self) -> float:
        """Start the node, and return after how many seconds it has answered a client."""
        start_time = time.perf_counter()
        self.launch()
        self.wait_until_ready()
        return time.perf_counter() - start_time

    def launch(self) -> None:
        """Start the node without waiting for it."""
        command: list[str | Path] = [*self.program, "--data", self.folder / "data", "--listen", self.address]
        command += ["--tls-certificate", self.folder / "tls.crt", "--tls-key", self.folder / "tls.key"]
        command += ["--token-keys", self.folder / "keys.json", "--audience", AUDIENCE]
        with (self.folder / "node.log").open("ab") as log:
            self._log_start = log.tell()
            self._process = subprocess.Popen(command, stdout=log, stderr=log)

    def wait_until_ready(self) -> None:
        """Wait until the node knows a leader."""
        start_time = time.perf_counter()
        while not self._is_ready():
            if self._process.poll() is not None or time.perf_counter() > start_time + START_SECONDS:
                self._process.kill()
                raise RuntimeError(f"The node did not start:\n{(self.folder / 'node.log').read_text()}")
            time.sleep(0.01)

    def measure_snapshot_peak_mb(self) -> float:
        """Take a snapshot, and return the most memory that node, log server and its writer had together."""
        peak = 0.0
        with self._ask("POST /snapshot") as management:
            while not select.select([management], [], [], 0.05)[0]:
                peak = max(peak, proportional_memory_mb(self._list_engine()))
            if not (response := management.recv(1024)).startswith(b"HTTP/1.1 200"):
                raise RuntimeError(f"The snapshot failed: {response!r}")
        return peak

    def read_status(self) -> Any:
        """Return the status of the management interface."""
        return json.loads(self._get("/status"))

    def manage(self, path: str) -> Any:
        """Send a command to the management interface, and return its answer."""
        return json.loads(self._read_response(f"POST {path}"))

    def read_metric(self, name: str) -> float:
        """Return the value of a metric without labels."""
        return float(self._get("/metrics").partition(f"\nflowplane_engine_{name} ")[2].split()[0])

    def finish_task(self, path: str) -> str:
        """Start a backup or a download, and wait for it. Return "done", or else why it has failed."""
        progress = json.loads(self._read_response(f"POST {path}"))
        while progress.get("state") == "running":
            time.sleep(0.2)
            progress = json.loads(self._get(path))
        return str(progress.get("error") or progress["reason"] or progress["state"])

    def _get(self, path: str) -> str:
        return self._read_response(f"GET {path}")

    def _read_response(self, request: str) -> str:
        with self._ask(request) as management, management.makefile() as response:
            return response.read().partition("\n\n")[2]

    def _ask(self, request: str) -> socket.socket:
        management = socket.socket(socket.AF_UNIX)
        management.settimeout(STOP_SECONDS)
        management.connect(str(self.folder / "data" / "management.sock"))
        management.sendall(f"{request} HTTP/1.1\r\n\r\n".encode())
        return management

    def kill(self) -> None:
        """Kill the node."""
        self._process.kill()
        self._process.wait(STOP_SECONDS)

    def kill_with_log_server(self) -> None:
        """Kill both at once, so that the log server cannot hand over."""
        if not hasattr(self, "_process") or self._process.poll() is not None:
            return
        self._process.send_signal(signal.SIGSTOP)
        for pid in self.list_processes()[1:]:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.kill()

    def find_leader(self) -> int:
        """Return the id of the node that leads the first partition."""
        topology = self.call("Topology", messages.TopologyRequest(), timeout=10)
        return int(next(it.nodeId for it in topology.brokers if it.partitions[0].role == messages.Partition.LEADER))

    def deploy(self, *models: bytes) -> None:
        """Deploy BPMN files."""
        resources = [messages.Resource(name=f"{index}.bpmn", content=model) for index, model in enumerate(models)]
        self.call("DeployResource", messages.DeployResourceRequest(resources=resources), timeout=60)

    def end_idling(self) -> None:
        """Send a command that changes nothing, so that heartbeats and checks run as often as under load."""
        try:
            self.call("CompleteJob", messages.CompleteJobRequest(jobKey=1), timeout=60)
        except grpc.RpcError as error:
            if error.code() is not grpc.StatusCode.NOT_FOUND:
                raise

    def cpu_seconds(self) -> float:
        """Return the CPU time of node and log server so far."""
        return cpu_seconds(self._list_engine())

    def cpu_seconds_by_role(self) -> dict[str, float]:
        """Return the CPU times so far. The process that writes a snapshot counts as the node."""
        engine = self._list_engine()
        log_server = [pid for pid in engine if has_name(pid, "nats-server")]
        node = [pid for pid in engine if pid not in log_server]
        return {NODE: cpu_seconds(node), LOG_SERVER: cpu_seconds(log_server), VIEW: cpu_seconds(self.list_view())}

    def list_processes(self) -> list[int]:
        """Return the id of the node's process, and those of its descendants."""
        return process_tree(self._process.pid)

    def list_view(self) -> list[int]:
        """Return the id of the view's process, if it runs."""
        return [pid for pid in self.list_processes() if has_argument(pid, "flowplane_engine.view")]

    @property
    def awaits_view_check(self) -> bool:
        """Whether the node has a view that is replicated, and whose files it has not checked since its start."""
        if "--log-servers" not in self.program or not self.list_view():
            return False
        with (self.folder / "node.log").open("rb") as log:
            log.seek(self._log_start)
            return b"view_scrubbed" not in log.read()

    def _list_engine(self) -> list[int]:
        view = self.list_view()
        return [pid for pid in self.list_processes() if pid not in view]

    def memory_mb(self) -> float:
        """Return the memory of node and log server."""
        return memory_mb(self._list_engine())

    def peak_memory_mib(self) -> float:
        """Return the highest RSS of the node's own process since its start."""
        return memory_mb([self._process.pid], "VmHWM") * 1e6 / 2**20

    def disk_mb(self) -> float:
        """Return the size of the node's data."""
        return measure_folder_mb(self.folder / "data")

    def _is_ready(self) -> bool:
        try:
            topology = self.call("Topology", messages.TopologyRequest(), timeout=1)
        except grpc.RpcError:
            return False
        partitions = [partition for broker in topology.brokers for partition in broker.partitions]
        return any(partition.role == messages.Partition.LEADER for partition in partitions)

    def call(self, method: str, request: Any, timeout: float) -> Any:
        """Make one call with a new connection."""
        certificate = (self.folder / "tls.crt").read_bytes()
        metadata = (("authorization", f"Bearer {(self.folder / 'token').read_text()}"),)
        # A channel that was refused once waits for a second before it tries again, so each call has its own.
        options = [("grpc.use_local_subchannel_pool", 1)]
        with grpc.secure_channel(self.address, grpc.ssl_channel_credentials(certificate), options) as channel:
            return getattr(GatewayStub(channel), method)(request, metadata=metadata, timeout=timeout)
