"""Runs the nodes of a cluster as processes, and talks to them with a stock client that retries."""

import json
import os
import signal
import socket
import time
from contextlib import ExitStack, contextmanager, suppress
from itertools import count

import grpc
import psutil
from pyzeebe.proto import gateway_pb2 as pb
from tests.node.process import ONE_TASK, NodeProcess

SECRET = "the-secret-of-the-tests-with-enough-characters"
RETRIED = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED}


def wait_until(condition, explain=str, seconds=120):
    """Return the condition's first true result."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with suppress(OSError):
            if result := condition():
                return result
        time.sleep(0.05)
    raise AssertionError(f"Timed out. {explain()}")


class Cluster:
    """Three log nodes and any further ones, on free ports."""

    def __init__(self, folder, *options, partitions=3):
        self.folder, self.options, self.partitions = folder, options, partitions
        self.nodes = {}
        self._stack = ExitStack()
        self._turns = count()
        addresses = [self._reserve_address() for _ in range(6)]
        self.layout = ("--partitions", str(partitions), "--log-servers", ",".join(addresses[:3]))
        self.layout += ("--log-routes", ",".join(addresses[3:]))

    def __enter__(self):
        try:
            self.start(0, 1, 2)
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *_):
        self._stack.close()

    def _reserve_address(self):
        """Bind without listening: a server can listen there, and the system will not reassign the port meanwhile."""
        reserved = self._stack.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"

    # Lifecycle --------------------------------------------------------------------------------------------------------

    def node(self, node_id):
        if node_id not in self.nodes:
            environment = {"FLOWPLANE_ENGINE_CLUSTER_SECRET": SECRET}
            self.nodes[node_id] = NodeProcess(self.folder / f"node-{node_id}", environment=environment)
            self._stack.push(self.nodes[node_id])
        return self.nodes[node_id]

    def launch(self, node_id, *options, program=()):
        node = self.node(node_id)
        node.options = (*self.layout, "--node-id", str(node_id), *self.options, *options)
        node.launch(*program)

    def start(self, *node_ids, program=()):
        """Start nodes, and wait until the whole cluster is healthy."""
        for node_id in node_ids:
            self.launch(node_id, program=program)
        self.wait_until_healthy()

    def stop_all(self):
        running = self.running
        for node in running.values():
            node.process.terminate()
        assert [node.wait() for node in running.values()] == [0] * len(running), self.errors()

    def kill_machine(self, node_id):
        """Kill a node together with its log server, which gets no chance to hand over."""
        node = self.nodes[node_id]
        node.process.send_signal(signal.SIGSTOP)
        node.log_server().kill()
        node.kill()

    @contextmanager
    def paused(self, node_id):
        """Freeze a node, but not its log server."""
        pid = self.nodes[node_id].process.pid
        os.kill(pid, signal.SIGSTOP)
        try:
            wait_until(lambda: node_id not in self.running)
            yield
        finally:
            os.kill(pid, signal.SIGCONT)

    # Queries ----------------------------------------------------------------------------------------------------------

    @property
    def running(self):
        """The nodes that run and are not frozen."""
        return {node_id: node for node_id, node in list(self.nodes.items()) if _is_running(node.process)}

    def errors(self):
        return "".join(f"\n--- node {node_id}\n{node.errors[-6000:]}" for node_id, node in self.nodes.items())

    def wait_until(self, condition):
        return wait_until(condition, self.errors)

    def leaders(self, node_id=None):
        """Return each partition's leader, as a node sees it."""
        node = self.nodes[min(self.running) if node_id is None else node_id]
        return {partition["id"]: partition["leader"] for partition in node.status()["partitions"]}

    def wait_until_healthy(self):
        """Wait until all running nodes serve and agree on evenly spread leaders, and return these."""

        def find_leaders():
            running = self.running
            statuses = [node.status() for node in running.values()]
            if any((status["state"], status["nodes"]) != ("serving", sorted(running)) for status in statuses):
                return None
            first, *others = ([partition["leader"] for partition in status["partitions"]] for status in statuses)
            loads = [first.count(node_id) for node_id in running]
            is_settled = sum(loads) == self.partitions and max(loads) - min(loads) <= 1
            return is_settled and all(other == first for other in others) and dict(enumerate(first, 1))

        return self.wait_until(find_leaders)

    def wait_until_equal(self):
        """Wait until all running nodes have read the same records."""

        def are_equal():
            positions = {tuple(it["position"] for it in node.status()["partitions"]) for node in self.running.values()}
            return len(positions) == 1

        self.wait_until(are_equal)

    def count_instances(self):
        """Return how many instances were started, once all nodes agree on it."""

        def agree():
            responses = [node.request("/usage") for node in self.running.values()]
            return responses[0][0] == 200 and len(set(responses)) == 1 and responses[0]

        return sum(started for _, started in json.loads(self.wait_until(agree)[1])["instances_started"])

    def take_snapshots(self):
        self.wait_until_equal()
        for node in self.running.values():
            self.wait_until(lambda node=node: node.request("/snapshot", "POST")[0] == 200)

    # A client that retries --------------------------------------------------------------------------------------------

    def call(self, method, request, node_id=None):
        """Call a node, or any running one, until the answer is not one that clients retry.

        `request` may be a function that makes one for each attempt.
        """
        deadline = time.monotonic() + 120
        while True:
            nodes = list(self.running.values()) if node_id is None else [self.nodes[node_id]]
            try:
                if nodes:
                    response = getattr(nodes[next(self._turns) % len(nodes)].gateway, method)(
                        request() if callable(request) else request, timeout=100
                    )
                    return list(response) if method == "ActivateJobs" else response
            except grpc.RpcError as error:
                if (error.code() not in RETRIED and not _was_closed(error)) or time.monotonic() > deadline:
                    raise
            except ValueError as error:
                if not _was_closed(error):
                    raise
            time.sleep(0.02)

    def deploy(self, *files, node_id=None):
        resources = [pb.Resource(name="model.bpmn", content=file) for file in files or (ONE_TASK,)]
        return self.call("DeployResource", pb.DeployResourceRequest(resources=resources), node_id)

    def create(self, variables=None, process_id="process", node_id=None):
        def make_request():
            content = json.dumps(variables() if callable(variables) else variables or {})
            return pb.CreateProcessInstanceRequest(bpmnProcessId=process_id, version=-1, variables=content)

        return self.call("CreateProcessInstance", make_request, node_id).processInstanceKey

    def publish(self, name, key, variables=None, message_id=""):
        content = json.dumps(variables or {})
        request = pb.PublishMessageRequest(
            name=name, correlationKey=key, variables=content, timeToLive=3_600_000, messageId=message_id
        )
        self._call_unless_done("PublishMessage", request, grpc.StatusCode.ALREADY_EXISTS)

    def complete(self, job, node_id=None):
        """Return whether this call has completed the job. An earlier attempt or another worker may have done so."""
        request = pb.CompleteJobRequest(jobKey=job.key)
        return self._call_unless_done("CompleteJob", request, grpc.StatusCode.NOT_FOUND, node_id)

    def _call_unless_done(self, method, request, done, node_id=None):
        try:
            self.call(method, request, node_id)
        except grpc.RpcError as error:
            if error.code() is not done:
                raise
            return False
        return True

    def poll(self, job_type, limit=1000, wait_ms=-1, timeout_ms=600_000, node_id=None):
        request = pb.ActivateJobsRequest(
            type=job_type, worker="test", timeout=timeout_ms, maxJobsToActivate=limit, requestTimeout=wait_ms
        )
        return [job for response in self.call("ActivateJobs", request, node_id) for job in response.jobs]

    def wait_for_jobs(self, job_type, instance_keys):
        """Return the jobs of these instances, by instance. A lock is short, because its response may get lost."""
        found = {}

        def has_all():
            found.update((job.processInstanceKey, job) for job in self.poll(job_type, wait_ms=500, timeout_ms=3000))
            return found.keys() >= set(instance_keys)

        self.wait_until(has_all)
        return found


def _is_running(process):
    try:
        return process.poll() is None and psutil.Process(process.pid).status() != psutil.STATUS_STOPPED
    except (AttributeError, psutil.NoSuchProcess):
        return False


def _was_closed(error):
    """Return whether the test has closed the channel to a node that ended, while a client was using it."""
    return "Channel closed" in str(error) or "closed channel" in str(error)
