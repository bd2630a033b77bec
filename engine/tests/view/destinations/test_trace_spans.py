"""The spans of an instance, and what the export does with a collector's responses."""

import json
import time
from email.utils import formatdate

import pytest
from flowplane_engine.core.flow.tracing import Tracer
from flowplane_engine.view.destinations.traces.feed import PAGE_SPANS, SpanFeed
from flowplane_engine.view.exports import exporter
from flowplane_engine.view.history import retention
from flowplane_engine.view.history.tables.database import TRACE_TABLES
from flowplane_engine.view.history.traces import MAX_NOTED_ATTEMPTS
from flowplane_engine.view.outbound.errors import RemoteFailed
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceResponse
from tests.languages.bpmn import build
from tests.languages.bpmn.build import end, process, service_task, start, task
from tests.servers.collector import Backend, read_attributes
from tests.view.destinations.opensearch.exported import ExportScenario

TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
ONE_INSTANCE = ["process", "process > end", "process > pay", "process > start"]


class TraceScenario(ExportScenario):
    def trace(self, url, sampling=1.0, **destination):
        """Create the export, and tell the engine of it as a node would."""
        self.engine.set_tracer(Tracer(self.view.settings.cluster, 0, sampling))
        destination = {"url": url, **destination}
        return self.create_export(destination, kind="traces", includes_variables=False, sampling=sampling)

    def deploy(self, *files):
        self.do(self.engine.deploy, [("model.bpmn", file) for file in files])

    def fail(self, retries):
        (job,) = self.do(self.engine.activate_jobs, "pay", 1, 60_000, "bank")
        self.wait(1)
        self.do(self.engine.fail_job, job.key, retries, 0, "card hidden was declined")

    def count_rows(self):
        return sum(self.database.execute(f"SELECT count(*) FROM {it}").fetchone()[0] for it in TRACE_TABLES)


@pytest.fixture
def backend():
    with Backend() as backend:
        yield backend


@pytest.fixture
def scenario(tmp_path, backend):
    scenario = TraceScenario(tmp_path)
    assert scenario.trace(backend.url).status == 200
    return scenario


def test_parents_follow_scopes_loops_and_calls(scenario, backend):
    outer = process(
        start(),
        build.subprocess("pack", start("in"), task("item", loop=build.loop("=[1, 2]"))),
        build.ad_hoc("choose", [task("wrap")], active='=["wrap"]'),
        build.call("bill", "process", name="Bill it"),
        process_id="outer",
        name="Order",
    )
    scenario.deploy(outer)
    scenario.start(process_id="outer", traceparent=f"00-{TRACE}-{PARENT}-01")
    scenario.complete("pay")
    scenario.export()
    inner = [" > start", " > pack", " > pack > in", " > pack > item", *[" > pack > item > item"] * 2]
    inner += [" > choose", " > choose > wrap", " > Bill it", *(f" > Bill it > {it}" for it in ONE_INSTANCE)]
    assert backend.list_paths() == sorted(f"{PARENT} > Order{it}" for it in ["", *inner])
    assert {span.trace_id.hex() for span in backend.spans} == {TRACE}


def test_a_span_has_its_attempts_and_incidents_but_no_variable_or_message(scenario, backend):
    key, began = scenario.start({"card": "hidden"}), scenario.now
    scenario.fail(1)
    scenario.fail(0)
    (incident,) = scenario.incidents()
    scenario.export()
    assert [span.name for span in backend.spans] == ["start"]

    scenario.do(scenario.engine.cancel_instance, key)
    scenario.export()
    _, pay, instance = backend.spans
    assert (pay.start_time_unix_nano, pay.end_time_unix_nano) == (began * 10**6, (began + 2000) * 10**6)
    assert (pay.status.code, pay.status.message, instance.status.code) == (2, "incident: no_retries", 0)
    assert read_attributes(pay) == {
        "bpmn.process.id": "process",
        "bpmn.process.version": 1,
        "bpmn.instance.key": str(key),
        "bpmn.element.id": "pay",
        "bpmn.element.kind": "serviceTask",
        "bpmn.element.state": "terminated",
        "bpmn.job.worker": "bank",
        "bpmn.job.attempts": 2,
    }
    assert [(event.name, *read_attributes(event).values()) for event in pay.events] == [
        ("failed_attempt", "bank", 1),
        ("failed_attempt", "bank", 0),
        ("incident", str(incident.key), "no_retries"),
    ]
    assert "hidden" not in str(backend.spans)


def test_a_job_that_keeps_failing_has_a_limited_number_of_events(scenario, backend):
    scenario.start()
    for _ in range(MAX_NOTED_ATTEMPTS + 2):
        scenario.fail(1)
    scenario.complete("pay")
    scenario.export()
    assert (len(backend.spans[1].events), backend.spans[1].status.code) == (MAX_NOTED_ATTEMPTS, 0)


