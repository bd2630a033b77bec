"""The rules of Camunda 8's documentation: modeler/bpmn/ad-hoc-subprocesses, and its row in concepts/variables."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.conformance.variable_models import on_signal, play
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task

BOTH = '=["a", "b"]'
CHOSEN = [("a", b"{}"), ("b", b"{}")]


def tools(*paths, **options):
    return b.ad_hoc("tools", [service_task("a")], [service_task("b")], *paths, **options)


@pytest.mark.parametrize("path", [[], [b.start("inner"), b.task("a")], [b.task("a"), b.end()]])
def test_it_needs_an_activity_and_has_no_start_or_end_event(path):
    with pytest.raises(CommandRejected):
        play(b.ad_hoc("tools", *path))


def test_elements_can_be_repeated_or_skipped():
    scenario, _ = play(tools(active='=["a", "a"]'))
    assert scenario.jobs() == ["a", "a"]


def test_it_completes_after_the_activated_elements_and_their_successors():
    scenario, _ = play(tools(["a", service_task("then")], active='=["a"]'), service_task("next"))
    scenario.work("a", "then", "next")


@pytest.mark.parametrize("active", [None, "=[]"])
def test_without_active_elements_it_waits_for_a_client(active):
    scenario, key = play(tools(active=active))
    scenario.do(scenario.engine.activate_ad_hoc_elements, key, CHOSEN)
    assert scenario.jobs() == ["a", "b"]


@pytest.mark.parametrize("active", ['="a"', "=[1]", '=["start"]'])
def test_anything_but_a_list_of_inner_ids_is_an_incident(active):
    scenario, _ = play(tools(active=active))
    assert len(scenario.incidents()) == 1


def test_a_completion_condition_cancels_the_rest_by_default():
    scenario, _ = play(tools(active=BOTH, until="=true"), service_task("next"))
    scenario.complete("a")
    scenario.work("next")


def test_a_completion_condition_can_wait_for_the_rest():
    scenario, _ = play(tools(active=BOTH, until="=true", cancelRemainingInstances=False), service_task("next"))
    scenario.complete("a")
    scenario.work("b", "next")


def test_each_completed_flow_replaces_the_job_of_the_worker():
    scenario, _ = play(tools(worker="plan"))
    scenario.complete("plan", elements=CHOSEN)
    scenario.complete("a")
    (outdated,) = scenario.take("plan")
    scenario.complete("b")
    with pytest.raises(CommandRejected):
        scenario.engine.complete_job(outdated.key)
    assert scenario.jobs() == ["plan"]


def test_a_worker_cannot_both_activate_and_complete():
    scenario, _ = play(tools(worker="plan"))
    with pytest.raises(CommandRejected):
        scenario.complete("plan", elements=CHOSEN, is_fulfilled=True)


@pytest.mark.parametrize("cancels", [False, True])
def test_a_worker_decides_whether_the_rest_is_cancelled(cancels):
    scenario, key = play(tools(worker="plan"))
    scenario.complete("plan", elements=CHOSEN)
    scenario.complete("a")
    scenario.complete("plan", is_fulfilled=True, cancels_remaining=cancels)
    assert (key in scenario.results) == cancels


@pytest.mark.parametrize(("result", "expected"), [("={content: answer}", {"content": "news"}), ("=answer", "news")])
def test_an_event_subprocess_returns_to_the_worker_with_its_result(result, expected):
    scenario, key = play(
        tools(on_signal(b.script_task("note", '="news"', "answer")), worker="plan", results="all", result=result)
    )
    scenario.complete("plan", elements=CHOSEN)
    scenario.signal("news")
    assert scenario.complete("plan")["all"] == [expected]
    assert scenario.variables(key) == {}


def test_an_interrupting_event_subprocess_completes_it_without_the_worker():
    scenario, key = play(tools(on_signal(interrupting=True), worker="plan"))
    scenario.signal("news")
    assert key in scenario.results


def test_the_output_collection_is_local_until_the_end():
    scenario, key = play(tools(active=BOTH, results="all", result="=answer"))
    scenario.complete("b", {"answer": 1})
    assert scenario.variables(key) == {}
    assert scenario.complete("a", {"answer": 2})["all"] == [1]
    assert scenario.results[key] == {"all": [1, 2]}


def test_the_result_of_a_flow_stays_in_that_flow():
    scenario, key = play(tools(active=BOTH, results="all", result="=[order, answer]"), variables={"order": 7})
    scenario.complete("a", {"answer": 1})
    scenario.complete("b")
    assert scenario.results[key] == {"order": 7, "all": [[7, 1], [7, None]]}


def test_difference_other_variables_leave_their_flow():
    scenario, key = play(tools(active=BOTH, results="all", result="=[done]", until="=done"))
    scenario.complete("a", {"done": True, "other": 1})
    assert scenario.results[key] == {"all": [[True]], "done": True, "other": 1}


def test_a_variable_describes_the_elements():
    scenario, _ = play(tools(worker="plan"))
    first, _ = scenario.complete("plan")["adHocSubProcessElements"]
    assert first.keys() == {"elementId", "elementName", "documentation", "properties", "parameters"}


def test_inputs_precede_the_activation_and_only_outputs_leave():
    scenario, key = play(tools(active="=chosen", inputs={"chosen": '=["a"]'}, outputs={"used": "=chosen"}))
    scenario.work("a")
    assert scenario.results[key] == {"used": ["a"]}
