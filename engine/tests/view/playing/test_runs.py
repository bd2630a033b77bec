"""A test run plays a person's inputs on the real core, and changes nothing."""

import json

import pytest
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.protocol.refusals import Refused
from tests.core.camunda7 import build as camunda7
from tests.languages.bpmn.build import (
    ad_hoc,
    boundary,
    call,
    catch,
    condition,
    end,
    error,
    event_gateway,
    event_subprocess,
    exclusive,
    flow,
    loop,
    message,
    process,
    receive_task,
    script_task,
    service_task,
    signal,
    start,
    task,
    throw,
    timer,
    user_task,
    when,
)
from tests.languages.dmn.build import DISCOUNT, decision_task
from tests.view.playing.scenario import PlayScenario

ORDER = process(
    start(),
    service_task("pay", name="Take the payment"),
    receive_task("shipped", message("shipped", "=order")),
    end(),
    [boundary("declined", "pay", error("DECLINED")), end("refused")],
    [boundary("late", "shipped", timer("P2D"), interrupting=False), service_task("remind"), end("reminded")],
)
FORM = b'{"id": "approval", "components": [{"type": "checkbox", "key": "approved", "validate": {"required": true}}]}'


@pytest.fixture
def scenario():
    return PlayScenario()


def do(kind, element_id="", **members):
    return {"kind": kind, "element_id": element_id, **members}


def waits(run):
    return [(it["kind"], it["element_id"]) for it in run["waits"]]


def variables(run):
    return {it["name"]: json.loads(it["value"]) for it in run["variables"]}


def outcomes(run):
    return [it["outcome"] for it in run["inputs"]]


def test_an_order_runs_through_a_job_a_timer_and_a_message_and_the_cluster_has_nothing_of_it(scenario):
    before = scenario.engine.snapshot()
    inputs = [do("complete", "pay", variables='{"total": 0.1000000000000000000001}'), do("trigger", "late")]

    first = scenario.run(ORDER, variables={"order": "A-1"})
    run = scenario.run(ORDER, variables={"order": "A-1"}, inputs=inputs, started_at="2030-01-01T00:00:00Z")
    inputs += [do("trigger", "shipped", variables={"parcel": 7}), do("complete", "remind")]
    last = scenario.run(ORDER, variables={"order": "A-1"}, inputs=inputs)

    assert (first["waits"][0]["element_name"], first["waits"][0]["error_codes"]) == ("Take the payment", ["DECLINED"])
    assert waits(run) == [("message", "shipped"), ("job", "remind")]
    assert (run["waits"][0]["correlation_key"], run["clock_at"]) == ("A-1", "2030-01-03T00:00:00Z")
    assert [it["flow_id"] for it in run["flows"]] == ["start-to-pay", "pay-to-shipped", "late-to-remind"]
    assert [it["element_id"] for it in run["elements"] if it["active_count"]] == ["shipped", "remind"]
    assert "0.1000000000000000000001" in [it["value"] for it in run["variables"]]
    assert (last["state"], variables(last)["parcel"]) == ("completed", 7)
    assert scenario.engine.snapshot() == before


def test_after_an_edit_the_inputs_that_still_fit_play_again(scenario):
    inputs = [do("complete", "gone"), do("throw_error", "pay", code="DECLINED"), do("complete", "pay")]

    run = scenario.run(ORDER, inputs=inputs)

    assert outcomes(run) == ["skipped", "played", "skipped"]
    assert [it["element_id"] for it in run["elements"]] == ["start", "pay", "declined", "refused"]


