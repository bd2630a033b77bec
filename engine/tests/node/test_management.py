"""The management interface: codes and numbers, and never content."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from prometheus_client.parser import text_string_to_metric_families
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import end, process, service_task, start, timer
from tests.languages.dmn.build import decision, decisions, literal
from tests.node.process import suspend


def metrics(node):
    families = text_string_to_metric_families(node.request("/metrics")[1].decode())
    return {
        sample.name.removeprefix("flowplane_engine_"): sample.value for family in families for sample in family.samples
    }


def test_it_counts_work_without_exposing_its_content(node):
    node.deploy(process(start(), service_task("canary-task"), end(), process_id="canary-process"))
    node.create({"canary-name": "canary-value"}, "canary-process")
    (job,) = node.take_jobs("canary-task")
    node.gateway.FailJob(pb.FailJobRequest(jobKey=job.key, retries=0, errorMessage="canary-error"))

    assert metrics(node).items() >= {"ready": 1, "incidents": 1, "position": 4, "batches_total": 4}.items()
    assert node.status().items() >= {"state": "serving", "reason": "", "position": 4, "format": 1}.items()
    for path in ("/healthz", "/readyz", "/status", "/usage", "/metrics"):
        status, body = node.request(path)
        assert status == 200
        assert b"canary" not in body
    node.stop()
    assert "canary" not in node.errors


def test_evaluations_instances_and_start_timers_show_as_use(node):
    def read():
        usage = json.loads(node.request("/usage")[1])
        return usage["has_work"], usage["issued_keys"]

    prices = pb.Resource(name="prices.dmn", content=decisions(decision("price", literal("1"))))
    node.gateway.DeployResource(pb.DeployResourceRequest(resources=[prices]))
    _, keys = read()
    node.gateway.EvaluateDecision(pb.EvaluateDecisionRequest(decisionId="price"))
    assert read() == (False, keys + 1)

    node.deploy(process(start(event=timer(cycle="R/P90D")), end(), process_id="report"))
    assert read()[0]
    node.deploy(process(start(), service_task("write"), end(), process_id="report"))
    assert not read()[0]
    node.create({}, "report")
    assert read()[0]


def test_instances_are_counted_in_the_hour_of_their_start(node):
    node.deploy()
    first_hour = time.time() // 3600
    node.create()

    ((hour, count),) = json.loads(node.request("/usage")[1])["instances_started"]

    assert count == 1
    assert first_hour <= hour <= time.time() // 3600


def test_a_count_is_reported_only_when_it_is_on_disk(node):
    node.deploy()
    server = node.log_server()
    suspend(server)
    call = node.gateway.CreateProcessInstance.future(
        pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
    )
    node.wait_until(lambda: metrics(node)["element_instances"] > 1)

    with ThreadPoolExecutor() as pool:
        count = pool.submit(node.instances_started)
        try:
            with pytest.raises(TimeoutError):
                count.result(0.3)
        finally:
            server.resume()
        assert count.result() == 1
    assert call.exception() is None


def test_snapshots_are_automatic_and_truncate_the_log(node):
    node.deploy(process(start(), end()))
    for _ in range(3):
        before = node.status()["snapshot_position"]
        while node.status()["snapshot_position"] == before:
            node.create({"text": "x" * 1_000_000})
    written = node.instances_started() * 1_000_000

    node.wait_until(lambda: node.status()["log_bytes"] < written - 16_000_000)
    assert len(list(node.folder.glob("snapshots/*.snapshot"))) == 2


def test_requests_for_snapshots_that_overlap_are_all_answered(node):
    def request_after(seconds):
        time.sleep(seconds)
        return node.request("/snapshot", "POST")[0]

    node.deploy()
    with ThreadPoolExecutor() as pool:
        assert set(pool.map(request_after, [0, 0.02, 0.04])) == {200}


def test_only_the_nodes_user_reaches_it_and_other_requests_are_refused(node):
    assert node.socket.stat().st_mode & 0o777 == 0o600
    assert node.request("/instances")[0] == 404
    assert node.request("/snapshot")[0] == 405
