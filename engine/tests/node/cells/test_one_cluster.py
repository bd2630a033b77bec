"""To its clients, a cluster of two cells is one cluster."""

import json
import socket
import ssl
from collections import Counter
from itertools import islice

import grpc
import pytest
from flowplane_engine.core.partitioning import partition_of_key
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import catch, end, message, process, receive_task, service_task, signal, start
from tests.node.cells.cells import Cells
from tests.node.process import has_unhandled_failure

PARTITIONS = {1, 2, 3, 4}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cells(tmp_path_factory.mktemp("cells"), partitions=2) as cluster:
        yield cluster
        cluster.stop_all()
        assert not any(has_unhandled_failure(it.errors) for it in cluster.nodes.values()), cluster.errors()


def start_everywhere(cluster, name, *steps):
    """Deploy a process that ends with a job of its name, and return the orders of instances on every partition."""
    cluster.deploy(process(start(), *steps, service_task("work", name), end(), process_id=name), node_id=1)
    orders = {}
    while len(orders) < 8 or set(map(partition_of_key, orders)) != PARTITIONS:
        order = f"{name}-{len(orders)}"
        orders[cluster.create({"order": order}, name)] = order
    return orders


def open_stream(node, job_type, timeout_ms=600_000):
    request = pb.StreamActivatedJobsRequest(type=job_type, worker="test", timeout=timeout_ms)
    return node.gateway.StreamActivatedJobs(request, timeout=100)


def test_each_node_describes_all_cells_and_stores_only_its_own(cluster):
    for node in cluster.nodes.values():
        topology = node.gateway.Topology(pb.TopologyRequest())
        led = {it.nodeId: [(own.partitionId, own.role) for own in it.partitions] for it in topology.brokers}
        leader = pb.Partition.LEADER
        assert led == {0: [(1, leader), (2, leader)], 1: [(3, leader), (4, leader)]}
        assert (topology.clusterSize, topology.partitionsCount, topology.replicationFactor) == (2, 4, 1)
    stored = {it.name for it in cluster.nodes[1].folder.glob("log/jetstream/LOG/streams/partition-*")}
    assert stored == {"partition-3", "partition-4"}
    assert (cluster.nodes[1].folder / "format").read_text() == "6\n"


def test_a_message_that_is_not_kept_finds_its_instance_in_any_cell(cluster):
    orders = start_everywhere(cluster, "messages", receive_task("wait", message("paid", "=order")))

    for order in orders.values():
        content = json.dumps({"paid": order})
        cluster.call("PublishMessage", pb.PublishMessageRequest(name="paid", correlationKey=order, variables=content))

    jobs = cluster.poll("messages", node_id=1)
    assert {job.processInstanceKey: json.loads(job.variables)["paid"] for job in jobs} == orders


def test_a_signal_reaches_every_cell_and_starts_one_instance(cluster):
    cluster.deploy(process(start(event=signal("go")), service_task("started"), end(), process_id="by-signal"))
    orders = start_everywhere(cluster, "signals", catch("wait", signal("go")))

    cluster.call("BroadcastSignal", pb.BroadcastSignalRequest(signalName="go"), node_id=1)

    assert {job.processInstanceKey for job in cluster.poll("signals")} == set(orders)
    assert len(cluster.poll("started")) == 1


@pytest.mark.parametrize("node_id", [0, 1])
def test_long_polls_on_one_node_get_and_complete_the_jobs_of_every_cell(cluster, node_id):
    name = f"polls-{node_id}"
    orders = start_everywhere(cluster, name)

    jobs = [job for _ in orders for job in cluster.poll(name, limit=1, wait_ms=60_000, node_id=node_id)]

    assert Counter(job.processInstanceKey for job in jobs) == Counter(list(orders))
    assert [cluster.complete(job, node_id) for job in jobs * 2] == [True] * len(jobs) + [False] * len(jobs)


def test_a_stream_that_waits_on_one_node_gets_the_jobs_of_every_cell(cluster):
    stream = open_stream(cluster.nodes[1], "streamed")

    orders = start_everywhere(cluster, "streamed")

    assert {job.processInstanceKey for job in islice(stream, len(orders))} == set(orders)
    stream.cancel()


def test_an_idempotency_key_starts_one_instance_whichever_cell_is_called(cluster):
    cluster.deploy(process(start(), end(), process_id="once"))
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="once")

    first, second = (
        [node.gateway.CreateProcessInstance(request, metadata=[("idempotency-key", key)]) for key in "abcdef"]
        for node in cluster.nodes.values()
    )

    assert first == second


def test_a_version_with_an_instance_in_another_cell_is_not_deleted(cluster):
    orders = start_everywhere(cluster, "in-use")
    definition = cluster.poll("in-use")[0].processDefinitionKey
    for key in sorted(orders)[:-1]:
        cluster.call("CancelProcessInstance", pb.CancelProcessInstanceRequest(processInstanceKey=key))

    with pytest.raises(grpc.RpcError) as refusal:
        cluster.call("DeleteResource", pb.DeleteResourceRequest(resourceKey=definition), node_id=0)

    assert refusal.value.code() is grpc.StatusCode.FAILED_PRECONDITION


def test_a_link_tells_nothing_to_a_caller_without_the_certificate(cluster):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    host, port = cluster.addresses["--cell-links"][0].split(":")

    with socket.create_connection((host, int(port)), timeout=60) as plain, tls.wrap_socket(plain) as link:
        try:
            told = link.recv(1000)
        except ssl.SSLError, ConnectionError:
            told = b""

    assert told == b""
