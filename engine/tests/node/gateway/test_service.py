"""Topology, health, authentication and overload."""

import subprocess
import sys

import pytest
from flowplane_engine import __version__
from flowplane_engine.node.errors import Overloaded
from flowplane_engine.node.gateway.access.authentication import TokenVerifier
from flowplane_engine.node.partitions import partition
from flowplane_engine.node.partitions.capacity import Shortage
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from grpc import StatusCode
from grpc_health.v1 import health_pb2
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import end, process, service_task, start
from tests.node.gateway.harness import Harness
from tests.node.gateway.refusals import refused
from tests.node.gateway.tokens import AUDIENCE, Issuer

SERVING, NOT_SERVING = health_pb2.HealthCheckResponse.SERVING, health_pb2.HealthCheckResponse.NOT_SERVING


def test_the_topology_reports_one_healthy_node(harness):
    topology = harness.gateway.Topology(pb.TopologyRequest())

    (node,) = topology.brokers
    (part,) = node.partitions
    assert (node.host, node.version, topology.gatewayVersion) == ("127.0.0.1", __version__, "8.8.0")
    assert (part.partitionId, part.role, part.health) == (1, pb.Partition.LEADER, pb.Partition.HEALTHY)
    assert (topology.clusterSize, topology.partitionsCount, topology.replicationFactor) == (1, 1, 1)


@pytest.mark.parametrize("service", ["", "gateway_protocol.Gateway"])
def test_the_standard_health_service_reports_serving(harness, service):
    request = health_pb2.HealthCheckRequest(service=service)
    watched = harness.health.Watch(request)
    assert harness.health.Check(request).status == SERVING
    assert next(watched).status == SERVING

    harness.stop_leading()

    assert next(watched).status == NOT_SERVING
    assert harness.health.Check(request).status == NOT_SERVING
    watched.cancel()


def test_the_health_of_an_unknown_service_is_not_found(harness):
    with refused(StatusCode.NOT_FOUND, "'billing'"):
        harness.health.Check(health_pb2.HealthCheckRequest(service="billing"))


def test_a_node_that_does_not_lead_asks_clients_to_try_again(harness):
    harness.deploy(process(start(), service_task("pay"), end()))
    waiting = harness.gateway.ActivateJobs(
        pb.ActivateJobsRequest(type="pay", worker="w", timeout=1000, maxJobsToActivate=1, requestTimeout=60_000)
    )
    harness.wait_for_workers(1)

    harness.stop_leading()

    with refused(StatusCode.UNAVAILABLE, "stopped leading"):
        list(waiting)
    with refused(StatusCode.UNAVAILABLE, "is stopping"):
        harness.start()
    with refused(StatusCode.UNAVAILABLE, "is stopping"):
        harness.activate("pay")
    (node,) = harness.gateway.Topology(pb.TopologyRequest()).brokers
    assert node.partitions[0].health == pb.Partition.UNHEALTHY


def test_calls_past_the_limit_are_refused_at_once_and_do_nothing(harness, monkeypatch):
    harness.deploy(process(start(), service_task("pay"), end()))
    monkeypatch.setattr(partition, "MAX_OPEN_CALLERS", 3)
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)

    with harness.log_stopped():
        # The first one is being written, and the others are queued.
        accepted = [harness.gateway.CreateProcessInstance.future(request)]
        harness.wait_until(lambda: harness.partition._is_writing)
        accepted += [harness.gateway.CreateProcessInstance.future(request) for _ in range(3)]
        harness.wait_until(lambda: len(harness.partition._callers) == 3)
        with refused(StatusCode.RESOURCE_EXHAUSTED, "Try again later"):
            harness.gateway.CreateProcessInstance(request)

    keys = {call.result(10).processInstanceKey for call in accepted}
    assert {job.processInstanceKey for job in harness.activate("pay")} == keys


def test_rejected_commands_do_not_count_against_the_batch_limit(harness, monkeypatch):
    harness.deploy(process(start(), end()))
    monkeypatch.setattr(partition, "MAX_OPEN_BYTES", 1500)
    for _ in range(3):
        with refused(StatusCode.NOT_FOUND):
            harness.start({"text": "x" * 1000}, "mistyped")

    assert harness.start({"text": "x" * 1000})


