"""The trace that an instance belongs to, as its workers see it."""

import json

import pytest
from flowplane_engine.core.flow.tracing import Tracer, clean_traceparent
from opentelemetry.sdk.trace.sampling import TraceIdRatioBased
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import call, catch, end, message, process, service_task, signal, start, timer

TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
CALLER, OTHER = f"00-{TRACE}-{PARENT}-01", f"00-{'a' * 32}-{PARENT}-01"
PAY = service_task("pay", headers={"bank": "north"})


def trace(*files, sampling=1.0):
    scenario = Scenario(*files or [process(start(), PAY, end())])
    scenario.engine.set_tracer(Tracer("cluster", 0, sampling))
    return scenario


def list_contexts(scenario):
    """Return the trace id and the flags of each job."""
    headers = (json.loads(scenario.engine.job_headers(job))["traceparent"] for job in scenario.all_jobs())
    return [tuple(header.split("-")[1::2]) for header in headers]


def publish(scenario, name, key, traceparent):
    scenario.do(scenario.engine.publish_message, name, key, ttl_ms=60_000, traceparent=traceparent)


@pytest.mark.parametrize(
    ("text", "cleaned"),
    [
        (f" \t{CALLER} ", CALLER),
        (f"00-{TRACE}-{PARENT}-ff", f"00-{TRACE}-{PARENT}-03"),
        (f"cc-{TRACE}-{PARENT}-01-more", CALLER),
        (f"cc-{TRACE}-{PARENT}-01.more", ""),
        (f"{CALLER}-more", ""),
        (f"ff-{TRACE}-{PARENT}-01", ""),
        (f"00-{'0' * 32}-{PARENT}-01", ""),
        (f"00-{TRACE}-{'0' * 16}-01", ""),
        (CALLER.upper(), ""),
        (CALLER[:-1], ""),
        (f"{CALLER}\n", ""),
    ],
)
def test_a_traceparent_is_read_as_w3c_says(text, cleaned):
    assert clean_traceparent(text) == cleaned


def test_a_job_names_its_elements_span_beside_its_own_headers():
    scenario = trace()
    scenario.start(traceparent=CALLER)
    (job,) = scenario.all_jobs()
    span = Tracer("cluster", 0, 0).derive_span_id(job.owner.key)
    assert json.loads(scenario.engine.job_headers(job)) == {"bank": "north", "traceparent": f"00-{TRACE}-{span}-01"}


def test_without_a_tracer_a_traceparent_changes_nothing():
    model = process(start(), PAY, end(), [start("ordered", message("order")), "pay"])
    plain, called = Scenario(model), Scenario(model)
    for scenario, traceparent in ((plain, ""), (called, CALLER)):
        scenario.start(traceparent=traceparent)
        publish(scenario, "order", "", traceparent)
    assert called.log == plain.log
    assert [called.engine.job_headers(job) for job in called.all_jobs()] == [b'{"bank":"north"}'] * 2


@pytest.mark.parametrize(
    ("variable", "header"), [(CALLER, OTHER), (CALLER, ""), ("no", CALLER), ([OTHER], CALLER), (None, CALLER)]
)
def test_a_valid_variable_wins_over_the_header(variable, header):
    scenario = trace()
    scenario.start({"traceparent": variable}, traceparent=header)
    scenario.start({"nested": {"traceparent": OTHER}}, traceparent=CALLER)
    assert list_contexts(scenario) == [(TRACE, "01")] * 2


@pytest.mark.parametrize(("flags", "sampling"), [("00", 1.0), ("01", 0.0), ("03", 0.0)])
def test_the_callers_flag_wins_over_the_sampling(flags, sampling):
    scenario = trace(sampling=sampling)
    scenario.start(traceparent=CALLER[:-2] + flags)
    assert list_contexts(scenario) == [(TRACE, flags)]


def test_without_a_caller_the_trace_id_decides_as_in_the_sdk():
    scenario, sampler = trace(sampling=0.25), TraceIdRatioBased(0.25)
    scenario.checks_each_command = False
    for _ in range(400):
        scenario.start(traceparent="invalid")
    contexts = dict(list_contexts(scenario))
    decisions = {it: sampler.should_sample(None, int(it, 16), "").decision.is_sampled() for it in contexts}
    assert (len(contexts), contexts) == (400, {it: f"{is_sampled:02x}" for it, is_sampled in decisions.items()})
    assert 70 < sum(decisions.values()) < 130


def test_ids_differ_between_clusters_and_timelines():
    tracers = Tracer("a", 0, 1), Tracer("a", 1, 1), Tracer("b", 0, 1)
    assert (
        len({it.derive_span_id(7) for it in tracers})
        == len({it.choose_traceparent(7, b"{}", "") for it in tracers})
        == 3
    )


@pytest.mark.parametrize(("traceparent", "sampling"), [(CALLER, 0.0), ("", 1.0), ("", 0.0)])
def test_the_trace_is_fixed_for_an_instance_and_those_that_it_calls(traceparent, sampling):
    outer = process(start(), service_task("check"), catch("go", message("go", "=1")), call("call", "inner"), end())
    scenario = trace(outer, process(start(), PAY, end(), process_id="inner"), sampling=sampling)
    scenario.start(traceparent=traceparent)
    first = list_contexts(scenario)
    scenario.complete("check", {"traceparent": OTHER})
    scenario.restore_from_snapshot()
    scenario.engine.set_tracer(Tracer("cluster", 0, 1 - sampling))
    publish(scenario, "go", "1", OTHER)
    assert (scenario.jobs(), list_contexts(scenario)) == (["pay"], first)


def test_a_buffered_message_keeps_its_callers_trace_until_it_starts_an_instance():
    scenario = trace(process(start(event=message("order")), PAY, end()))
    publish(scenario, "order", "7", OTHER)
    publish(scenario, "order", "7", CALLER)
    scenario.restore_from_snapshot()
    scenario.engine.set_tracer(Tracer("cluster", 0, 0))
    scenario.complete("pay")
    assert list_contexts(scenario) == [(TRACE, "01")]


def test_timers_begin_their_own_traces_and_a_signal_passes_its_variable_on():
    scenario = trace(process(start(event=timer(cycle="R1/PT1S")), PAY, end(), [start("told", signal("go")), "pay"]))
    scenario.wait(1)
    scenario.signal("go", {"traceparent": CALLER})
    (own, flags), told = list_contexts(scenario)
    assert (own != TRACE, flags, told) == (True, "01", (TRACE, "01"))
