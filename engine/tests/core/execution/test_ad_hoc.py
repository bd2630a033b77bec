"""Ad hoc subprocesses: which elements run, what they see, and when the subprocess completes."""

import json

import pytest
from flowplane_engine.core.commands.modification import Activation, Modification, Move
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from flowplane_engine.core.variables.scopes import MAX_TOKENS_IN_A_SCOPE
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    ad_hoc,
    boundary,
    call,
    compensation,
    condition,
    end,
    error,
    event_subprocess,
    loop,
    parallel,
    process,
    script_task,
    service_task,
    signal,
    start,
    tag,
    task,
    throw,
    timer,
)

TOOLS = [service_task("a")], [service_task("b"), service_task("then")], [service_task("c")]


def model(*paths, around=(), **options):
    options.setdefault("active", "=chosen")
    return process(start(), ad_hoc("tools", *(paths or TOOLS), **options), service_task("next"), end(), *around)


def begin(file, *chosen, **variables):
    scenario = Scenario(file)
    return scenario, scenario.start({"chosen": chosen, **variables})


def activate(scenario, key, *elements, **options):
    pairs = [(it, {}) if isinstance(it, str) else it for it in elements]
    encoded = [(element_id, json.dumps(variables, separators=",:").encode()) for element_id, variables in pairs]
    scenario.do(scenario.engine.activate_ad_hoc_elements, key, encoded, **options)


def keys_of(scenario, element_id):
    instances = scenario.engine.state.instances.values()
    return [it.key for it in instances if it.element.id == element_id and it.element.ad_hoc]


def rejection(scenario, *arguments, **options):
    before = scenario.engine.snapshot()
    with pytest.raises(CommandRejected) as rejected:
        activate(scenario, *arguments, **options)
    assert scenario.engine.snapshot() == before
    return rejected.value


def on(event, interrupting):
    return [event_subprocess("events", start("noticed", event, interrupting), service_task("react"), end("handled"))]


# Activation and completion --------------------------------------------------------------------------------------------


def test_it_completes_once_the_chosen_elements_and_their_flows_have():
    scenario, _ = begin(model(), "a", "b", "a")
    assert scenario.jobs() == ["a", "a", "b"]
    for job_type in "a", "b", "a":
        scenario.complete(job_type)
    assert scenario.jobs() == ["then"]
    scenario.complete("then")
    assert scenario.active() == ["next"]


@pytest.mark.parametrize("chosen", [None, "a", ["a", "next"], [1], [["a"]], ["a"] * (MAX_TOKENS_IN_A_SCOPE + 1)])
def test_a_wrong_choice_activates_nothing_until_it_is_corrected(chosen):
    scenario = Scenario(model(active="=own", inputs={"own": "=chosen"}))
    key = scenario.start({"chosen": chosen})
    assert scenario.active() == ["tools"]
    assert rejection(scenario, key, "a").code is RejectionCode.INVALID_STATE
    scenario.set(key, chosen=["c"])
    scenario.resolve()
    assert scenario.jobs() == ["c"]


def test_the_completion_condition_is_evaluated_after_each_element_and_cancels_the_rest():
    scenario, key = begin(model(until="=done"), "a")
    scenario.complete("a")
    assert (scenario.active(), scenario.problems()) == (["tools"], [])
    activate(scenario, key, "b", "c")
    scenario.complete("b", {"done": True})
    assert scenario.active() == ["next"]


def test_it_can_wait_for_the_rest_whatever_becomes_of_the_condition():
    scenario, key = begin(model(until="=done", cancelRemainingInstances=False), "a", "b")
    scenario.complete("a", {"done": True})
    scenario.restore_from_snapshot()
    assert "has met its completion condition" in rejection(scenario, key, "c").message
    scenario.complete("b", {"done": False})
    scenario.complete("then")
    assert scenario.active() == ["next"]


def test_a_completion_condition_of_another_type_raises_an_incident():
    scenario, key = begin(model(until="=done"), "a", done="yes")
    scenario.complete("a")
    scenario.set(key, done=True)
    scenario.resolve()
    assert scenario.active() == ["next"]


def test_a_flow_can_fork_and_join():
    paths = [parallel("fork"), service_task("a"), parallel("join"), service_task("c")], ["fork", task("b"), "join"]
    scenario, _ = begin(model(*paths), "fork", "fork")
    for job_type in "a", "c", "a", "c":
        scenario.complete(job_type)
    assert scenario.active() == ["next"]


# Variables ------------------------------------------------------------------------------------------------------------


