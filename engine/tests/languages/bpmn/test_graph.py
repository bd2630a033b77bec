"""What each kind of element becomes in the graph that the core walks."""

import json

import pytest
from flowplane_engine.languages.bpmn.graph import Behavior, EventType, TimerKind
from flowplane_engine.languages.bpmn.reader import restore_process
from tests.languages.bpmn.build import (
    boundary,
    call,
    catch,
    compensation,
    definition,
    element,
    end,
    error,
    escalation,
    event_gateway,
    event_subprocess,
    exclusive,
    flow,
    inclusive,
    link,
    loop,
    message,
    parallel,
    process,
    read_resource,
    receive_task,
    resource,
    script_task,
    service_task,
    signal,
    start,
    subprocess,
    task,
    terminate,
    throw,
    timer,
    user_task,
    when,
)


def read(*path):
    """Read a process, and return it with its elements by their ids."""
    (found,) = read_resource(process(*path))
    return found, found.by_id


def targets(of):
    return [item.target.id for item in of.outgoing]


def mappings(of):
    return {".".join(mapping.target): mapping.source.text for mapping in of}


# Flows and gateways ---------------------------------------------------------------------------------------------------


def test_flows_lead_from_element_to_element():
    found, by_id = read(start(), task("think"), element("manualTask", "write"), end())
    assert found.root.start is by_id["start"]
    assert [targets(by_id[name]) for name in ("start", "think", "write", "end")] == [["think"], ["write"], ["end"], []]
    assert {by_id[name].behavior for name in ("start", "think", "write", "end")} == {Behavior.PASS}


def test_an_exclusive_gateway_has_conditions_and_a_default():
    _, by_id = read(
        start(),
        exclusive("choose", default="cheap"),
        when("price > 100"),
        end("dear"),
        ["choose", flow("cheap"), end()],
    )
    gateway = by_id["choose"]
    assert [item.condition and item.condition.text for item in gateway.outgoing] == ["=price > 100", None]
    assert gateway.default_flow is gateway.outgoing[1]
    assert gateway.is_exclusive
    assert not gateway.is_unconditional


def test_the_condition_of_a_default_flow_is_ignored():
    _, by_id = read(
        start(),
        *(exclusive("choose", default="cheap"), when("=a"), end("dear")),
        ["choose", when("this is no expression (", flow_id="cheap"), end()],
    )
    assert by_id["choose"].default_flow.condition is None


def test_a_parallel_gateway_waits_for_each_of_its_incoming_flows():
    _, by_id = read(start(), parallel("fork"), task("a"), parallel("join"), end(), ["fork", task("b"), "join"])
    assert by_id["fork"].behavior is Behavior.PASS
    assert by_id["fork"].is_unconditional
    assert (by_id["join"].behavior, by_id["join"].incoming) == (Behavior.JOIN, 2)
    assert [by_id[name].outgoing[0].index for name in ("a", "b")] == [0, 1]


def test_an_inclusive_join_knows_its_upstream_elements():
    found, by_id = read(
        start(),
        *(inclusive("fork"), when("=a"), service_task("a"), inclusive("join"), end()),
        ["fork", when("=b"), service_task("b"), "join"],
        [boundary("late", "b", timer("PT1H")), task("remind"), "join"],
    )
    assert {item.id for item in by_id["join"].upstream} == {"start", "fork", "a", "b", "late", "remind"}
    assert found.root.has_inclusive_join


def test_an_event_based_gateway_waits_for_the_events_behind_it():
    _, by_id = read(
        start(),
        *(event_gateway("wait"), catch("answered", message("answer", "=order")), end()),
        ["wait", receive_task("paid", message("payment", "=order")), "end"],
        ["wait", catch("late", timer("P1D")), "end"],
    )
    gateway = by_id["wait"]
    assert (gateway.behavior, [item.id for item in gateway.catches]) == (Behavior.CATCH, ["answered", "paid", "late"])
    assert not gateway.outgoing


def test_a_link_is_a_flow():
    _, by_id = read(start(), throw("leave", link("A")), [catch("arrive", link("A")), end()])
    assert targets(by_id["leave"]) == ["arrive"]
    assert (by_id["leave"].behavior, by_id["arrive"].behavior) == (Behavior.PASS, Behavior.PASS)


# Activities -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["serviceTask", "sendTask", "businessRuleTask", "scriptTask"])
def test_a_task_with_a_job_type_is_a_job(kind):
    pay = service_task(
        "pay", "=kind", retries="5", kind=kind, headers={"to": "bank"}, inputs={"sum.net": "=a"}, outputs={"b": "c"}
    )
    _, by_id = read(start(), pay, end())
    found = by_id["pay"]
    assert (found.behavior, found.job.type.text, found.job.retries.text) == (Behavior.JOB, "=kind", "5")
    assert json.loads(found.job.headers) == {"to": "bank"}
    assert (mappings(found.inputs), mappings(found.outputs)) == ({"sum.net": "=a"}, {"b": "c"})
    assert found.reads_variables


