"""Every node answers every call, wherever its partition is led."""

import json
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from flowplane_engine.core.partitioning import partition_of_key
from pyzeebe.proto import gateway_pb2 as pb
from tests.core.partitions import key_at
from tests.languages.bpmn.build import (
    catch,
    end,
    loop,
    message,
    process,
    receive_task,
    script_task,
    service_task,
    signal,
    start,
    user_task,
)
from tests.node.cluster.nodes import Cluster
from tests.node.rest.client import Rest


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


def deploy(cluster, name, *path):
    cluster.deploy(process(start(), *path, service_task("task", name), end(), process_id=name))


def create_everywhere(cluster, name):
    """Start orders until every partition has at least two, and return them by their numbers.

    Each attempt has its own number, because one with an unclear outcome may have started an instance too.
    """
    keys, attempts = {}, []

    def make_variables():
        attempts.append(len(attempts))
        return {"order": f"order-{attempts[-1]}"}

    while any([partition_of_key(key) for key in keys.values()].count(it) < 2 for it in (1, 2, 3)):
        key = cluster.create(make_variables, name)
        keys[attempts[-1]] = key
    return keys


def test_a_new_cluster_has_the_oldest_format_that_it_can(cluster):
    assert {node.status()["format"] for node in cluster.nodes.values()} == {2}


def test_every_node_passes_on_a_deployments_warnings(cluster):
    file = process(start(), service_task("tell", "io.camunda:slack:1"), process_id="warned")
    for node_id in range(3):
        with Rest(cluster.nodes[node_id].port) as rest:
            files = [("resources", ("a.bpmn", file))]
            cluster.wait_until(
                lambda files=files, rest=rest: "NEEDS_WORKER" in rest.http.post("deployments", files=files).text
            )


def test_every_node_describes_the_whole_cluster(cluster):
    def describes_leaders(node_id):
        leaders = cluster.wait_until_healthy()
        topology = cluster.call("Topology", pb.TopologyRequest(), node_id)
        assert (topology.partitionsCount, topology.replicationFactor, topology.clusterSize) == (3, 3, 3)
        roles = [(it.partitionId, broker.nodeId, it.role) for broker in topology.brokers for it in broker.partitions]
        return leaders == {partition: node for partition, node, role in roles if role == pb.Partition.LEADER}

    for node_id in range(3):
        cluster.wait_until(lambda node_id=node_id: describes_leaders(node_id))


@pytest.mark.parametrize("node_id", range(3))
def test_one_node_deploys_starts_and_completes_on_all_partitions(cluster, node_id):
    name = f"alone-{node_id}"
    cluster.deploy(
        process(start(), service_task("task", name), service_task(f"{name}-done"), process_id=name), node_id=node_id
    )
    keys = set()
    while len({partition_of_key(key) for key in keys}) < 3:
        keys.add(cluster.create(process_id=name, node_id=node_id))

    for job in cluster.wait_for_jobs(name, keys).values():
        cluster.complete(job, node_id)

    assert cluster.wait_for_jobs(f"{name}-done", keys).keys() >= keys


def test_messages_reach_instances_on_other_partitions(cluster):
    deploy(cluster, "ship", receive_task("pay", message("paid", "=order")))
    keys = create_everywhere(cluster, "ship")

    for number in keys:
        cluster.publish("paid", f"order-{number}", {"paid": number})

    jobs = cluster.wait_for_jobs("ship", keys.values())
    assert {json.loads(jobs[key].variables)["paid"]: key for key in keys.values()} == keys


def test_a_message_id_is_known_on_every_node(cluster):
    request = pb.PublishMessageRequest(name="once", correlationKey="key", messageId="id", timeToLive=600_000)
    cluster.publish("once", "key", message_id="id")

    for node_id in range(3):
        with pytest.raises(grpc.RpcError) as refused:
            cluster.call("PublishMessage", request, node_id)
        assert refused.value.code() is grpc.StatusCode.ALREADY_EXISTS


