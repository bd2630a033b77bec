"""A cluster in pods on the Kubernetes testbed, with the faults of `Machines`. Clients reach it through the edge.

This runs inside the testbed, where the pods' processes and volumes are visible, and their packets are routed. The pods
must have /volume on their PYTHONPATH, trust /volume/receiver.crt, and be allowed to reach the receiver's address.
"""

import http.client
import json
import os
import ssl
import subprocess
import tempfile
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import grpc
import httpx
import psutil
from flowplane_engine.storage.disk import DEFAULT_RESERVE_BYTES
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub
from tests.chaos.machines import CLOCK_PATCH, NODES, freeze
from tests.chaos.network import Router
from tests.node.cluster.nodes import ObservedCluster
from tests.node.process import NodeQueries
from tests.view.receiver import Receiver

from tests.waiting import wait_until

_MANAGEMENT_PORT = 9600


def _kubectl(namespace, *arguments):
    command = ["kubectl", "--kubeconfig", os.environ["TESTBED_KUBECONFIG"], "--namespace", namespace, *arguments]
    return subprocess.check_output(command, text=True)


def _get(namespace, name):
    return json.loads(_kubectl(namespace, "get", name, "--output", "json"))


class ContainerProcess(psutil.Process):
    """A process that is not a child, as far as the tests use one like `subprocess.Popen`."""

    def poll(self):
        with suppress(psutil.NoSuchProcess):
            if self.is_running() and self.status() != psutil.STATUS_ZOMBIE:
                return None
        return "exited"


class PodNode(NodeQueries):
    """The node in one pod of the StatefulSet."""

    def __init__(self, namespace, node_id, connect):
        self.name, self.connect = f"engine-{node_id}", connect
        self.gateway = GatewayStub(connect())
        self._pod_uid = None
        self._namespace = namespace
        volume = _get(namespace, f"pvc/data-{self.name}")["spec"]["volumeName"]
        self.volume = Path(_get(namespace, f"pv/{volume}")["spec"]["hostPath"]["path"])
        self.folder = self.volume / "data"
        self.attach()

    def attach(self):
        """Wait until another pod than before has an address and a process."""

        def find_new_pod():
            # Between two pods, there is none.
            found = _kubectl(self._namespace, "get", "pod", self.name, "--ignore-not-found", "--output", "json")
            pod = json.loads(found or "null")
            return pod and pod["metadata"]["uid"] != self._pod_uid and pod["status"].get("podIP") and pod

        pod = wait_until(find_new_pod)
        self._pod_uid, self.address = pod["metadata"]["uid"], pod["status"]["podIP"]
        self.process = wait_until(self._find_process)

    def _find_process(self):
        """Return the pod's oldest process that runs the engine. A younger one is a fork that writes a snapshot."""
        found = []
        for process in psutil.process_iter():
            with suppress(psutil.Error, OSError):
                is_engine = process.cmdline()[-1:] == ["flowplane_engine"]
                if is_engine and self._pod_uid in Path(f"/proc/{process.pid}/cgroup").read_text():
                    found.append(ContainerProcess(process.pid))
        return min(found, key=psutil.Process.create_time, default=None)

    @property
    def errors(self):
        """The output of the pod's current container."""
        with suppress(subprocess.CalledProcessError):
            return _kubectl(self._namespace, "logs", self.name)
        return ""

    def wait_until(self, condition, seconds=60):
        wait_until(condition, lambda: self.errors, seconds)

    def request(self, path, method="GET"):
        with closing(http.client.HTTPConnection(self.address, _MANAGEMENT_PORT, timeout=30)) as connection:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read()