def test_a_job_has_three_retries_by_default():
    _, by_id = read(start(), service_task("pay"), end())
    assert by_id["pay"].job.retries.text == "3"
    assert not by_id["pay"].reads_variables


def test_a_user_task_has_its_assignment_in_the_headers():
    approve = user_task(
        "approve",
        assignment={"assignee": "=owner", "candidateGroups": "sales, support", "candidateUsers": "=users"},
        schedule={"dueDate": "2030-01-01T00:00:00Z"},
        form={"formKey": "approval"},
    )
    _, by_id = read(start(), approve, end())
    job = by_id["approve"].job
    assert job.type.text == "io.camunda.zeebe:userTask"
    assert {name.removeprefix("io.camunda.zeebe:"): value.text for name, value in job.computed_headers.items()} == {
        "assignee": "=owner",
        "candidateGroups": '=["sales","support"]',
        "candidateUsers": "=users",
        "dueDate": "2030-01-01T00:00:00Z",
        "formKey": "approval",
    }


def test_a_native_user_task_has_a_separate_job_type():
    _, by_id = read(start(), user_task("approve", native=True), end())
    assert by_id["approve"].job.type.text == "io.camunda.zeebe:nativeUserTask"


def test_a_script_maps_its_result():
    with_outputs = script_task("double", "a * 2", "b", outputs={"c": "=b"})
    _, by_id = read(start(), script_task("add", "=a + 1", "sum"), with_outputs, end())
    assert (by_id["add"].behavior, mappings(by_id["add"].outputs)) == (Behavior.PASS, {"sum": "=a + 1"})
    assert (mappings(by_id["double"].inputs), mappings(by_id["double"].outputs)) == ({"b": "=a * 2"}, {"c": "=b"})


def test_a_call_activity_has_variable_propagation_flags():
    _, by_id = read(start(), call("a", "pay"), call("b", "=other", returns_all=False, passes_all=False), end())
    calls = [by_id[name].call for name in "ab"]
    assert [item.process_id.text for item in calls] == ["pay", "=other"]
    assert [(item.passes_all_variables, item.returns_all_variables) for item in calls] == [(True, True), (False, False)]


def test_a_repeated_activity_is_wrapped_in_a_loop_that_has_its_flows():
    repeated = service_task("pay", loop=loop("=bills", "bill", "receipts", "=receipt.id", until="=enough"))
    _, by_id = read(start(), repeated, end(), [boundary("failed", "pay", error()), end("stopped")])
    around = by_id["pay"]
    assert (around.behavior, targets(around), [item.id for item in around.catches]) == (
        Behavior.LOOP,
        ["end"],
        ["failed"],
    )
    assert (around.body.behavior, around.body.scope, around.body.outgoing) == (Behavior.JOB, around, [])
    found = around.loop
    assert (found.items.text, found.item_name, found.results_name) == ("=bills", "bill", "receipts")
    assert (found.result.text, found.own_result_name) == ("=receipt.id", "receipt")
    assert (found.completion_condition.text, found.is_sequential) == ("=enough", False)


def test_a_subprocess_holds_its_elements():
    inside = [start("begin"), task("think"), end("done")]
    _, by_id = read(start(), subprocess("work", *inside, loop=loop("=[1]", sequential=True)), end())
    body = by_id["work"].body
    assert (body.behavior, body.start) == (Behavior.SCOPE, by_id["begin"])
    assert by_id["think"].scope is body
    assert by_id["work"].loop.is_sequential


# Events ---------------------------------------------------------------------------------------------------------------


def test_events_start_processes():
    found, by_id = read(
        [start("asked", message("order")), end()],
        [start("daily", timer(cycle="R/P1D")), "end"],
        [start("alarmed", signal("alarm")), "end"],
    )
    assert found.root.start is None
    assert [item.event.type for item in found.start_events] == [EventType.MESSAGE, EventType.TIMER, EventType.SIGNAL]
    assert by_id["daily"].event.timer_kind is TimerKind.CYCLE


def test_an_activity_catches_its_boundary_events():
    _, by_id = read(
        start(),
        *(service_task("pay"), end()),
        [boundary("broke", "pay", error("NO_MONEY")), "end"],
        [boundary("slow", "pay", timer(cycle="R3/PT1H"), interrupting=False), end("reminded")],
        [boundary("asked", "pay", escalation("HELP"), interrupting=False), end("helped")],
    )
    caught = by_id["pay"].catches
    assert [(item.id, item.event.type, item.is_interrupting) for item in caught] == [
        ("broke", EventType.ERROR, True),
        ("slow", EventType.TIMER, False),
        ("asked", EventType.ESCALATION, False),
    ]
    assert [item.event.name.text for item in caught] == ["NO_MONEY", "", "HELP"]