def test_an_incident_shows_until_its_cause_is_mended_and_it_is_resolved(scenario):
    inputs = [do("fail", "pay", message="No funds"), do("complete", "pay"), do("resolve", "pay"), do("complete", "pay")]

    failed = scenario.run(ORDER, inputs=inputs[:1])
    lacks_key = scenario.run(ORDER, inputs=inputs)
    inputs += [do("set_variables", variables={"order": "A-2"}), do("resolve", "shipped")]
    mended = scenario.run(ORDER, inputs=inputs)

    assert ([it["message"] for it in failed["incidents"]], failed["waits"]) == (["No funds"], [])
    assert [(it["element_id"], it["reason"]) for it in lacks_key["incidents"]] == [("shipped", "evaluation")]
    assert outcomes(mended) == ["played", "skipped", *["played"] * 4]
    assert (mended["incidents"], mended["waits"][0]["correlation_key"]) == ([], "A-2")


def test_called_processes_decisions_and_forms_come_from_the_cluster_unless_the_files_have_them(scenario):
    called = process(start(), decision_task("rate", "discount"), user_task("ask", True, form={"formId": "approval"}))
    scenario.do(scenario.engine.deploy, [("a.bpmn", called), ("b.dmn", DISCOUNT), ("c.form", FORM)])
    caller = process(start(), call("review", '="pro" + "cess"'), call("other", "missing"), process_id="caller")
    generous = DISCOUNT.replace(b">10<", b">25<")
    inputs = [
        do("complete", "ask", form_data='{"approved": false}'),
        do("complete", "ask", form_data='{"approved": true}'),
    ]

    waiting = scenario.run(caller, variables={"total": 500, "approved": None})
    run = scenario.run(caller, generous, variables={"total": 500}, inputs=inputs)

    assert variables(waiting)["result"] == 10
    assert [waiting["waits"][0][it] for it in ("kind", "process_id", "form_variables")] == [
        "user_task",
        "process",
        '{"approved":null}',
    ]
    assert waiting["waits"][0]["form"]["schema"] == FORM.decode()
    assert (outcomes(run), variables(run)) == (["refused", "played"], {"total": 500, "result": 25, "approved": True})
    assert [it["reason"] for it in run["incidents"]] == ["process_not_found"]
    assert {it["id"]: it["version"] for it in run["models"]} == {"missing": None, "approval": 1}


def test_cluster_variables_are_read_only_for_those_who_may(scenario):
    scenario.do(scenario.engine.change_cluster_variable, ClusterVariable("limit", value=b"70"))
    model = process(start(), script_task("copy", "=camunda.vars.env.limit", "limit"), end())

    allowed, denied = (scenario.run(model, may_read_variables=it) for it in (True, False))

    assert (variables(allowed), allowed["notices"]) == ({"limit": 70}, [])
    assert variables(denied) == {"limit": None}
    assert "variables:read" in denied["notices"][0]


def test_any_start_event_starts_one_instance_and_no_other_starts_by_itself(scenario):
    model = process(
        start("ordered", message("ordered")),
        throw("tell", signal("told")),
        catch("rest", timer("P1D")),
        end(),
        [start("hourly", timer(cycle="R/PT1H")), service_task("sweep")],
        [start("told", signal("told")), service_task("listen")],
    )

    run = scenario.run(model, variables={"a": 1}, inputs=[do("wait", seconds=86_400)])
    swept = scenario.run(model, start_event="hourly")

    assert [it["kind"] for it in run["start_events"]] == ["message", "timer", "signal"]
    assert (run["state"], variables(run), len(run["elements"])) == ("completed", {"a": 1}, 4)
    assert waits(swept) == [("job", "sweep")]


