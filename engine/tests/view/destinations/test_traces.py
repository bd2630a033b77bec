"""Traces of real nodes, in a real collector and in Zipkin."""

import json
import os
import re
import subprocess
import sys

import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import end, message, process, service_task, start
from tests.node.cluster.nodes import Cluster
from tests.node.process import ROOT, NodeProcess
from tests.node.rest.client import result_of
from tests.servers.collector import Backend, running_collector
from tests.servers.zipkin import running_zipkin
from tests.view.client import ViewClient
from tests.view.connectors.parts import webhook
from tests.view.destinations.opensearch.exported import ExportScenario
from tests.view.receiver import NETWORK

from tests.waiting import wait_until

OPTIONS = "--view", "yes", "--webhook-networks", NETWORK
PARENT = "00f067aa0ba902b7"
ORDER = process(start(), service_task("pay"), end(), [start("ordered", message("order")), "pay"])
GREET = process(start(), service_task("reply", "greet"), end(), process_id="greet", name="Greeting")
CALL = "welcome customer > /gateway_protocol.Gateway/CreateProcessInstanceWithResult"
GREETING = ["", " > end", " > reply", " > reply > write greeting", " > start"]


@pytest.fixture
def node(tmp_path):
    with NodeProcess(tmp_path / "data", *OPTIONS) as node:
        yield node


@pytest.fixture
def backend():
    with Backend() as backend:
        yield backend


def create_export(client, url, sampling=1, **destination):
    export = {"kind": "traces", "sampling": sampling, "destination": {"url": url, **destination}}
    # A view that is slow to answer may have created it nevertheless.
    while not (items := client.ask("exports")["items"]):
        assert (response := client.request("POST", "exports", json=export)).status_code in (200, 503), response.text
    return items[0]["id"]


def assert_probe_passes(folder, **destination):
    probe = ExportScenario(folder).save("exports", kind="traces", destination=destination)["probe"]
    assert probe["outcome"] == "passed", probe


def run_sample(node, url):
    """Run the Python program of the docs."""
    (program,) = re.findall("```python\n(.*?)```", (ROOT.parent / "docs/integrate/traces.md").read_text(), re.DOTALL)
    settings = {"ZEEBE_ADDRESS": f"127.0.0.1:{node.port}", "OTEL_EXPORTER_OTLP_ENDPOINT": url}
    settings |= {"OTEL_SERVICE_NAME": "shop", "PATH": os.environ["PATH"]}
    result = subprocess.run([sys.executable, "-c", program], env=settings, capture_output=True, text=True, check=False)
    assert (result.stdout, "Traceback" in result.stderr) == ("Hello, Ada!\n", False), result.stderr


def call_from(number, flags="01"):
    return {"traceparent": f"00-{number:032x}-{PARENT}-{flags}"}


def read_context(headers):
    """Return the trace id as a number, and the flags."""
    _, trace_id, _, flags = (json.loads(headers) if isinstance(headers, str) else headers)["traceparent"].split("-")
    return int(trace_id, 16), flags


def send_again(client):
    """Have the view read the log again, and wait until it has sent that."""
    before = client.ask("exports")["items"][0]["sent_count"]
    result_of(client.request("POST", "rebuild"))
    wait_until(lambda: client.ask("exports")["items"][0]["sent_count"] == 2 * before)


def wait_until_sent(client, count):
    wait_until(lambda: client.ask("exports")["items"][0]["sent_count"] == count, lambda: client.ask("exports"))


@pytest.mark.servers
def test_caller_engine_and_worker_are_one_trace_in_a_collector(node, client, backend, tmp_path):
    with running_collector(backend) as url:
        assert_probe_passes(tmp_path, url=f"{url}/v1/traces/")
        node.deploy(GREET)
        create_export(client, url, sampling=0)
        run_sample(node, url)
        wait_until_sent(client, 4)
        send_again(client)
        wait_until(lambda: len(backend.spans) == 11)

    assert backend.list_paths() == ["welcome customer", CALL, *(f"{CALL} > Greeting{it}" for it in GREETING)]
    assert len({span.SerializeToString() for span in backend.spans}) == 7
    assert {service for service, _ in backend.received} == {"shop", "flowplane-engine"}


@pytest.mark.servers
def test_they_are_one_trace_in_zipkin_also_when_sent_twice(node, client, backend, tmp_path):
    with running_zipkin() as zipkin:
        assert_probe_passes(tmp_path, url=str(zipkin.base_url), format="zipkin")
        node.deploy(GREET)
        create_export(client, str(zipkin.base_url), format="zipkin", service_name="engine")
        run_sample(node, backend.url)
        # Python's SDK speaks only OTLP here, which Zipkin does not.
        zipkin.post("/api/v2/spans", json=[to_zipkin(*it) for it in backend.received]).raise_for_status()
        wait_until_sent(client, 4)
        send_again(client)

        spans = zipkin.get(f"/api/v2/trace/{backend.spans[0].trace_id.hex()}").json()

    names = {span["id"]: span["name"] for span in spans}
    assert len(spans) == len(names) == 7
    assert {(names.get(span.get("parentId")), span["name"]) for span in spans} >= {
        (CALL.rpartition(" > ")[2].lower(), "greeting"),
        *(("greeting", name) for name in ("start", "reply", "end")),
        ("reply", "write greeting"),
    }


