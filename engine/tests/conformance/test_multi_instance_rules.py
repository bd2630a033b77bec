"""The rules of Camunda 8's documentation: modeler/bpmn/multi-instance."""

import pytest
from tests.conformance.variable_models import keys_of, modify, play
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task


def vote(items="=[5, 6]", *, sequential=False, until=None, result="=answer", **options):
    return service_task("vote", loop=b.loop(items, "item", "votes", result, sequential, until), **options)


def test_parallel_items_begin_together():
    scenario, _ = play(vote())
    assert scenario.jobs() == ["vote", "vote"]


def test_sequential_items_begin_one_after_another():
    scenario, _ = play(vote(sequential=True), service_task("next"))
    scenario.work("vote", "vote", "next")


def test_the_input_collection_is_evaluated_on_activation():
    scenario, _ = play(vote("=items", sequential=True), variables={"items": [1, 2]})
    scenario.complete("vote", {"items": []})
    assert scenario.complete("vote")["item"] == 2


def test_the_input_collection_must_be_a_list():
    scenario, _ = play(vote("=1"))
    assert len(scenario.incidents()) == 1


def test_an_item_has_its_element_and_a_counter_from_one():
    scenario, key = play(service_task("a", loop=b.loop("=[5]", "item")))
    assert scenario.complete("a") == {"item": 5, "loopCounter": 1}
    assert scenario.results[key] == {}


def test_an_empty_input_gives_an_empty_output():
    scenario, key = play(vote("=[]"))
    assert scenario.results[key] == {"votes": []}


def test_the_output_collection_is_a_local_variable_that_each_item_updates():
    scenario, key = play(vote(sequential=True), variables={"votes": "outer"})
    assert scenario.complete("vote", {"answer": "yes"})["votes"] == [None, None]
    assert scenario.variables(key) == {"votes": "outer"}
    assert scenario.complete("vote")["votes"] == ["yes", None]


def test_difference_an_item_cannot_replace_the_output_collection():
    scenario, key = play(vote())
    scenario.complete("vote", {"answer": 1, "votes": [8, 9]})
    assert scenario.variables(key) == {}
    assert scenario.complete("vote")["votes"] == [1, None]


def test_the_variable_of_the_output_element_is_local():
    scenario, key = play(vote("=[5]", result="=answer.text"))
    scenario.complete("vote", {"answer": {"text": "yes"}, "other": 1})
    assert scenario.results[key] == {"votes": ["yes"], "other": 1}


def test_results_have_the_order_of_the_input_and_null_for_a_missing_one():
    scenario, key = play(vote())
    first, second = scenario.take("vote", 2)
    scenario.do(scenario.engine.complete_job, second.key, b'{"answer": 2}')
    scenario.do(scenario.engine.complete_job, first.key)
    assert scenario.results[key] == {"votes": [None, 2]}


@pytest.mark.parametrize(("interrupting", "jobs"), [(True, []), (False, ["vote"])])
def test_the_path_of_a_boundary_event_gets_no_partial_output(interrupting, jobs):
    scenario, _ = play(vote(), [b.boundary("on", "vote", b.signal("news"), interrupting), service_task("next")])
    scenario.complete("vote", {"answer": 1})
    scenario.signal("news")
    assert scenario.complete("next") == {}
    assert scenario.jobs() == jobs


def test_mappings_apply_to_each_item():
    scenario, key = play(vote(inputs={"x": "=item + loopCounter"}, outputs={"answer": "=x"}))
    scenario.complete("vote")
    scenario.complete("vote")
    assert scenario.results[key] == {"votes": [6, 8]}


def test_a_completion_condition_terminates_the_other_items():
    scenario, key = play(vote(until="=answer"))
    scenario.complete("vote", {"answer": True})
    assert scenario.results[key] == {"votes": [True, None]}


def test_the_counts_of_a_completion_condition_hide_variables():
    until = "=[numberOfInstances, numberOfActiveInstances, numberOfCompletedInstances] = [3, 2, 1]"
    scenario, key = play(vote("=[1, 2, 3]", until=until), variables={"numberOfInstances": 9})
    assert "numberOfActiveInstances" not in scenario.complete("vote")
    assert key in scenario.results


def test_difference_the_number_of_instances_includes_items_that_have_not_begun():
    scenario, key = play(vote(sequential=True, until="=numberOfInstances = 2"))
    scenario.complete("vote")
    assert key in scenario.results


def test_a_terminated_item_does_not_count_as_completed():
    scenario, key = play(
        vote("=[1, 2, 3]", until="=numberOfTerminatedInstances = 1 and numberOfCompletedInstances = 1")
    )
    modify(scenario, key, terminations=keys_of(scenario, "vote")[-1:])
    scenario.restore_from_snapshot()
    scenario.complete("vote")
    assert key in scenario.results
