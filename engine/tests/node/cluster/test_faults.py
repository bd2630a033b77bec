"""Nodes and log servers fail and are replaced under load: clients that retry see no error, and nothing is lost."""

import json
import shutil
import signal
from contextlib import ExitStack, suppress

import grpc
import pytest
from flowplane_engine.core.partitioning import partition_of_key
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import catch, end, process, service_task, start, timer
from tests.node.cluster.load import Load
from tests.node.cluster.nodes import Cluster
from tests.node.process import suspend
from tests.node.releases import CURRENT_RELEASE, LATER_RELEASE, later_release
from tests.seeds import sample

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path) as cluster:
        yield cluster


SLOW_STARTS = """
import time
from flowplane_engine.__main__ import main
from flowplane_engine.core.engine import Engine
create = Engine.create_instance
def create_instance(*arguments, **options):
    end = time.monotonic() + {}
    while time.monotonic() < end:
        {}
    return create(*arguments, **options)
Engine.create_instance = create_instance
main()
"""


@pytest.mark.parametrize(("work", "is_kept"), [("pass", True), ("time.sleep(0.2)", False)], ids=["computes", "crawls"])
def test_an_idle_leader_keeps_its_partition_through_a_long_command_only_if_it_computes(tmp_path, work, is_kept):
    with Cluster(tmp_path, partitions=1, program=("-c", SLOW_STARTS.format(8 if is_kept else 18, work))) as cluster:
        cluster.deploy(process(start(), end()))
        leader = cluster.nodes[cluster.leaders()[1]]
        cluster.wait_until(lambda: leader.status()["is_idle"])
        terms = cluster.errors().count("leading partition=")

        with suppress(grpc.RpcError):
            leader.create()

        assert (cluster.errors().count("leading partition=") == terms) is is_kept


def test_a_leader_is_killed_under_load_and_no_order_is_lost(cluster):
    with (load := Load(cluster)).running():
        load.advance()
        leader = cluster.leaders()[1]
        cluster.kill_machine(leader)
        load.advance()
        cluster.wait_until(lambda: cluster.leaders()[1] not in (leader, None))
        cluster.start(leader)
        load.advance()

    load.check()
    cluster.wait_until_equal()


@pytest.mark.parametrize("rolled_back", sample([1, 3], in_ci=[1]))
def test_growing_shrinking_and_a_rolling_upgrade_and_back_under_load(cluster, rolled_back):
    def replace(node_id, program=()):
        assert cluster.nodes[node_id].stop() == 0
        cluster.start(node_id, program=program)

    with (load := Load(cluster)).running():
        cluster.start(3)
        for node_id in (2, 1, 0):
            replace(node_id, later_release())
        assert [node.status()["version"] for node in cluster.nodes.values()] == [LATER_RELEASE] * 3 + [CURRENT_RELEASE]
        assert "leading partition" in cluster.nodes[3].errors
        assert cluster.nodes[3].stop() == 0
        load.advance()
        for node_id in (2, 1, 0)[:rolled_back]:
            replace(node_id)
        load.advance()

    load.check()


def test_a_node_is_not_ready_while_its_log_server_hangs_and_leads_nothing_while_short_of_disk(cluster):
    """It answers in both cases. If it were ready, a rolling restart would stop a second log server."""
    cluster.deploy()
    server = cluster.nodes[2].log_server()
    # More than fits into the connection to that server.
    large = pb.CreateProcessInstanceRequest(bpmnProcessId="process", variables=json.dumps({"a": "x" * 3_000_000}))
    suspend(server)
    try:
        for call in [cluster.nodes[2].gateway.CreateProcessInstance.future(large, timeout=200) for _ in range(6)]:
            assert call.code() in {grpc.StatusCode.OK, grpc.StatusCode.UNAVAILABLE}
        cluster.wait_until(lambda: "log_server_lags" in cluster.nodes[2].errors)
        key = cluster.create(node_id=2)
        assert cluster.nodes[2].request("/readyz")[0] == 503
        # It may lead the first partition, and the archive then needs its snapshots.
        cluster.wait_until(lambda: cluster.nodes[2].request("/snapshot", "POST")[0] == 200)
    finally:
        server.resume()

    cluster.wait_until_healthy()
    cluster.call("SetVariables", pb.SetVariablesRequest(elementInstanceKey=key, variables="{}"))
    assert cluster.nodes[2].stop() == 0

    cluster.launch(2, "--disk-reserve", str(2**40))
    cluster.wait_until(lambda: cluster.nodes[2].status().items() >= {"state": "serving", "reason": "disk_low"}.items())
    keys = set()
    while len({partition_of_key(key) for key in keys}) < 3:
        keys.add(cluster.create(node_id=2))
    cluster.wait_until(lambda: set(cluster.leaders().values()) == {0, 1})


