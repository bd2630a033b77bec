"""Migrations beyond the documented rules: matching without mappings, renewals, and the notices of previews."""

import pytest
from flowplane_engine.core.engine import RejectionCode
from tests.core.migrating import Migrating, compensating, forked, guarded, line, read_mappings, undoable
from tests.languages.bpmn import build as b


def notices(scenario, file, mappings=""):
    instance = scenario.engine.state.instances[scenario.key]
    found = scenario.engine.check_migration(instance, scenario.deploy(file), read_mappings(mappings))
    return [(it.kind, it.element_id, it.can_renew) for it in found]


def waiting_at_join(gateway=b.parallel):
    scenario = Migrating(forked("a", "b", gateway=gateway))
    scenario.complete("a")
    return scenario


def paying(name, key="=order"):
    return line(b.receive_task("pay", b.message(name, key)), "ship")


# Joins ----------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("gateway", [b.parallel, b.inclusive])
@pytest.mark.parametrize("branches", [("b", "a"), ("b", "ac"), ("bd", "ac"), ("b", "z")])
def test_a_waiting_token_stays_on_its_branch_without_a_mapping(gateway, branches):
    scenario = waiting_at_join(gateway)
    scenario.migrate(forked(*branches, gateway=gateway))
    scenario.work(*branches[0], "after")
    assert scenario.key in scenario.results


def test_several_tokens_on_one_flow_all_move():
    scenario = waiting_at_join()
    scenario.activate(scenario.key, "a")
    scenario.complete("a")
    scenario.activate(scenario.key, "b")
    scenario.migrate(forked("b", "a"))
    scenario.complete("b")
    scenario.complete("b")
    assert scenario.active() == ["after", "after"]


@pytest.mark.parametrize("mappings", ["", "a-to-join>fork-to-b"])
def test_a_token_whose_flow_has_no_clear_counterpart_is_refused(mappings):
    assert "'a-to-join'" in waiting_at_join().refuse(forked("x", "y", "b"), mappings).message


def test_a_branch_without_a_token_is_refused_or_else_becomes_an_incident():
    scenario = waiting_at_join()
    wider = forked("a", "b", "c")
    assert "'c-to-join'" in scenario.refuse(wider).message
    assert notices(scenario, wider, "join") == [("join", "join", False)]

    scenario.migrate(wider, "join")
    scenario.resolve()
    assert "'c-to-join'" in scenario.problems()[0]
    scenario.activate(scenario.key, "c")
    scenario.resolve()
    assert (scenario.problems(), scenario.jobs()) == ([], ["b", "c"])


def test_a_preview_names_a_join_ahead_that_will_lack_a_token():
    scenario = Migrating(forked("a", "b"))
    assert notices(scenario, forked("a", "b", "c")) == [("join", "join", False)]
    assert notices(scenario, forked("b", "ac")) == []


@pytest.mark.parametrize("source", [forked("a", "b"), line("a")], ids=["new branch", "new gateway"])
def test_a_join_ahead_that_will_lack_a_token_becomes_an_incident(source):
    scenario = Migrating(source)
    scenario.migrate(forked("c", *scenario.jobs()), "a")
    assert "'c-to-join'" in scenario.problems()[0]
    scenario.resolve()
    for job_type in scenario.jobs():
        scenario.complete(job_type)
    scenario.resolve()
    assert "'c-to-join'" in scenario.problems()[0]

    scenario.activate(scenario.key, "c")
    scenario.resolve()
    assert scenario.problems() == []
    scenario.work("c", "after")
    assert scenario.key in scenario.results


def test_the_incident_of_a_join_ahead_lasts_until_a_migration_removes_its_cause():
    scenario = Migrating(line("a"))
    scenario.migrate(forked("a", "b"))
    (incident,) = scenario.incidents()
    scenario.migrate(forked("a", "b"))
    assert scenario.incidents() == [incident]
    scenario.migrate(line("a"))
    assert scenario.incidents() == []


def test_a_waiting_token_is_not_guessed_onto_the_flow_of_another_token():
    in_sequence = forked("ab", "c", gateway=b.inclusive)
    scenario = waiting_at_join(b.inclusive)
    assert "'a-to-join'" in scenario.refuse(in_sequence).message
    scenario.migrate(in_sequence, "a-to-join>c-to-join")
    scenario.work("b", "after")
    assert scenario.key in scenario.results


def test_an_inclusive_join_continues_if_no_token_leads_to_it_any_more():
    scenario = waiting_at_join(b.inclusive)
    others = ["fork", b.service_task("c"), "join"], ["fork", b.service_task("b")]
    scenario.migrate(line(b.inclusive("fork"), "a", b.inclusive("join"), "after", *others))
    assert scenario.jobs() == ["after", "b"]


