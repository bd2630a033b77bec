"""The documented rules of conditional events.

Pages: conditional-events in components/modeler/bpmn, and conditionals in components/concepts.
"""

import json

import pytest
from tests.conformance.elements import (
    NEXT,
    WORK,
    assert_refused,
    attach,
    begin,
    find_key,
    handle,
    list_blocked,
    scope,
    set_local,
    started_by,
)
from tests.core.scenario import Scenario
from tests.core.versions import deploy
from tests.languages.bpmn import build as b

HIGH = b.condition("=x > 10")


def evaluate(scenario, process_key=0, **variables):
    scenario.do(scenario.engine.evaluate_conditions, json.dumps(variables).encode(), process_key)


def count_reactions(event, *changes):
    """Return how often a non-interrupting boundary event has occurred after each change of variables."""
    scenario, key = begin(WORK, attach("work", event, interrupting=False))
    counts = []
    for change in changes:
        scenario.set(key, **change)
        counts.append(scenario.jobs().count("react"))
    return counts


def test_an_evaluation_starts_an_instance_for_each_start_event_that_holds():
    twice = b.process(b.start("a", HIGH), WORK, [b.start("b", b.condition("=x > 5")), NEXT])
    scenario = Scenario(twice, started_by(HIGH, "other", "two"), started_by(b.condition("=x < 0"), "never", "three"))
    evaluate(scenario, x=11)
    assert scenario.jobs() == ["next", "other", "work"]
    assert len({job.process_instance.key for job in scenario.all_jobs()}) == 3


def test_an_evaluation_can_be_limited_to_one_process():
    scenario = Scenario(started_by(HIGH, "never", "other"))
    (process,) = deploy(scenario, started_by(HIGH))
    evaluate(scenario, process.key, x=11)
    assert scenario.jobs() == ["work"]


def test_a_new_version_replaces_the_start_conditions():
    scenario = Scenario(started_by(HIGH, "old"), started_by(HIGH, "new"))
    evaluate(scenario, x=11)
    assert scenario.jobs() == ["new"]


def test_start_events_need_different_conditions():
    assert_refused(b.start("a", HIGH), WORK, [b.start("b", HIGH), NEXT], reason="same condition")


def test_a_filter_does_not_apply_to_the_start_of_a_process():
    scenario = Scenario(started_by(b.condition("=x > 10", events="update")))
    evaluate(scenario, x=11)
    assert scenario.jobs() == ["work"]


PLACES = pytest.mark.parametrize(
    "path",
    [[b.catch("wait", HIGH), b.service_task("react")], [WORK, attach("work", HIGH)], [WORK, handle(HIGH, "react")]],
    ids=["catch event", "boundary event", "event subprocess"],
)


@PLACES
def test_a_condition_is_checked_when_its_scope_begins(path):
    scenario, _ = begin(*path, variables={"x": 11})
    assert scenario.jobs() == ["react"]


@PLACES
def test_a_condition_is_checked_when_its_variable_changes(path):
    scenario, key = begin(scope(*path), variables={"x": 5})
    assert "react" not in scenario.jobs()
    scenario.set(key, x=11)
    assert scenario.jobs() == ["react"]


def test_an_event_that_does_not_interrupt_can_occur_many_times():
    assert count_reactions(HIGH, {"x": 11}, {"x": 1}, {"x": 12}) == [1, 1, 2]


def test_only_the_variables_of_a_condition_cause_a_check():
    assert count_reactions(b.condition("=x > 1 and y < 5"), {"x": 2}, {"y": 1}, {"z": 1}, {"x": 3}) == [0, 1, 1, 2]


def test_a_condition_on_a_property_depends_on_the_whole_variable():
    assert count_reactions(b.condition("=x.a = 1"), {"x": {"a": 1}}, {"x": {"a": 1, "b": 2}}) == [1, 2]


@pytest.mark.parametrize(("events", "counts"), [("create", [1, 1]), ("update", [0, 1]), ("create, update", [1, 2])])
def test_a_filter_selects_the_kinds_of_change(events, counts):
    assert count_reactions(b.condition("=x > 10", events=events), {"x": 11}, {"x": 12}) == counts