def test_a_signal_reaches_all_partitions(cluster):
    deploy(cluster, "signalled", catch("wait", signal("go")))
    keys = set(create_everywhere(cluster, "signalled").values())

    cluster.call("BroadcastSignal", pb.BroadcastSignalRequest(signalName="go"))

    assert cluster.wait_for_jobs("signalled", keys).keys() >= keys


def test_a_large_result_comes_back_through_any_node(cluster):
    cluster.deploy(process(start(), script_task("script", "=text", "copy"), end(), process_id="copy"))
    text = "x" * 3_000_000
    create = pb.CreateProcessInstanceRequest(bpmnProcessId="copy", version=-1, variables=json.dumps({"text": text}))
    request = pb.CreateProcessInstanceWithResultRequest(request=create, fetchVariables=["copy"], requestTimeout=90_000)

    for _ in range(3):
        assert json.loads(cluster.call("CreateProcessInstanceWithResult", request, 0).variables) == {"copy": text}


@pytest.mark.parametrize("key", [0, -1, (2 << 51) + 10**9, 9 << 51])
def test_an_unknown_key_is_not_found(cluster, key):
    with pytest.raises(grpc.RpcError) as refused:
        cluster.call("CompleteJob", pb.CompleteJobRequest(jobKey=key))

    assert refused.value.code() is grpc.StatusCode.NOT_FOUND


def test_a_poll_never_gets_more_jobs_than_it_asked_for(cluster):
    deploy(cluster, "few")
    create_everywhere(cluster, "few")

    assert 0 < len(cluster.wait_until(lambda: cluster.poll("few", limit=3))) <= 3
    assert len(cluster.wait_until(lambda: cluster.poll("few", limit=1, wait_ms=1000))) == 1


def test_polls_and_streams_wait_on_one_node_for_the_jobs_of_all_partitions(cluster):
    deploy(cluster, "polled")
    deploy(cluster, "pushed")
    request = pb.StreamActivatedJobsRequest(type="pushed", worker="test", timeout=3000)
    stream = cluster.nodes[1].gateway.StreamActivatedJobs(request, timeout=200)
    with ThreadPoolExecutor() as pool:
        poll = pool.submit(cluster.poll, "polled", wait_ms=90_000, timeout_ms=3000, node_id=1)
        cluster.wait_until(lambda: b"flowplane_engine_waiting_workers 2.0" in cluster.nodes[1].request("/metrics")[1])

        cluster.create(process_id="polled")
        missing = set(create_everywhere(cluster, "pushed").values())

        assert {job.type for job in poll.result()} == {"polled"}
    while missing:
        missing.discard(next(stream).processInstanceKey)
    stream.cancel()
    cluster.wait_until(lambda: b"flowplane_engine_waiting_workers 0.0" in cluster.nodes[1].request("/metrics")[1])


# The fast worker must ask within two seconds, so this needs an idle machine.
@pytest.mark.chaos
def test_a_slow_worker_on_the_leader_leaves_most_jobs_to_a_fast_one_elsewhere(cluster):
    cluster.deploy(
        process(
            start(),
            receive_task("go", message("go", '="shared"')),
            service_task("task", "shared", loop=loop("=for i in 1..600 return i")),
            process_id="shared",
        )
    )
    leader = cluster.wait_until_healthy()[partition_of_key(cluster.create(process_id="shared"))]
    request = pb.StreamActivatedJobsRequest(type="shared", worker="slow", timeout=600_000)
    slow = cluster.nodes[leader].gateway.StreamActivatedJobs(request, timeout=200)
    with ThreadPoolExecutor() as pool:
        fast = pool.submit(cluster.poll, "shared", wait_ms=90_000, node_id=(leader + 1) % 3)
        for node in (cluster.nodes[leader], cluster.nodes[(leader + 1) % 3]):
            cluster.wait_until(lambda node=node: b"flowplane_engine_waiting_workers 1.0" in node.request("/metrics")[1])

        cluster.publish("go", "shared")

        assert len(fast.result()) > 200
    assert next(slow).type == "shared"
    slow.cancel()