def test_a_scope_catches_the_events_of_its_event_subprocesses():
    found, by_id = read(
        *(start(), end()),
        [event_subprocess("help", start("asked", message("question", "=order"), interrupting=False), end("answered"))],
    )
    assert found.root.catches == [by_id["help"]]
    assert by_id["help"].event.correlation_key.text == "=order"
    assert not by_id["help"].is_interrupting
    assert by_id["help"].start is by_id["asked"]


def test_events_are_thrown():
    _, by_id = read(
        *(start(), throw("passed"), throw("told", signal("=name")), throw("asked", escalation("HELP"))),
        *(throw("undone", compensation("told")), parallel("fork"), end("failed", error("BROKEN"))),
        ["fork", end("stopped", terminate())],
    )
    assert by_id["passed"].behavior is Behavior.PASS
    thrown = [by_id[name] for name in ("told", "asked", "undone", "failed", "stopped")]
    assert {item.behavior for item in thrown} == {Behavior.THROW}
    assert [(item.event.type, item.event.name.text) for item in thrown] == [
        (EventType.SIGNAL, "=name"),
        (EventType.ESCALATION, "HELP"),
        (EventType.COMPENSATION, "told"),
        (EventType.ERROR, "BROKEN"),
        (EventType.TERMINATE, ""),
    ]


def test_a_thrown_message_is_the_job_of_a_worker():
    send = service_task("told", "mail", kind="endEvent", content="<messageEventDefinition />")
    _, by_id = read(start(), send)
    assert (by_id["told"].behavior, by_id["told"].job.type.text) == (Behavior.JOB, "mail")


def test_a_compensation_handler_belongs_to_its_activity():
    _, by_id = read(
        *(start(), service_task("book"), end()),
        [boundary("undo", "book", compensation(), undo="cancel")],
        [service_task("cancel", undoes=True)],
    )
    assert by_id["book"].compensation_handler is by_id["cancel"]
    assert not by_id["book"].catches
    assert "undo" not in by_id


# Files ----------------------------------------------------------------------------------------------------------------


def test_a_file_gives_all_processes_that_are_marked_as_executable():
    parts = [definition(start(f"start-{name}"), process_id=name, executable=name != "drawing") for name in "ab"]
    drawing = definition(service_task("undefined", ""), process_id="drawing", executable=False)
    assert [item.id for item in read_resource(resource(*parts, drawing))] == ["a", "b"]


def test_annotations_are_ignored():
    notes = """
      <documentation>How to pay</documentation>
      <laneSet id="lanes"><lane id="lane"><flowNodeRef>pay</flowNodeRef></lane></laneSet>
      <dataObject id="data" /> <dataObjectReference id="order" dataObjectRef="data" />
      <textAnnotation id="note"><text>Ask first</text></textAnnotation>
      <association id="line" sourceRef="pay" targetRef="note" />
      <tool:settings xmlns:tool="http://example.com/tool" />
    """
    plain = definition(start(), service_task("pay"), end())
    (with_notes,) = read_resource(resource(plain).replace(b"</process>", f"{notes}</process>".encode()))
    (without,) = read_resource(resource(plain))
    assert with_notes.element_ids == without.element_ids == ["process", "start", "pay", "end"]


def test_a_restored_process_gives_each_element_the_index_that_the_log_knows():
    file = process(start(), service_task("pay", loop=loop("=bills")), end())
    (deployed,) = read_resource(file)
    # An earlier release made the elements in another order, and one that is no longer made.
    earlier = [*reversed(deployed.element_ids), "gone"]
    restored = restore_process(file, "process", earlier, key=7, version=2)
    assert (restored.key, restored.version, restored.element_ids) == (7, 2, earlier)
    assert [found and found.id for found in restored.elements] == ["end", "pay", "pay", "start", "process", None]
    assert [restored.by_id["pay"].body, restored.by_id["pay"]] == restored.elements[1:3]


def test_a_restored_process_may_break_later_rules():
    file = process(start(), service_task("pay", ""), script_task("add", "=1 +", "sum"), element("transaction", "both"))
    restored = restore_process(file, "process", [], key=7, version=2)
    assert targets(restored.by_id["start"]) == ["pay"]
    assert restored.by_id["add"].outputs[0].source.error
    with pytest.raises(LookupError):
        restore_process(file, "other", [], key=8, version=1)