def test_each_flow_has_its_own_variables_and_result():
    file = model(results="all", result="=result", inputs={"own": "=1"}, outputs={"count": "=count(all)"})
    scenario, key = begin(file)
    activate(scenario, key, ("b", {"n": 1}), ("a", {"n": 2}))
    scenario.complete("b", {"result": "from b", "own": 2, "shared": True})
    seen = scenario.complete("a", {"result": "from a"})
    assert (seen["n"], seen["result"], seen["own"], seen["all"]) == (2, None, 2, [])
    seen = scenario.complete("then")
    assert (seen["n"], seen["result"], seen["all"]) == (1, "from b", ["from a"])
    assert scenario.variables(key) == {"chosen": [], "shared": True, "all": ["from a", "from b"], "count": 2}


def test_a_called_process_cannot_replace_the_results_with_older_ones():
    file = model([call("ask", "called")], [service_task("a")], results="all", result="=result")
    scenario = Scenario(process(start(), service_task("answer"), process_id="called"), file)
    key = scenario.start({"chosen": ["ask", "a"]})
    scenario.complete("a", {"result": 1})
    scenario.complete("answer", {"result": 2})
    assert scenario.variables(key)["all"] == [1, 2]


def test_the_completion_condition_sees_the_results():
    scripts = [[script_task(name, f'="{name}"', "result")] for name in "abc"]
    scenario, key = begin(model(*scripts, results="all", result="=result", until="=count(all) = 2"), "a", "b", "c")
    assert scenario.variables(key)["all"] == ["a", "b"]


def test_a_variable_describes_the_elements_that_begin_a_flow():
    properties = tag("zeebe:properties", tag("zeebe:property", name="cost", value="high"))
    first = service_task("a", name="Ask", content=tag("documentation", "Asks."), extensions=properties)
    scenario, _ = begin(model([first, task("then")], [boundary("late", "a", timer("PT1M"))]), "a")
    assert scenario.complete("a")["adHocSubProcessElements"] == [
        {
            "elementId": "a",
            "elementName": "Ask",
            "documentation": "Asks.",
            "properties": {"cost": "high"},
            "parameters": [],
        }
    ]


def test_it_can_repeat():
    repeated = loop("=chosen", item="one", results="outer", result="=inner")
    scenario, key = begin(model(active="=[one]", results="inner", result="=result", loop=repeated), "a", "c")
    ambiguous = rejection(scenario, key, "a")
    first, second = keys_of(scenario, "tools")
    assert ambiguous.message.endswith(f"{first}, {second}.")
    scenario.complete("c", {"result": 3})
    activate(scenario, first, "c")
    scenario.complete("a", {"result": 1})
    scenario.complete("c", {"result": 2})
    assert scenario.variables(key) == {"chosen": ["a", "c"], "outer": [[1, 2], [3]]}


# Events ---------------------------------------------------------------------------------------------------------------


def test_boundary_events_work_on_it_and_in_it():
    inner = [boundary("late", "a", timer("PT1M")), service_task("remind")]
    outer = [boundary("failed", "tools", error("E")), service_task("repair")]
    scenario, _ = begin(model(*TOOLS, inner, around=[outer]), "a", "c")
    scenario.wait(60)
    (job,) = scenario.take("remind")
    scenario.do(scenario.engine.throw_error, job.key, "E")
    assert scenario.active() == ["repair"]


def test_it_waits_for_an_event_subprocess_which_does_not_count_as_an_activation():
    scenario, key = begin(model(*TOOLS, on(signal("news"), interrupting=False)))
    scenario.signal("news")
    scenario.complete("react")
    assert scenario.active() == ["tools"]
    activate(scenario, key, "a")
    scenario.signal("news")
    scenario.complete("a")
    assert scenario.jobs() == ["react"]
    scenario.complete("react")
    assert scenario.active() == ["next"]


def test_an_interrupting_event_subprocess_completes_it():
    events = on(condition("=count(all) > 0"), interrupting=True)
    scenario, key = begin(model(*TOOLS, events, results="all", result="=1", until="=count(all) = 1"), "a", "c")
    scenario.complete("a")
    assert scenario.jobs() == ["react"]
    assert "was interrupted" in rejection(scenario, key, "a").message
    scenario.complete("react")
    assert scenario.active() == ["next"]