def test_every_node_counts_the_instances_of_all_partitions(cluster):
    deploy(cluster, "counted")
    before = cluster.count_instances()

    keys = create_everywhere(cluster, "counted")

    assert cluster.count_instances() >= before + len(keys)


def test_a_node_with_another_secret_cannot_join(cluster):
    stranger = cluster.node(7)
    stranger.environment = {"FLOWPLANE_ENGINE_CLUSTER_SECRET": "another-secret-with-enough-characters"}
    cluster.launch(7)

    stranger.wait_until(lambda: "log_servers_unreachable" in stranger.errors)

    assert (stranger.status()["state"], stranger.status()["nodes"]) == ("starting", [7])
    assert stranger.stop() == 0


@pytest.mark.parametrize("option", ["--log-servers", "--log-routes"])
def test_a_log_server_accepts_no_connection_without_the_clusters_certificate(cluster, option):
    host, port = cluster.layout[cluster.layout.index(option) + 1].split(",")[0].split(":")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE

    with (
        socket.create_connection((host, int(port)), timeout=60) as plain,
        context.wrap_socket(plain) as connection,
        pytest.raises(ssl.SSLError, match="CERTIFICATE_REQUIRED"),
    ):
        connection.recv(1000)


def test_rest_finds_changes_and_completes_the_user_tasks_of_all_partitions(cluster):
    deploy(cluster, "approvals", user_task("approve", native=True, priority="=number(substring(order, 7))"))
    orders = create_everywhere(cluster, "approvals")
    mine = {"processInstanceKey": {"$in": list(orders.values())}}
    with Rest(cluster.nodes[0].port, retries=True) as first, Rest(cluster.nodes[1].port, retries=True) as second:
        query = {"filter": mine, "sort": [{"field": "priority", "order": "DESC"}]}
        page = first.post("user-tasks/search", **query, page={"limit": 4})
        rest = second.post("user-tasks/search", **query, page={"after": page["page"]["endCursor"]})
        tasks = page["items"] + rest["items"]
        assert [task["priority"] for task in tasks] == sorted(orders, reverse=True)

        for task in tasks:
            first.post(f"user-tasks/{task['userTaskKey']}/assignment", assignee="ada")
            assert second.get(f"user-tasks/{task['userTaskKey']}")["assignee"] == "ada"
        assert second.post("user-tasks/search", filter={**mine, "assignee": "ada"})["page"]["totalItems"] == len(tasks)

        for task in tasks:
            # A retry after an unclear outcome finds the task completed.
            assert second.send("POST", f"user-tasks/{task['userTaskKey']}/completion").status_code in (204, 404)
        assert first.post("user-tasks/search", filter=mine)["items"] == []


def test_any_node_repeats_a_start_and_deletes_its_process_once_it_has_ended(cluster):
    deploy(cluster, "once")

    def send_everywhere(path, **members):
        for node in cluster.running.values():
            with Rest(node.port, retries=True) as rest:
                rest.http.headers["Idempotency-Key"] = key_at(3)
                yield rest.send("POST", path, **members)

    def start_everywhere():
        return [it.json() for it in send_everywhere("process-instances", processDefinitionId="once", tags=["a"])]

    first, *repeats = start_everywhere()
    assert (repeats, partition_of_key(int(first["processInstanceKey"]))) == ([first] * 2, 3)
    deletion = f"resources/{first['processDefinitionKey']}/deletion"
    assert [it.status_code for it in send_everywhere(deletion)] == [409] * 3

    list(send_everywhere(f"process-instances/{first['processInstanceKey']}/cancellation"))
    assert [it.status_code for it in send_everywhere(deletion)][1:] == [404] * 2
    assert start_everywhere() == [first] * 3