def test_a_job_stream_gets_its_last_job_and_then_the_shutdown_error(harness):
    harness.deploy(process(start(), service_task("pay"), end()))
    request = pb.StreamActivatedJobsRequest(type="pay", worker="test", timeout=60_000)
    stream = harness.gateway.StreamActivatedJobs(request, timeout=30)
    harness.wait_for_workers(1)

    async def create_and_stop():
        harness.partition.begin(harness.partition.engine.create_instance, "process")
        harness.partition.stop()

    harness.run(create_and_stop())

    assert next(stream).type == "pay"
    with refused(StatusCode.UNAVAILABLE):
        next(stream)


@pytest.mark.product
def test_a_response_full_of_small_jobs_can_be_received(harness):
    harness.deploy(process(start(), service_task("pay"), end()))

    async def create_many():
        for _ in range(2000):
            harness.partition.begin(harness.partition.engine.create_instance, "process")

    for _ in range(30):
        harness.run(create_many())

    assert 40_000 < len(harness.activate("pay", limit=100_000)) < 60_000


def test_low_disk_space_rejects_new_instances_but_lets_jobs_complete(harness):
    harness.deploy(process(start(), service_task("pay"), end()))
    harness.start()
    harness.capacity.shortage = Shortage.DISK_LOW

    with refused(StatusCode.RESOURCE_EXHAUSTED, "disk is nearly full"):
        harness.start()
    (job,) = harness.activate("pay")
    harness.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))


def test_full_queues_are_reported_as_such_and_a_shortage_is_not(harness, monkeypatch):
    monkeypatch.setattr(REFUSED_CLIENTS, "_refused_at", {})
    harness.deploy(process(start(), end()))
    harness.capacity.shortage = Shortage.DISK_LOW
    with refused(StatusCode.RESOURCE_EXHAUSTED, "disk is nearly full"):
        harness.start()
    assert REFUSED_CLIENTS.list_recent() == []

    harness.capacity.shortage = None
    harness.partition.cells.full_outboxes = frozenset({2})
    with refused(StatusCode.RESOURCE_EXHAUSTED):
        harness.start()

    assert REFUSED_CLIENTS.list_recent() == ["queues"]


def test_low_disk_space_rejects_a_command_that_nobody_has_classified(harness):
    harness.capacity.shortage = Shortage.DISK_LOW

    with pytest.raises(Overloaded, match="disk is nearly full"):
        harness.run(harness.partition.submit(lambda: None))


def test_a_resource_is_deleted_and_its_history_needs_a_view(harness):
    (deployed,) = harness.deploy(process(start(), end(), process_id="deleted"))
    request = pb.DeleteResourceRequest(resourceKey=deployed.processDefinitionKey)
    with refused(StatusCode.UNIMPLEMENTED, "deleteHistory"):
        harness.gateway.DeleteResource(request.FromString(request.SerializeToString() + bytes([3 << 3, True])))

    assert harness.gateway.DeleteResource(request).SerializeToString() == b"\n\x10%d" % request.resourceKey
    with refused(StatusCode.NOT_FOUND, "No process"):
        harness.start(process_id="deleted")


def test_all_calls_except_health_checks_need_a_token(tmp_path):
    issuer = Issuer(tmp_path / "keys.json")
    topology = pb.TopologyRequest()
    with Harness(authorize=TokenVerifier(issuer.path, AUDIENCE).authorize) as harness:
        with refused(StatusCode.UNAUTHENTICATED, "needs an access token"):
            harness.gateway.Topology(topology)
        with refused(StatusCode.UNAUTHENTICATED, "expired"):
            harness.gateway.Topology(topology, metadata=[("authorization", f"Bearer {issuer.token(lifetime=-1)}")])
        with refused(StatusCode.UNAUTHENTICATED, "needs an access token"):
            harness.activate("pay")

        assert harness.gateway.Topology(topology, metadata=[("authorization", f"Bearer {issuer.token()}")]).brokers
        # Probes have none.
        assert harness.health.Check(health_pb2.HealthCheckRequest()).status == SERVING


def test_the_protocol_is_loaded_without_a_client():
    """Importing grpcio or pyzeebe's client would cost a node tens of megabytes."""
    code = (
        "import sys, flowplane_engine.node.gateway; "
        "print({'grpc', 'pyzeebe', 'aiohttp', 'pyzeebe.client'} & {name.split('.')[0] for name in sys.modules})"
    )

    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)

    assert loaded.stdout.strip() == "set()"
