"""A stock gRPC client that retries, as the official ones do, over whichever nodes are running."""

import json
import time
from itertools import count

import grpc
import psutil
from pyzeebe.proto import gateway_pb2 as pb
from tests.node.process import ONE_TASK

from tests.waiting import wait_until

RETRIED = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED}


class Client:
    """Calls these nodes, which are given by their ids."""

    def __init__(self, nodes):
        self.nodes = nodes
        self._calls = count()

    @property
    def running(self):
        """The nodes that run and are not frozen."""
        return {node_id: node for node_id, node in list(self.nodes.items()) if _is_running(node.process)}

    def errors(self):
        return "".join(f"\n--- node {node_id}\n{node.errors[-6000:]}" for node_id, node in self.nodes.items())

    def wait_until(self, condition):
        return wait_until(condition, self.errors)

    def count_instances(self):
        """Return how many instances were started, once all nodes agree on it."""

        def agree():
            responses = [node.request("/usage") for node in self.running.values()]
            if any(status != 200 for status, _ in responses):
                return None
            counts = [json.loads(body)["instances_started"] for _, body in responses]
            return all(other == counts[0] for other in counts) and counts

        return sum(started for _, started in self.wait_until(agree)[0])

    def call(self, method, request, node_id=None, metadata=()):
        """Call a node, or any running one, until the answer is not one that clients retry.

        `request` may be a function that makes one for each attempt.
        """
        deadline = time.monotonic() + 200
        while True:
            nodes = list(self.running.values()) if node_id is None else [self.nodes[node_id]]
            try:
                if nodes:
                    response = getattr(nodes[next(self._calls) % len(nodes)].gateway, method)(
                        request() if callable(request) else request, timeout=100, metadata=metadata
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
    except AttributeError, psutil.NoSuchProcess:
        return False


def _was_closed(error):
    """Return whether the test has closed the channel to a node that ended, while a client was using it."""
    return "Channel closed" in str(error) or "closed channel" in str(error)