# Compensation ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("task_id", "mappings"), [("a", ""), ("z", "a>z"), ("z", "a_event>z_event")])
def test_a_completed_activity_leaves_the_old_version(task_id, mappings):
    scenario = Migrating(compensating("a", "old"))
    (old_version,) = scenario.engine.state.processes
    scenario.work("a")
    scenario.migrate(compensating(task_id, "new"), mappings)
    scenario.do(scenario.engine.delete_resource, old_version)
    scenario.work("b", "new")


def nested(part_id, suffix):
    tasks = b.service_task("x"), b.service_task("y")
    part = b.subprocess(part_id, b.start("in"), *tasks, *undoable("x", f"x{suffix}"), *undoable("y", f"y{suffix}"))
    return line(part, "b", b.throw("undo", b.compensation()))


def test_the_activities_of_a_completed_subprocess_keep_their_order():
    scenario = Migrating(nested("one", 1))
    scenario.work("x", "y")
    assert "map the subprocess" in scenario.refuse(nested("two", 2)).message
    scenario.migrate(nested("two", 2), "one>two")
    scenario.work("b", "y2", "x2")


def test_a_preview_names_a_compensation_that_is_lost():
    scenario = Migrating(compensating("a", "old"))
    scenario.work("a")
    assert notices(scenario, compensating("z", "new")) == [("compensation", "a", False)]


def test_without_mappings_a_renamed_activity_is_recognized_by_its_handler():
    scenario = Migrating(compensating("a", "refund"))
    scenario.work("a")
    scenario.migrate(compensating("z", "refund"))
    scenario.work("b", "refund")


# Renewals -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("mappings", ["", "pay"])
@pytest.mark.parametrize(("name", "key", "value"), [("received", "=order", "1"), ("paid", "=invoice", "2")])
def test_a_changed_message_is_named_and_can_be_renewed(mappings, name, key, value):
    scenario = Migrating(paying("paid"), order="1", invoice="2")
    assert notices(scenario, paying(name, key), mappings) == [("message", "pay", True)]
    scenario.migrate(paying(name, key), mappings, ["pay"])
    scenario.publish(name, value)
    scenario.work("ship")


def test_a_message_that_an_earlier_migration_has_kept_is_still_named():
    scenario = Migrating(paying("paid"), order="1")
    scenario.migrate(paying("received"))
    assert list(scenario.engine.state.message_subscriptions) == [("paid", "1")]
    assert notices(scenario, paying("received")) == [("message", "pay", True)]
    assert notices(scenario, paying("paid")) == []


def test_a_changed_timer_is_named_and_can_be_renewed():
    scenario = Migrating(guarded(b.timer("P7D")))
    sooner = guarded(b.timer("PT1S"))
    assert notices(scenario, sooner) == [("timer", "event", True)]
    assert notices(scenario, sooner, "a") == []
    assert scenario.refuse(sooner, "", ["typo"]).code is RejectionCode.INVALID_ARGUMENT
    scenario.migrate(sooner, "", ["event"])
    scenario.wait(1)
    scenario.work("caught")


@pytest.mark.parametrize(
    "make",
    [
        lambda job_type: b.service_task("a", job_type),
        lambda job_type: b.service_task("a", job_type, loop=b.loop("=[1]")),
        lambda job_type: b.ad_hoc("a", b.task("tool"), worker=job_type),
    ],
)
def test_a_changed_job_type_is_named_and_can_be_renewed(make):
    scenario = Migrating(line(make("old")))
    assert notices(scenario, line(make("new"))) == [("job_type", "a", True)]
    scenario.migrate(line(make("new")), "", ["a"])
    scenario.work("new")


def test_a_job_is_not_renewed_with_other_inputs_or_while_a_worker_has_it():
    scenario = Migrating(line("a"))
    with_inputs = line(b.service_task("a", "new", inputs={"x": "=1"}))
    assert notices(scenario, with_inputs) == [("job_type", "a", False)]
    assert "input mappings" in scenario.refuse(with_inputs, "", ["a"]).message
    scenario.take("a")
    assert "A worker has" in scenario.refuse(line(b.service_task("a", "new")), "", ["a"]).message


def test_a_preview_names_a_call_of_another_process():
    scenario = Migrating(line("a", process_id="child"), line(b.call("call", "child")))
    assert notices(scenario, line(b.call("call", "other"))) == [("called_process", "call", False)]


# Other state ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("listeners", ["added one two", "two"])
def test_no_listener_is_repeated_or_skipped_when_its_position_changes(listeners):
    scenario = Migrating(line(b.service_task("a", listeners={"start": "one two"})))
    scenario.migrate(line(b.service_task("a", listeners={"start": listeners})))
    scenario.work("one", "two", "a")


def test_the_items_of_a_multi_instance_activity_keep_their_kind():
    each = b.loop("=[1]")
    Migrating(line(b.service_task("a", loop=each))).refuse(line(b.call("a", "child", loop=each)))


def test_a_task_that_cannot_be_converted_is_refused():
    Migrating(line(b.user_task("u"))).refuse(line(b.user_task("u", True, priority="=1000")))