def test_items_events_conditions_listeners_and_ad_hoc_subprocesses_take_inputs(scenario):
    model = process(
        start(),
        service_task("pack", loop=loop("=[1, 2]", item="item", results="all", result="=box")),
        event_gateway("race"),
        catch("opened", condition("=open"), listeners={"end": "note"}),
        ad_hoc("help", [service_task("search")], worker="agent"),
        ["race", catch("alarm", signal("alarm"))],
        [event_subprocess("aside", start("asked", message("asked", "=1"), interrupting=False), task("answer"))],
    )
    inputs = [do("complete", "pack", number=2, variables={"box": "b"}), do("complete", "pack", variables={"box": "a"})]
    inputs += [do("trigger", "asked"), do("set_variables", "opened", variables={"open": True})]
    inputs += [do("complete", "opened"), do("complete", "help", activate=["search"]), do("complete", "search")]

    run = scenario.run(model, inputs=inputs)
    ended = scenario.run(model, inputs=[*inputs, do("complete", "help")])

    assert (set(outcomes(run)), variables(run)["all"]) == ({"played"}, ["a", "b"])
    assert (waits(run), run["waits"][1]["activatable"]) == ([("message", "asked"), ("job", "help")], ["search"])
    assert "race-to-opened" in [it["flow_id"] for it in run["flows"]]
    assert ended["state"] == "completed"


def test_a_camunda_7_model_runs_by_its_own_rules(scenario):
    model = camunda7.line(camunda7.external("pay", camunda7.parameters(outputs={"double": "${total * 2}"})))

    run = scenario.run(model, dialect="camunda7", inputs=[do("complete", "pay", variables={"total": 21})])

    assert (run["state"], variables(run)) == ("completed", {"total": 21, "double": 42})


def test_the_same_inputs_give_the_same_random_values(scenario):
    model = process(start(), script_task("draw", "=[uuid(), random number()]", "drawn"), end())

    first, again, later = (
        variables(scenario.run(model, started_at=f"2030-01-0{day}T00:00:00Z"))["drawn"] for day in (1, 1, 2)
    )

    assert first == again != later


@pytest.mark.parametrize(
    ("step", "inputs", "reason"),
    [
        (task("spin"), [], "20,000 steps"),
        (catch("spin", timer("PT1S")), [do("wait", seconds=10**9)], "20,000 steps"),
        (script_task("spin", '=string join([text, "y"])', "text"), [], "16 MB"),
    ],
    ids=["steps", "timers", "memory"],
)
def test_a_model_that_never_ends_stops_at_a_budget(scenario, step, inputs, reason):
    model = process(start(), exclusive("again"), step, "again")

    run = scenario.run(model, variables={"text": "x" * 1_000_000 if "MB" in reason else ""}, inputs=inputs)

    assert (run["state"], run["waits"]) == ("stopped", [])
    assert reason in run["notices"][0]


def test_a_run_stops_when_its_time_is_over(scenario):
    run = scenario.run(ORDER, seconds=-1, inputs=[do("complete", "pay")])

    assert (run["state"], outcomes(run)) == ("stopped", ["skipped"])
    assert "time" in run["notices"][0]


def test_an_invalid_file_names_its_elements_and_other_bad_input_is_refused(scenario):
    broken = process(
        start(), service_task("pay", ""), exclusive("ask"), when("=1 +", "odd"), end(), ["ask", flow(), end("b")]
    )

    run = scenario.run(broken)

    assert run["state"] == "invalid"
    assert {"pay", "odd"} <= {it["element_id"] for it in run["errors"]}
    assert outcomes(scenario.run(ORDER, inputs=[do("complete", "pay", variables="[1]")])) == ["refused"]
    for wrong in ({"process_id": "x"}, {"start_event": "pay"}, {"variables": 1}, {"inputs": [do("complete")]}):
        with pytest.raises(Refused):
            scenario.run(ORDER, **wrong)
    with pytest.raises(Refused, match="have none"):
        scenario.run(DISCOUNT)


def test_a_camunda7_timer_counts_in_the_clusters_time_zone(scenario):
    date = camunda7.tag("timerEventDefinition", camunda7.tag("timeDate", "2099-07-01T09:00:00"))
    scenario.engine.set_time_zone("Europe/Berlin")

    run = scenario.run(camunda7.line(camunda7.node("intermediateCatchEvent", "wait", date)), dialect="camunda7")

    assert [it["due_at"] for it in run["waits"]] == ["2099-07-01T07:00:00Z"]