@pytest.mark.parametrize("is_sent_before", [True, False])
def test_a_compensation_leaves_its_activitys_span_as_it_was(scenario, backend, is_sent_before):
    undoing = [build.boundary("regret", "book", build.compensation(), undo="cancel")], [task("cancel", undoes=True)]
    scenario.deploy(process(start(), task("book"), service_task("pay"), end(event=build.compensation()), *undoing))
    scenario.start()
    scenario.wait(5)
    if is_sent_before:
        scenario.export()
    scenario.complete("pay")
    scenario.export()
    (book,) = (span for span in backend.spans if span.name == "book")
    assert book.end_time_unix_nano == book.start_time_unix_nano
    assert "process > book > cancel" in backend.list_paths()


def test_it_begins_from_now_and_stores_nothing_of_unsampled_instances(tmp_path, backend):
    scenario = TraceScenario(tmp_path)
    scenario.start()
    scenario.trace(backend.url, sampling=0)
    scenario.complete("pay")
    scenario.start()
    scenario.fail(1)
    scenario.complete("pay")
    assert (scenario.count_rows(), scenario.export()["sent_count"], backend.requests) == (0, 0, [])


def test_the_next_export_continues_running_traces_without_what_ended_before_it(scenario, backend):
    scenario.start()
    scenario.request(f"exports/{scenario.describe()['id']}", method="DELETE")
    scenario.wait(1)
    scenario.trace(backend.url, sampling=0)
    scenario.complete("pay")
    scenario.export()
    assert backend.list_paths() == ONE_INSTANCE[:-1]


def test_a_trace_survives_a_rebuild_from_a_snapshot(scenario, backend):
    scenario.start()
    scenario.export()
    scenario.rebuild_from_snapshot()
    scenario.complete("pay")
    assert (scenario.export()["state"], backend.list_paths()) == ("current", ONE_INSTANCE)


def test_many_spans_go_in_pages_and_once_each(scenario, backend):
    scenario.deploy(process(start(), task("item", loop=build.loop(f"=for i in 1..{PAGE_SPANS} return i"))))
    scenario.start()
    scenario.wait(1)
    assert scenario.export()["sent_count"] == len(backend.spans) == len(backend.list_paths()) == PAGE_SPANS + 3
    assert len(backend.requests) == 2


def test_unsent_spans_are_deleted_with_the_history_and_counted(scenario):
    scenario.finish()
    scenario.export()
    scenario.finish()
    list(retention.free_space(scenario.database, 0, scenario.now, scenario.losses))
    assert (scenario.describe()["lost_count"], scenario.count_rows()) == (1, 0)


@pytest.mark.parametrize("status", [302, 401, 403, 404, 429, 502, 503, 504])
def test_some_statuses_make_it_send_again(scenario, backend, status):
    backend.responses.append((status, {}, b"hidden"))
    scenario.finish()
    with pytest.raises(RemoteFailed, match=str(status)):
        scenario.export()
    assert scenario.describe()["state"] == "failing"
    assert (scenario.export()["state"], backend.list_paths()) == ("current", ONE_INSTANCE)


@pytest.mark.parametrize("status", [400, 413, 500])
def test_other_statuses_make_it_leave_the_spans_out(scenario, backend, status):
    backend.responses.append((status, {}, b"hidden"))
    scenario.finish()
    export = scenario.export()
    assert (export["sent_count"], export["rejected_count"], len(backend.requests)) == (0, 4, 1)
    assert (str(status) in export["error"], "hidden" in export["error"]) == (True, False)


def test_a_collector_that_takes_nothing_for_five_minutes_is_a_stall_until_it_does(scenario, backend, monkeypatch):
    def wait(seconds):
        now = exporter.read_wall_ms() + seconds * 1000
        monkeypatch.setattr(exporter, "read_wall_ms", lambda: now)

    def send(status):
        backend.responses.append((status, {}, b""))
        scenario.finish()
        return scenario.export()["state"]

    assert send(400) == "failing"
    wait(300)
    assert scenario.stalls() == []
    assert send(400) == "failing"
    scenario.restart()
    (stall,) = scenario.ask("stalls")["items"]
    assert (stall["summary"], "400" in stall["explanation"]) == ("The destination keeps rejecting records", True)
    assert (send(200), scenario.stalls()) == ("current", [])


def test_an_export_continues_in_a_file_that_notes_no_rejections(scenario, backend):
    scenario.finish()
    scenario.describe()
    scenario.database.execute(f"ALTER TABLE {SpanFeed.journal.positions} DROP rejecting_since")
    scenario.restart()
    assert (scenario.export()["state"], backend.list_paths()) == ("current", ONE_INSTANCE)