def test_a_deposed_leader_neither_answers_from_its_old_state_nor_holds_up_timers(tmp_path):
    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.deploy()
        old = cluster.wait_until_healthy()[1]
        with cluster.paused(old):
            cluster.wait_until(lambda: cluster.leaders()[1] not in {None, old})
            key = cluster.create()
            request = pb.CancelProcessInstanceRequest(processInstanceKey=key)
            held = cluster.nodes[old].gateway.CancelProcessInstance.future(request, wait_for_ready=True)

        assert held.code() in {grpc.StatusCode.OK, grpc.StatusCode.UNAVAILABLE}

        # This time the leader misses its successor altogether.
        cluster.deploy(process(start(), catch("wait", timer("PT8S")), service_task("pay"), end()))
        old = cluster.wait_until_healthy()[1]
        with ExitStack() as bystander_paused, ExitStack() as old_paused:
            old_paused.enter_context(cluster.paused(old))
            connections = cluster.nodes[old].errors.count("log_server_connected")
            # Otherwise it would find its successor's heartbeats in its connection.
            cluster.nodes[old].log_server().kill()
            cluster.wait_until(lambda: cluster.leaders()[1] not in {None, old})
            key = cluster.create()
            cluster.wait_until_equal()
            successor = cluster.wait_until(lambda: {cluster.leaders()[1]} - {None, old}).pop()
            (bystander,) = {0, 1, 2} - {old, successor}
            bystander_paused.enter_context(cluster.paused(bystander))
            cluster.nodes[successor].kill()
            old_paused.close()
            cluster.wait_until(lambda: cluster.nodes[old].errors.count("log_server_connected") > connections)

        # A waiting poll appends nothing, so it does not tell the old leader that it was deposed.
        assert cluster.wait_for_jobs("pay", [key])


def test_a_minority_says_so_and_acknowledges_nothing(cluster):
    cluster.deploy()
    keys = [cluster.create() for _ in range(3)]
    survivor, states = cluster.nodes[0], []
    request = pb.StreamActivatedJobsRequest(type="none", worker="test", timeout=3000)
    stream = survivor.gateway.StreamActivatedJobs(request, timeout=200)
    survivor.channel.subscribe(states.append)
    for node_id in (1, 2):
        cluster.kill_machine(node_id)

    with pytest.raises(grpc.RpcError) as refused:
        survivor.create()

    assert refused.value.code() is grpc.StatusCode.UNAVAILABLE
    cluster.wait_until(
        lambda: survivor.status().items() >= {"reason": "log_unavailable", "healthy_partitions": 0}.items()
    )
    assert survivor.request("/readyz")[0] == 503
    # Behind a load balancer, its clients would otherwise never try another node.
    assert stream.code() is grpc.StatusCode.UNAVAILABLE
    cluster.wait_until(lambda: grpc.ChannelConnectivity.IDLE in states[1:])
    survivor.channel.unsubscribe(states.append)
    cluster.start(1)
    assert cluster.wait_for_jobs("pay", keys)


def measure_logs(cluster):
    """Ask each partition's leader. A follower may still report the size from before the last records."""
    leaders = cluster.leaders().items()
    return sum(cluster.nodes[node].status()["partitions"][partition - 1]["log_bytes"] for partition, node in leaders)


@pytest.mark.parametrize("volumes", sample([1, 3], in_ci=[1]))
def test_every_volume_can_be_lost_in_turn_after_the_log_was_truncated(cluster, volumes):
    cluster.deploy()
    keys = []
    # Each partition's snapshot is copied in more than one piece.
    for _ in range(2):
        keys += [cluster.create({"padding": "x" * 200_000}) for _ in range(9)]
        cluster.take_snapshots()
    keys += [cluster.create() for _ in range(3)]
    cluster.wait_until(lambda: measure_logs(cluster) < 2_400_000)

    for node_id, node in list(cluster.nodes.items())[:volumes]:
        server = node.log_server()
        node.process.send_signal(signal.SIGKILL)
        node.wait()
        server.wait(60)
        shutil.rmtree(node.folder)
        cluster.launch(node_id, "--require-data", "yes")
        cluster.wait_until_healthy()
        assert "snapshot_copied" in node.errors

    assert cluster.wait_for_jobs("pay", keys)


@pytest.mark.chaos
@pytest.mark.timeout(900)
def test_five_log_servers_outlive_two_machines(tmp_path):
    with Cluster(tmp_path, replicas=5) as cluster:
        with (load := Load(cluster)).running():
            load.advance()
            leaders = cluster.leaders()
            for node_id in (leaders[1], leaders[2]):
                cluster.kill_machine(node_id)
            load.advance(12)
            cluster.start(leaders[1], leaders[2])
            load.advance()

        load.check()
