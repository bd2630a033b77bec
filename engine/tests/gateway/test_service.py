"""What holds for the whole service: its topology and health, who is let in, and what happens when it cannot answer."""

import subprocess
import sys

import pytest
from flowplane_engine import __version__
from flowplane_engine.gateway.access import TokenVerifier
from flowplane_engine.node import partition
from flowplane_engine.node.capacity import Shortage
from grpc import StatusCode
from grpc_health.v1 import health_pb2
from pyzeebe.proto import gateway_pb2 as pb
from tests.bpmn.build import end, process, service_task, start
from tests.gateway.refusals import refused
from tests.gateway.stand import Stand
from tests.gateway.tokens import AUDIENCE, Issuer

SERVING, NOT_SERVING = health_pb2.HealthCheckResponse.SERVING, health_pb2.HealthCheckResponse.NOT_SERVING


def test_the_topology_reports_one_healthy_node(stand):
    topology = stand.gateway.Topology(pb.TopologyRequest())

    (node,) = topology.brokers
    (part,) = node.partitions
    assert (node.host, node.version, topology.gatewayVersion) == ("127.0.0.1", __version__, __version__)
    assert (part.partitionId, part.role, part.health) == (1, pb.Partition.LEADER, pb.Partition.HEALTHY)
    assert (topology.clusterSize, topology.partitionsCount, topology.replicationFactor) == (1, 1, 1)


@pytest.mark.parametrize("service", ["", "gateway_protocol.Gateway"])
def test_the_standard_health_service_reports_serving(stand, service):
    request = health_pb2.HealthCheckRequest(service=service)
    watched = stand.health.Watch(request)
    assert stand.health.Check(request).status == SERVING
    assert next(watched).status == SERVING

    stand.stop_leading()

    assert next(watched).status == NOT_SERVING
    assert stand.health.Check(request).status == NOT_SERVING
    watched.cancel()


def test_the_health_of_an_unknown_service_is_not_found(stand):
    with refused(StatusCode.NOT_FOUND, "'billing'"):
        stand.health.Check(health_pb2.HealthCheckRequest(service="billing"))


def test_a_node_that_does_not_lead_asks_clients_to_try_again(stand):
    stand.deploy(process(start(), service_task("pay"), end()))
    waiting = stand.gateway.ActivateJobs(
        pb.ActivateJobsRequest(type="pay", worker="w", timeout=1000, maxJobsToActivate=1, requestTimeout=60_000)
    )
    stand.wait_for_workers(1)

    stand.stop_leading()

    with refused(StatusCode.UNAVAILABLE, "stopped leading"):
        list(waiting)
    with refused(StatusCode.UNAVAILABLE, "is stopping"):
        stand.start()
    with refused(StatusCode.UNAVAILABLE, "is stopping"):
        stand.activate("pay")
    (node,) = stand.gateway.Topology(pb.TopologyRequest()).brokers
    assert node.partitions[0].health == pb.Partition.UNHEALTHY


def test_calls_past_the_limit_are_refused_at_once_and_do_nothing(stand, monkeypatch):
    stand.deploy(process(start(), service_task("pay"), end()))
    monkeypatch.setattr(partition, "MAX_OPEN_CALLERS", 3)
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)

    with stand.log_stopped():
        # The first one is being written, and the others wait for their turn.
        accepted = [stand.gateway.CreateProcessInstance.future(request)]
        stand.wait_until(lambda: stand.partition._is_writing)
        accepted += [stand.gateway.CreateProcessInstance.future(request) for _ in range(3)]
        stand.wait_until(lambda: len(stand.partition._callers) == 3)
        with refused(StatusCode.RESOURCE_EXHAUSTED, "Try again later"):
            stand.gateway.CreateProcessInstance(request)

    keys = {call.result(10).processInstanceKey for call in accepted}
    assert {job.processInstanceKey for job in stand.activate("pay")} == keys


def test_rejected_commands_take_no_room_from_others(stand, monkeypatch):
    stand.deploy(process(start(), end()))
    monkeypatch.setattr(partition, "MAX_OPEN_BYTES", 1500)
    for _ in range(3):
        with refused(StatusCode.NOT_FOUND):
            stand.start({"text": "x" * 1000}, "mistyped")

    assert stand.start({"text": "x" * 1000})


def test_a_job_stream_that_has_just_got_a_job_hears_that_the_node_stops(stand):
    stand.deploy(process(start(), service_task("pay"), end()))
    request = pb.StreamActivatedJobsRequest(type="pay", worker="test", timeout=60_000)
    stream = stand.gateway.StreamActivatedJobs(request, timeout=30)
    stand.wait_for_workers(1)

    async def create_and_stop():
        stand.partition.begin(stand.partition.engine.create_instance, "process")
        stand.partition.stop()

    stand.run(create_and_stop())

    assert next(stream).type == "pay"
    with refused(StatusCode.UNAVAILABLE):
        next(stream)


def test_an_answer_full_of_small_jobs_can_be_received(stand):
    stand.deploy(process(start(), service_task("pay"), end()))

    async def create_many():
        for _ in range(2000):
            stand.partition.begin(stand.partition.engine.create_instance, "process")

    for _ in range(30):
        stand.run(create_many())

    assert 40_000 < len(stand.activate("pay", limit=100_000)) < 60_000


def test_nothing_new_begins_on_a_full_disk_but_work_is_completed(stand):
    stand.deploy(process(start(), service_task("pay"), end()))
    stand.start()
    stand.room.shortage = Shortage.DISK_LOW

    with refused(StatusCode.RESOURCE_EXHAUSTED, "disk is nearly full"):
        stand.start()
    (job,) = stand.activate("pay")
    stand.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))


def test_unsupported_calls_are_refused_with_a_message(stand):
    with refused(StatusCode.UNIMPLEMENTED, "runs no decisions"):
        stand.gateway.EvaluateDecision(pb.EvaluateDecisionRequest(decisionId="rates"))
    with refused(StatusCode.UNIMPLEMENTED, "none can be deleted"):
        stand.gateway.DeleteResource(pb.DeleteResourceRequest(resourceKey=1))


def test_only_bearers_of_a_token_get_in(tmp_path):
    issuer = Issuer(tmp_path / "keys.json")
    topology = pb.TopologyRequest()
    with Stand(authorize=TokenVerifier(issuer.path, AUDIENCE).authorize) as stand:
        with refused(StatusCode.UNAUTHENTICATED, "needs an access token"):
            stand.gateway.Topology(topology)
        with refused(StatusCode.UNAUTHENTICATED, "expired"):
            stand.gateway.Topology(topology, metadata=[("authorization", f"Bearer {issuer.token(lifetime=-1)}")])
        with refused(StatusCode.UNAUTHENTICATED, "needs an access token"):
            stand.activate("pay")

        assert stand.gateway.Topology(topology, metadata=[("authorization", f"Bearer {issuer.token()}")]).brokers
        # Probes have none.
        assert stand.health.Check(health_pb2.HealthCheckRequest()).status == SERVING


def test_the_protocol_is_loaded_without_a_client():
    """To import grpcio or pyzeebe's client would cost a node tens of megabytes."""
    code = (
        "import sys, flowplane_engine.gateway; "
        "print({'grpc', 'pyzeebe', 'aiohttp', 'pyzeebe.client'} & {name.split('.')[0] for name in sys.modules})"
    )

    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)

    assert loaded.stdout.strip() == "set()"