def test_a_filter_knows_only_creation_and_update():
    assert_refused(
        b.start(), b.catch("wait", b.condition("=x > 10", events="delete")), reason="variable event 'delete'"
    )


def test_one_command_causes_an_event_once():
    event = b.condition("=x > 10 or y > 5")
    assert count_reactions(event, {"x": 11, "y": 6}) == [1]
    scenario, _ = begin(scope(WORK, NEXT, inputs={"x": "=0"}), attach("scope", event, interrupting=False))
    scenario.complete("work", {"x": 11, "y": 6})
    assert scenario.jobs() == ["next", "react"]


def test_outer_scopes_are_checked_first():
    inner = attach("work", HIGH, "inner", outputs={"seen": "=true"})
    scenario, key = begin(scope(WORK, inner), attach("scope", HIGH, "outer"))
    scenario.set(key, x=11)
    assert (scenario.jobs(), scenario.variables(key)) == (["outer"], {"x": 11})


def test_a_change_reaches_only_the_scopes_that_see_it():
    scenario, _ = begin(
        b.parallel("fork"), scope(WORK, attach("work", HIGH)), ["fork", NEXT], attach("next", HIGH, "no")
    )
    set_local(scenario, find_key(scenario, "scope"), x=11)
    assert scenario.jobs() == ["next", "react"]


def test_an_input_mapping_can_cause_its_activitys_boundary_event():
    scenario, _ = begin(b.service_task("work", inputs={"x": "=11"}), attach("work", HIGH))
    assert scenario.jobs() == ["react"]


@pytest.mark.parametrize("options", [{}, {"outputs": {"x": "=x"}}, {"listeners": {"end": "next"}}])
def test_an_activitys_result_does_not_cause_its_boundary_event(options):
    scenario, _ = begin(b.service_task("work", **options), NEXT, attach("work", HIGH))
    scenario.complete("work", {"x": 11})
    assert scenario.jobs() == ["next"]


def repeat(interrupting):
    return begin(b.service_task("work", loop=b.loop("=[1, 2, 3]")), attach("work", HIGH, interrupting=interrupting))[0]


def test_one_iteration_can_interrupt_a_whole_multi_instance_activity():
    scenario = repeat(interrupting=True)
    scenario.complete("work", {"x": 11})
    assert scenario.jobs() == ["react"]


def test_each_iteration_can_cause_an_event_that_does_not_interrupt():
    scenario = repeat(interrupting=False)
    scenario.complete("work", {"x": 11})
    scenario.complete("work", {"x": 12})
    assert scenario.jobs() == ["react", "react", "work"]


def test_a_local_change_reaches_only_its_iteration():
    scenario, _ = begin(scope(WORK, attach("work", HIGH), loop=b.loop("=[1, 2]")))
    set_local(scenario, scenario.all_jobs()[0].owner.parent.key, x=11)
    assert scenario.jobs() == ["react", "work"]


def test_a_change_in_the_process_reaches_every_iteration():
    scenario, key = begin(scope(WORK, attach("work", HIGH), loop=b.loop("=[1, 2]")))
    scenario.set(key, x=11)
    assert scenario.jobs() == ["react", "react"]


def test_difference_a_multi_instance_activitys_boundary_event_does_not_see_an_iterations_variables():
    scenario = repeat(interrupting=False)
    set_local(scenario, scenario.all_jobs()[0].owner.key, x=11)
    assert "react" not in scenario.jobs()


def test_difference_a_multi_instance_activitys_boundary_event_occurs_once_for_all_iterations():
    scenario = repeat(interrupting=False)
    scenario.set(scenario.all_jobs()[0].process_instance.key, x=11)
    assert scenario.jobs().count("react") == 1


def test_a_condition_must_be_a_boolean():
    scenario, _ = begin(b.catch("wait", b.condition("=x")), variables={"x": "true"})
    assert list_blocked(scenario) == ["wait"]