def test_a_partial_success_is_counted_and_not_repeated(scenario, backend):
    response = ExportTraceServiceResponse(partial_success={"rejected_spans": 1, "error_message": "hidden"})
    backend.responses.append((200, {}, response.SerializeToString()))
    scenario.finish()
    export = scenario.export()
    assert (export["sent_count"], export["rejected_count"], len(backend.requests)) == (3, 1, 1)
    assert export["state"] == "failing"
    assert ("rejected" in export["error"], "hidden" in export["error"]) == (True, False)


@pytest.mark.parametrize(("retry_after", "seconds"), [("100", 100), (..., 100), ("9" * 400, 600), ("soon", 0)])
def test_it_pauses_as_long_as_the_collector_asks(scenario, backend, retry_after, seconds):
    retry_after = formatdate(time.time() + 100, usegmt=True) if retry_after is ... else retry_after
    backend.responses.append((429, {"Retry-After": retry_after}, b""))
    scenario.finish()
    with pytest.raises(RemoteFailed) as failure:
        scenario.export()
    assert seconds - 50 < failure.value.retry_after_seconds <= seconds


@pytest.mark.parametrize(
    ("given", "right"),
    [("/otlp/?a=b", "/otlp/v1/traces?a=b"), ("/v1/traces/", "/v1/traces"), ("/v2/trace/otlp", "/v2/trace/otlp")],
)
def test_a_url_may_be_a_base_or_complete(tmp_path, backend, given, right):
    scenario, misses = TraceScenario(tmp_path), given != right
    scenario.trace(backend.url + given, headers={"Authorization": "Basic%20YQ=="})
    backend.responses += [(404, {}, b"")] * misses
    for _ in range(2):
        scenario.finish()
        assert scenario.export()["rejected_count"] == 0
    assert [path for path, _ in backend.requests] == [given] * misses + [right] * 2
    assert backend.requests[0][1]["authorization"] == "Basic YQ=="


def test_a_probe_sends_no_span(scenario, backend):
    backend.responses += [(200, {}, b""), (400, {}, b""), (401, {}, b""), (200, {}, b"<!DOCTYPE html>")]
    path = f"exports/{scenario.describe()['id']}"
    outcomes = [scenario.save(path, "PATCH", sampling=1)["probe"]["outcome"] for _ in range(4)]
    assert (outcomes, backend.spans) == (["passed", "inconclusive", "failed", "failed"], [])


def test_settings_are_taken_as_people_type_them_and_secrets_are_not_shown(tmp_path, backend):
    scenario = TraceScenario(tmp_path)
    typed = {"format": " OTLP", "headers": {"Api-Key:": " hidden "}, "service_name": " orders "}
    created = scenario.trace(f" {backend.url}/ ", **typed).body.decode()
    scenario.finish()
    scenario.export()
    ((path, headers),) = backend.requests
    assert (path, headers["api-key"], backend.received[0][0]) == ("/v1/traces", "hidden", "orders")
    assert (json.loads(created)["sampling"], "hidden" in created) == (1, False)
    assert scenario.trace(backend.url).status == 409


@pytest.mark.parametrize(
    ("destination", "members", "sentence"),
    [
        ({"url": "hidden.test:4318"}, {}, "https://"),
        ({"url": "https://127.0.0.2/hidden"}, {}, "not public"),
        ({"format": "hidden"}, {}, "otlp or zipkin"),
        ({"headers": {"a hidden": "1"}}, {}, "without spaces"),
        ({"headers": {"key": "hidden\r\nx"}}, {}, "one line"),
        ({"headers": {"Content-Length": "hidden"}}, {}, "Leave them out"),
        ({"ca_certificate": "hidden"}, {}, "PEM"),
        ({}, {"sampling": 10}, "from 0 to 1"),
        ({}, {"sampling": "nan"}, "from 0 to 1"),
        ({}, {"includes_variables": True}, "never have variables"),
    ],
)
def test_wrong_settings_are_refused_without_being_repeated(tmp_path, destination, members, sentence):
    members = {"kind": "traces", "includes_variables": False, **members}
    refusal = TraceScenario(tmp_path).create_export({"url": "https://collector.test", **destination}, **members)
    assert (refusal.status, sentence in refusal.detail, "hidden" in refusal.detail) == (400, True, False)


def test_spans_have_the_business_key_only_for_who_may_read_variables(scenario, backend):
    path, option = f"exports/{scenario.ask('exports')['items'][0]['id']}", {"includes_business_key": True}
    assert scenario.request(path, frozenset({"workflows:read", "workflows:write"}), "PATCH", option).status == 403
    scenario.request(path, None, "PATCH", option)
    scenario.request("processes/process/business-key", None, "PUT", {"variable": "order.id"})
    scenario.start({"order": {"id": 7}})

    scenario.export()

    assert [read_attributes(span)["bpmn.instance.business_key"] for span in backend.spans] == ["7"]