def to_zipkin(service, span):
    ids = {"traceId": span.trace_id.hex(), "id": span.span_id.hex(), "parentId": span.parent_span_id.hex() or None}
    timestamp = span.start_time_unix_nano // 1000
    return {**ids, "name": span.name, "timestamp": timestamp, "localEndpoint": {"serviceName": service}}


@pytest.mark.product
def test_each_way_to_start_and_to_work_has_the_context_only_while_there_is_an_export(node, client, backend):
    node.deploy(ORDER)
    node.create(metadata=tuple(call_from(1).items()))
    assert [job.customHeaders for job in node.take_jobs()] == ["{}"]

    export = create_export(client, backend.url, sampling=0)
    node.create(metadata=tuple(call_from(2).items()))
    node.create(call_from(3, "00"))
    node.gateway.PublishMessage(pb.PublishMessageRequest(name="order"), metadata=tuple(call_from(4).items()))
    assert [read_context(job.customHeaders) for job in node.take_jobs()] == [(2, "01"), (3, "00"), (4, "01")]

    result_of(client.http.post("process-instances", json={"processDefinitionId": "process"}, headers=call_from(5)))
    result_of(client.http.post("messages/correlation", json={"name": "order"}, headers=call_from(6)))
    client.start()
    *called, (own, flags) = [read_context(job["customHeaders"]) for job in client.take_jobs("pay")]
    assert (called, own > 6, flags) == ([(5, "01"), (6, "01")], True, "00")

    node.create(metadata=tuple(call_from(7).items()))
    assert node.request("/snapshot", "POST")[0] == 200
    node.kill()
    node.start()
    jobs = node.gateway.StreamActivatedJobs(pb.StreamActivatedJobsRequest(type="pay", worker="test", timeout=600_000))
    assert read_context(next(jobs).customHeaders) == (7, "01")
    jobs.cancel()

    # The node serves jobs before its view has started again.
    client.ask("exports")
    result_of(client.request("DELETE", f"exports/{export}"))
    node.create(metadata=tuple(call_from(8).items()))
    assert [job.customHeaders for job in node.take_jobs()] == ["{}"]


@pytest.mark.product
def test_the_views_routes_and_inbound_webhooks_pass_the_context_on(client, backend):
    starts = [start("ordered", message("order")), "pay"], [start("hook", message("h"), extensions=webhook("b")), "pay"]
    client.deploy(process(start(extensions=webhook("a")), service_task("pay"), end(), *starts))
    create_export(client, backend.url, sampling=0)
    result_of(client.request("PATCH", "connectors", json={"is_enabled": True}))
    requests = {
        "/view/v1/instances": {"process_id": "process"},
        "/view/v1/messages": {"name": "order"},
        "/v2/messages/publication": {"name": "order"},
        "/engine-rest/message": {"messageName": "order"},
        "/inbound/a": {},
        "/inbound/b": {},
    }

    for number, (path, body) in enumerate(requests.items(), 1):
        response = client.http.post(client.http.base_url.copy_with(path=path), json=body, headers=call_from(number))
        assert response.is_success, response.text

    assert [read_context(job["customHeaders"]) for job in client.take_jobs("pay")] == [(n, "01") for n in range(1, 7)]


@pytest.mark.faults
def test_three_nodes_trace_the_same_instances_that_the_view_sends_even_while_it_is_down(tmp_path, backend):
    with Cluster(tmp_path, *OPTIONS) as cluster, ViewClient(cluster.nodes[1].port) as client:
        cluster.deploy()
        create_export(client, backend.url, sampling=0.5)
        wait_until(lambda: all((node.folder / "tracing.json").exists() for node in cluster.nodes.values()))
        callers = {cluster.nodes[1].create(metadata=tuple(call_from(it).items())): it for it in (1, 2, 3)}
        assert len({key >> 51 for key in callers}) == 3

        cluster.stop_all()
        cluster.start(1, 2)
        others = [cluster.create() for _ in range(30)]
        jobs = cluster.wait_for_jobs("pay", [*callers, *others])
        for job in jobs.values():
            cluster.complete(job)
        contexts = {key: read_context(job.customHeaders) for key, job in jobs.items()}
        assert [contexts[key] for key in callers] == [(it, "01") for it in callers.values()]
        assert {(contexts[key][0] % 2**64 < 2**63, contexts[key][1]) for key in others} == {(True, "01"), (False, "00")}

        cluster.start(0)
        named = {json.loads(job.customHeaders)["traceparent"] for job in jobs.values()}
        sampled = {it for it in named if it.endswith("01")}

        def list_sent():
            return {f"00-{it.trace_id.hex()}-{it.span_id.hex()}-01" for it in backend.spans if it.name == "pay"}

        cluster.wait_until(lambda: list_sent() >= sampled)
        assert list_sent() == sampled
