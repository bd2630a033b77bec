"""Runs a node as a process, as people do, and talks to it with stock clients."""

import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import grpc
import psutil
from pyzeebe.proto import gateway_pb2 as pb
from pyzeebe.proto import gateway_pb2_grpc
from tests.languages.bpmn.build import end, process, service_task, start
from tests.node.forks import ROOT, Child

from tests.waiting import wait_until

ONE_TASK = process(start(), service_task("pay"), end())
# A view would cost each test a further process. `--view yes` overrides this.
NO_VIEW = {"FLOWPLANE_ENGINE_VIEW": "no"}


def with_page_budget(size):
    """Return code that replaces a node's budget for what it keeps in memory."""
    return f"import flowplane_engine.storage.paging as paging; paging.find_budget = lambda _: {size}\n"


_MAIN = "from flowplane_engine.__main__ import main; main()"
# Only instances of several megabytes can fill a node's memory. With this program, small ones do.
WITHOUT_PAGING = "-c", with_page_budget(2**40) + _MAIN
PAGING_ALL = "-c", with_page_budget(0) + _MAIN


def run_command(*options):
    """Run the engine's command to its end."""
    command = [sys.executable, "-m", "flowplane_engine", *map(str, options)]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=100, check=False)


def suspend(server):
    """Stop a process, and wait for all its threads. On a busy machine, some go on working after the signal."""

    def is_working(thread):
        with suppress(psutil.NoSuchProcess):
            return psutil.Process(thread.id).status() != psutil.STATUS_STOPPED
        return False

    server.suspend()
    while any(map(is_working, server.threads())):
        time.sleep(0.001)


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("localhost", timeout=30)
        self._path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self._path))


class NodeQueries:
    """What tests ask of any node that has a `process` and answers a `request`."""

    def log_server(self):
        (server,) = (child for child in psutil.Process(self.process.pid).children() if child.name() == "nats-server")
        return server

    def status(self):
        return json.loads(self.request("/status")[1])

    def instances_started(self):
        return sum(count for _, count in json.loads(self.request("/usage")[1])["instances_started"])


def has_unhandled_failure(log):
    return "Traceback" in log or " task_failed " in log


class NodeProcess(NodeQueries):
    """A node on a free port, with its data in a folder that outlives it."""

    def __init__(
        self, folder, *options, host="127.0.0.1", program=("-m", "flowplane_engine"), wrapper=(), environment=None
    ):
        self.folder = folder
        self._host = host
        # Paths of sockets must be short.
        self._temporary = tempfile.TemporaryDirectory(prefix="node")
        self.socket = Path(self._temporary.name) / "management.sock"
        self._errors = Path(self._temporary.name) / "errors"
        self.options = options
        self._program = program
        self._wrapper = wrapper
        self.environment = environment or {}
        # Bound but not listening: the node can listen there, and the system will not reassign the port meanwhile.
        self._reserved = socket.socket()
        self._reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reserved.bind(("127.0.0.1", 0))
        self.port = self._reserved.getsockname()[1]
        self.process = None
        self.channel = None

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            # The warning about an unclosed socket would fail whichever test runs when it is collected.
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        self._reserved.close()
        self._temporary.cleanup()

    # Lifecycle --------------------------------------------------------------------------------------------------------

    def launch(self, *program):
        """Start the process without waiting for it."""
        address = f"{self._host}:{self.port}"
        command = [sys.executable, *(program or self._program), "--data", str(self.folder), "--listen", address]
        command += ["--management", f"unix:{self.socket}", *self.options]
        self.process = Child([*self._wrapper, *command], os.environ | NO_VIEW | self.environment, self._errors)
        self.channel = self.connect()
        self.gateway = gateway_pb2_grpc.GatewayStub(self.channel)

    def connect(self):
        options = {"initial_reconnect_backoff_ms": 50, "max_reconnect_backoff_ms": 100, "use_local_subchannel_pool": 1}
        options["enable_http_proxy"] = 0
        return grpc.insecure_channel(
            f"{self._host}:{self.port}", [(f"grpc.{key}", value) for key, value in options.items()]
        )

    def fail_to_start(self):
        """Start a node that cannot run, and return its exit code and last line."""
        self.launch()
        return self.wait(), self.errors.splitlines()[-1]

    def start(self, *program):
        self.launch(*program)
        self.wait_until(lambda: self.request("/readyz")[0] == 200)

    def wait_until(self, condition, seconds=60):
        """The node's exit ends the wait."""

        def check():
            with suppress(OSError):
                if condition():
                    return True
            assert self.process.poll() is None, self.errors
            return False

        wait_until(check, lambda: self.errors, seconds, min_pause=0.01)

    @property
    def errors(self):
        """The node's stderr output since its first start."""
        return self._errors.read_text()

    def kill(self):
        """Kill the node with SIGKILL."""
        if self.process is not None:
            self.process.kill()
            self.wait()

    def stop(self):
        """Send SIGTERM and return the node's exit code."""
        self.process.send_signal(signal.SIGTERM)
        return self.wait()

    def wait(self):
        code = self.process.wait(60)
        self.channel.close()
        return code

    # Queries ----------------------------------------------------------------------------------------------------------

    def request(self, path, method="GET", seconds=30):
        """Send a management request and return its status and body."""
        connection = UnixConnection(self.socket)
        connection.timeout = seconds
        try:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def deploy(self, *files):
        resources = [pb.Resource(name="model.bpmn", content=file) for file in files or (ONE_TASK,)]
        self.gateway.DeployResource(pb.DeployResourceRequest(resources=resources))

    def create(self, variables=None, process_id="process", **options):
        request = pb.CreateProcessInstanceRequest(
            bpmnProcessId=process_id, version=-1, variables=json.dumps(variables or {})
        )
        return self.gateway.CreateProcessInstance(request, **options).processInstanceKey

    def waiting_instances(self):
        """Activate all available jobs and return their instances."""
        return {job.processInstanceKey for job in self.take_jobs()}

    def take_jobs(self, job_type="pay", limit=100_000, timeout_ms=600_000, wait_ms=-1):
        """Activate all jobs there are, and return them."""
        request = pb.ActivateJobsRequest(
            type=job_type, worker="test", timeout=timeout_ms, maxJobsToActivate=limit, requestTimeout=wait_ms
        )
        jobs = []
        while found := [job for response in self.gateway.ActivateJobs(request) for job in response.jobs]:
            jobs += found
        return jobs