class Pods(ObservedCluster):
    """Three nodes with three partitions, which are running already."""

    RESERVE_BYTES = DEFAULT_RESERVE_BYTES

    def __init__(self, folder, *, namespace, address, authority, token, receiver_address):
        credentials = grpc.composite_channel_credentials(
            grpc.ssl_channel_credentials(Path(authority).read_bytes()), grpc.access_token_call_credentials(token)
        )
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.max_reconnect_backoff_ms", 1000)]

        def connect():
            return grpc.secure_channel(address, credentials, options)

        super().__init__({node_id: PodNode(namespace, node_id, connect) for node_id in NODES}, partitions=3)
        self.router = Router(lambda node_id: self.nodes[node_id].address, len(NODES))
        self._namespace = namespace
        self._stack = ExitStack()
        self.receiver = self._stack.enter_context(Receiver(folder, receiver_address))
        client = httpx.Client(
            base_url=f"https://{address}",
            headers={"authorization": f"Bearer {token}"},
            verify=ssl.create_default_context(cafile=authority),
            # The edge chooses a node for each connection.
            limits=httpx.Limits(max_keepalive_connections=0),
            trust_env=False,
        )
        self.http_clients = [self._stack.enter_context(client)]

    def __enter__(self):
        self.switch_off(NODES, with_log_servers=True)
        for node_id, node in self.nodes.items():
            self._shrink(node.volume)
            (node.volume / "sitecustomize.py").write_text(CLOCK_PATCH.format(file="/volume/clock"))
            (node.volume / "receiver.crt").write_bytes(self.receiver.certificate.read_bytes())
            self.set_clock(node_id, 0)
        self.switch_on(NODES)
        self.wait_until_healthy()
        return self

    def __exit__(self, *_):
        self._stack.close()

    def _shrink(self, volume):
        """Move a volume to a file system of its own, which a fault can fill."""
        with tempfile.TemporaryDirectory() as copy:
            subprocess.run(["cp", "--archive", f"{volume}/.", copy], check=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=512m", "disk", volume], check=True)
            self._stack.callback(subprocess.run, ["umount", "--lazy", volume], check=True)
            subprocess.run(["cp", "--archive", f"{copy}/.", volume], check=True)

    def restore_at_next_start(self, backup):
        """The StatefulSet replaces no pod by itself."""
        (container,) = _get(self._namespace, "statefulset/engine")["spec"]["template"]["spec"]["containers"]
        (prefix,) = (it["value"] for it in container["env"] if it["name"] == "FLOWPLANE_ENGINE_BACKUP_PREFIX")
        settings = "FLOWPLANE_ENGINE_DATA_EPOCH=1", f"FLOWPLANE_ENGINE_RESTORE_FROM={prefix}/{backup}"
        settings += "FLOWPLANE_ENGINE_REQUIRE_DATA=no", "FLOWPLANE_ENGINE_FROM_SINGLE_NODE-"
        _kubectl(self._namespace, "set", "env", "statefulset/engine", *settings)

        def is_observed():
            found = _get(self._namespace, "statefulset/engine")
            return found["status"]["observedGeneration"] == found["metadata"]["generation"]

        wait_until(is_observed)

    def disk(self, node_id):
        return self.nodes[node_id].volume

    def switch_off(self, node_ids, *, with_log_servers):
        """The kubelet would restart a killed node at once, so the nodes stay frozen until `switch_on` kills them."""
        _, kills = freeze([self.nodes[node_id] for node_id in node_ids], kills_log_servers=with_log_servers)
        return kills

    def switch_on(self, node_ids):
        """Replace the pods. They get new addresses, and the kubelet's growing delay between restarts does not apply."""
        nodes = [self.nodes[node_id] for node_id in node_ids]
        _kubectl(self._namespace, "delete", "pod", *(node.name for node in nodes), "--wait=false")
        for node in nodes:
            with suppress(psutil.NoSuchProcess):
                node.process.kill()
        for node in nodes:
            node.attach()

    def set_clock(self, node_id, seconds_ahead):
        (new := self.disk(node_id) / "new-clock").write_text(str(seconds_ahead))
        new.replace(self.disk(node_id) / "clock")
        if seconds_ahead:
            program = ("python3", "-c", "import time; print(time.time())")
            seen = float(_kubectl(self._namespace, "exec", self.nodes[node_id].name, "--", *program))
            assert abs(seen - seconds_ahead - time.time()) < abs(seconds_ahead) / 2, "The pod's clock is not shifted."