@pytest.mark.parametrize("is_inside", [True, False])
def test_an_activity_of_an_ended_flow_can_be_compensated(is_inside):
    undoing = [service_task("undo", undoes=True)], [boundary("undoing", "a", compensation(), undo="undo")]
    tools = ad_hoc("tools", *TOOLS, *undoing, [throw("regret", compensation("a"))], active='=["a", "c"]')
    scenario = Scenario(process(start(), tools, throw("regret-all", compensation()), end()))
    key = scenario.start()
    scenario.complete("a")
    if is_inside:
        activate(scenario, key, "regret")
    scenario.complete("c")
    scenario.complete("undo")
    assert scenario.results == {key: {}}


# Commands -------------------------------------------------------------------------------------------------------------


def test_a_client_can_replace_or_cancel_what_is_active():
    scenario, key = begin(model(), "a", "b")
    activate(scenario, key)
    activate(scenario, *keys_of(scenario, "tools"), "c", cancels_remaining=True)
    assert scenario.jobs() == ["c"]
    activate(scenario, key, cancels_remaining=True)
    assert scenario.active() == ["next"]


def test_a_wrong_activation_changes_nothing():
    scenario, key = begin(model(*TOOLS, [boundary("late", "a", timer("PT1M"))], on(signal("news"), False)), "a")
    for element_id in "next", "late", "events", "react", "unknown":
        assert rejection(scenario, key, "c", element_id, cancels_remaining=True).message == (
            f"The ad hoc subprocess 'tools' cannot activate the string {element_id!r}. Its elements: a, b, then, c."
        )
    assert "at most 10,000" in rejection(scenario, key, *["a"] * MAX_TOKENS_IN_A_SCOPE).message
    assert "8 MB" in rejection(scenario, key, "a", ("c", {"large": "x" * 9_000_000})).message
    for wrong_key in 17, scenario.all_jobs()[0].owner.key, scenario.engine.state.latest["process"].key:
        assert rejection(scenario, wrong_key, "a").code is RejectionCode.NOT_FOUND


def test_the_key_of_a_process_instance_finds_the_subprocess_by_the_elements():
    scenario, key = begin(model([ad_hoc("inner", [service_task("deep")])], [service_task("a")]), "inner")
    assert rejection(scenario, key, "a", "deep").code is RejectionCode.NOT_FOUND
    activate(scenario, key, "deep")
    activate(scenario, key, "a")
    assert scenario.jobs() == ["a", "deep"]


def test_an_operator_can_enter_it_from_within():
    scenario = Scenario(model(results="all", result="=result"))
    key = scenario.start({"chosen": ["a"]}, start_at=["b"])
    scenario.activate(key, "c")
    for job_type in "b", "c", "then":
        scenario.complete(job_type, {"result": job_type})
    assert scenario.variables(key) == {"chosen": ["a"], "all": ["c", "then"]}


def test_a_moved_token_stays_in_its_flow():
    scenario, key = begin(model())
    activate(scenario, key, ("a", {"n": 1}), ("b", {"n": 2}))
    scenario.do(scenario.engine.modify_instance, key, Modification(moves=[Move("b", Activation("c"))]))
    assert scenario.complete("c")["n"] == 2


def test_a_migration_keeps_flows_and_results_and_offers_new_elements():
    scenario, key = begin(model(results="all", result="=1"), "a", "b")
    scenario.complete("a")
    changed = model([service_task("new")], *TOOLS, results="renamed", result="=2")
    (deployed,) = scenario.do(scenario.engine.deploy, [("model.bpmn", changed)])
    scenario.do(scenario.engine.migrate_instance, key, deployed.model.key, {})
    activate(scenario, key, "new")
    assert scenario.complete("new")["adHocSubProcessElements"][0]["elementId"] == "new"
    scenario.complete("b")
    scenario.complete("then")
    assert scenario.variables(key)["renamed"] == [1, 2, 2]


def test_a_migration_that_would_write_too_much_changes_nothing():
    scenario, key = begin(model(active="=[]", loop=loop("=for i in 1..20 return i")))
    documented = [task("a", content=tag("documentation", "x" * 500_000))]
    changed = model(documented, active="=[]", loop=loop("=[]"))
    (deployed,) = scenario.do(scenario.engine.deploy, [("model.bpmn", changed)])
    before = scenario.engine.snapshot()
    with pytest.raises(CommandRejected, match="too many variables"):
        scenario.do(scenario.engine.migrate_instance, key, deployed.model.key, {})
    assert scenario.engine.snapshot() == before


def test_a_deployment_needs_format_4():
    scenario = Scenario()
    with pytest.raises(CommandRejected, match=r"need release 1\.3\.0"):
        scenario.do(scenario.engine.deploy, [("model.bpmn", model())], 3)
    assert Scenario(model()).engine.state.format == 4
