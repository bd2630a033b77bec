"""The rules of Camunda 8.8's page components/concepts/process-instance-migration.

That a source is mapped only once is a rule of the request, which tests/node/gateway/test_instances.py checks.
"""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from flowplane_engine.languages.bpmn.assignments import read_attribute
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from tests.core.migrating import Migrating, compensating, forked, guarded, line
from tests.languages.bpmn import build as b

MINUTE = b.timer("PT60S")
HOUR = b.timer("PT1H")


def part(part_id, task_id):
    return b.subprocess(part_id, b.start("inner"), b.service_task(task_id))


def listening(name, start_id="heard"):
    begin = b.start(start_id, b.message(name, '="k"'))
    return line("a", [b.event_subprocess(f"on_{start_id}", begin, b.service_task("caught"))])


def read_task(scenario, *names):
    (task,) = scenario.all_jobs()
    assert task.type == NATIVE_USER_TASK_TYPE
    return [read_attribute(json.loads(task.headers), name) for name in names]


# Elements -------------------------------------------------------------------------------------------------------------


def test_the_steps_ahead_are_those_of_the_target():
    scenario = Migrating(line("a"))
    scenario.migrate(line("a", "b"), "a")
    scenario.work("a", "b")


def test_an_active_element_can_get_another_id():
    scenario = Migrating(line("a"))
    scenario.migrate(line("c"), "a>c")
    assert scenario.active() == ["c"]


def test_a_job_keeps_its_key_and_type():
    scenario = Migrating(line("a"), step="other")
    before = [(job.key, job.type) for job in scenario.all_jobs()]
    scenario.migrate(line(b.service_task("a", "=step")), "a")
    assert [(job.key, job.type) for job in scenario.all_jobs()] == before


def test_variables_stay_and_input_mappings_are_not_applied_again():
    scenario = Migrating(line(b.service_task("a", inputs={"own": "=1"})), shared=1)
    scenario.migrate(line(b.service_task("a", inputs={"own": "=2"})), "a")
    assert scenario.complete("a") == {"own": 1, "shared": 1}


def test_a_service_task_and_a_user_task_cannot_replace_each_other():
    for is_native in (True, False):
        for_people = line(b.user_task("a", native=is_native))
        Migrating(line("a")).refuse(for_people, "a")
        Migrating(for_people).refuse(line("a"), "a")


def test_an_incident_stays_and_is_resolved_with_the_corrected_model():
    scenario = Migrating(line(b.service_task("a", "=missing")))
    scenario.migrate(line("a"), "a")
    scenario.resolve()
    scenario.work("a")


def test_a_subprocess_migrates_with_its_content():
    scenario = Migrating(line(part("one", "a")))
    scenario.migrate(line(part("two", "b")), "one>two a>b")
    assert scenario.active() == ["b", "two"]


def test_an_embedded_subprocess_cannot_become_an_event_subprocess():
    triggered = b.event_subprocess("one", b.start("inner", b.signal("go")), b.service_task("a"))
    Migrating(line(part("one", "a"))).refuse(line("b", [triggered]), "one a")


def test_an_element_cannot_enter_a_subprocess():
    Migrating(line("a")).refuse(line(part("one", "a")), "a")


def test_an_element_cannot_leave_its_subprocess():
    Migrating(line(part("one", "a"))).refuse(line(part("one", "b"), "a"), "one a")


def test_a_called_instance_stays_when_its_caller_migrates():
    scenario = Migrating(line("a", process_id="child"), line(b.call("call", "child")))
    scenario.migrate(line(b.call("next", "other"), "b"), "call>next")
    scenario.work("a", "b")


def test_a_called_instance_migrates_by_itself():
    scenario = Migrating(line("a", process_id="child"), line(b.call("call", "child"), "c"))
    scenario.key = scenario.all_jobs()[0].process_instance.key
    scenario.migrate(line("a", "b", process_id="child"), "a")
    scenario.work("a", "b", "c")


def test_a_multi_instance_activity_stays_parallel_or_sequential():
    one, other = (line(b.service_task("a", loop=b.loop("=[1, 2]", sequential=it))) for it in (True, False))
    Migrating(one).refuse(other, "a")
    Migrating(other).refuse(one, "a")


# User tasks -----------------------------------------------------------------------------------------------------------


def test_a_user_task_keeps_its_assignee():
    scenario = Migrating(line(b.user_task("u", True, {"assignee": "ada"})))
    scenario.migrate(line(b.user_task("u", True, {"assignee": "bob"})), "u")
    assert read_task(scenario, "assignee") == ["ada"]


def test_a_task_for_a_job_worker_becomes_a_camunda_user_task():
    scenario = Migrating(line(b.user_task("u")))
    scenario.migrate(line(b.user_task("u", True, listeners={"completing": "check"}), "b"), "u")
    (key,) = scenario.engine.state.user_tasks
    scenario.do(scenario.engine.complete_job, key)
    scenario.work("check", "b")


def test_a_converted_task_keeps_candidates_dates_form_and_headers():
    people = {"candidateGroups": "sales", "candidateUsers": "ada"}
    dates = {"dueDate": "2030-01-02T00:00:00.000Z", "followUpDate": "2030-01-01T00:00:00.000Z"}
    scenario = Migrating(line(b.user_task("u", False, people, dates, {"formKey": "outside"}, headers={"h": "1"})))
    scenario.migrate(line(b.user_task("u", True, {"candidateGroups": "other"})), "u")
    assert read_task(scenario, *people, *dates, "externalReference") == [["sales"], ["ada"], *dates.values(), "outside"]
    assert json.loads(scenario.all_jobs()[0].headers)["h"] == "1"


def test_a_converted_task_has_the_priority_of_the_target():
    for priority, expected in (("80", 80), (None, 50)):
        scenario = Migrating(line(b.user_task("u")))
        scenario.migrate(line(b.user_task("u", True, priority=priority)), "u")
        assert read_task(scenario, "priority") == [expected]


def test_a_converted_task_has_the_assignee_of_the_target():
    scenario = Migrating(line(b.user_task("u", False, {"assignee": "ada"})))
    scenario.migrate(line(b.user_task("u", True, {"assignee": "bob"})), "u")
    assert read_task(scenario, "assignee") == ["bob"]


def test_a_converted_task_exchanges_an_embedded_form_for_that_of_the_target():
    scenario = Migrating(line(b.user_task("u", form={"formKey": "camunda-forms:bpmn:old"})))
    scenario.migrate(line(b.user_task("u", True, form={"externalReference": "new"})), "u")
    assert read_task(scenario, "formKey", "externalReference") == [None, "new"]


def test_a_camunda_user_task_cannot_become_one_for_a_job_worker():
    Migrating(line(b.user_task("u", True))).refuse(line(b.user_task("u")), "u")


# Events ---------------------------------------------------------------------------------------------------------------


def test_a_mapped_timer_keeps_its_due_time():
    scenario = Migrating(guarded(MINUTE))
    scenario.wait(59)
    scenario.migrate(guarded(HOUR, "later"), "a event>later")
    scenario.wait(1)
    scenario.work("caught")


def test_a_changed_timer_that_is_not_mapped_starts_again():
    scenario = Migrating(guarded(HOUR))
    scenario.migrate(guarded(MINUTE), "a")
    scenario.wait(60)
    scenario.work("caught")


def test_a_mapped_start_event_keeps_the_message_of_its_event_subprocess():
    scenario = Migrating(listening("old"))
    scenario.migrate(listening("new", "told"), "a heard>told")
    scenario.publish("old", "k")
    scenario.work("caught")


def test_a_start_event_that_is_not_mapped_waits_for_the_new_message():
    scenario = Migrating(listening("old"))
    scenario.migrate(listening("new"), "a")
    assert list(scenario.engine.state.message_subscriptions) == [("new", "k")]


def test_a_signal_behind_a_gateway_keeps_its_name_only_if_it_is_mapped():
    def racing(name):
        return line(b.event_gateway("race"), b.catch("event", b.signal(name)), ["race", b.catch("late", HOUR)])

    for mappings, name in (("race event", "old"), ("race", "new")):
        scenario = Migrating(racing("old"))
        scenario.migrate(racing("new"), mappings)
        assert list(scenario.engine.state.signal_subscriptions) == [name]


def test_an_added_event_is_subscribed_to():
    scenario = Migrating(line("a"))
    scenario.migrate(listening("new"), "a")
    scenario.publish("new", "k")
    scenario.work("caught")


def test_a_removed_event_is_unsubscribed_from():
    scenario = Migrating(listening("old"))
    scenario.migrate(line("a"), "a")
    assert not scenario.engine.state.message_subscriptions


def test_a_mapped_event_can_stop_interrupting():
    scenario = Migrating(guarded(MINUTE))
    scenario.migrate(guarded(MINUTE, interrupting=False), "a event")
    scenario.wait(60)
    assert scenario.jobs() == ["a", "caught"]


def test_a_mapping_cannot_take_an_event_from_its_active_element():
    Migrating(guarded(MINUTE)).refuse(line("a", "b", [b.boundary("event", "b", MINUTE)]), "a event")


def test_two_events_cannot_be_mapped_to_one():
    both = line("a", [b.boundary("one", "a", MINUTE)], [b.boundary("two", "a", HOUR)])
    Migrating(both).refuse(guarded(MINUTE), "a one>event two>event")


def test_an_event_cannot_be_mapped_to_one_of_another_type():
    Migrating(guarded(MINUTE)).refuse(guarded(b.signal("go")), "a event")


def test_a_mapped_compensation_event_runs_the_handler_of_the_target():
    scenario = Migrating(compensating("a", "old"))
    scenario.work("a")
    scenario.migrate(compensating("z", "new"), "b a>z a_event>z_event")
    scenario.work("b", "new")


def test_a_removed_compensation_event_runs_no_handler():
    scenario = Migrating(compensating("a", "old"))
    scenario.work("a")
    scenario.migrate(compensating(), "b")
    scenario.work("b")
    assert scenario.key in scenario.results


def test_an_added_compensation_event_covers_an_active_task():
    scenario = Migrating(compensating())
    scenario.migrate(compensating("a", "new"), "a")
    scenario.work("a", "b", "new")


def test_an_added_compensation_event_does_not_cover_a_completed_task():
    scenario = Migrating(compensating())
    scenario.work("a")
    scenario.migrate(compensating("a", "new"), "b")
    scenario.work("b")
    assert scenario.key in scenario.results


# Gateways -------------------------------------------------------------------------------------------------------------


def test_an_exclusive_gateway_migrates_with_its_incident():
    def choosing(text):
        return line(b.exclusive("choice"), b.when(text), "a", ["choice", b.when("=false"), b.end()])

    scenario = Migrating(choosing("=false"))
    scenario.migrate(choosing("=true"), "choice")
    scenario.resolve()
    scenario.work("a")


def test_a_token_at_a_join_follows_the_mapping_of_its_flow():
    for gateway in (b.parallel, b.inclusive):
        scenario = Migrating(forked("a", "b", gateway=gateway))
        scenario.complete("a")
        scenario.migrate(forked("bd", "ac", gateway=gateway, join_id="meet"), "b join>meet a-to-join>c-to-meet")
        scenario.work("b", "d", "after")
        assert scenario.key in scenario.results


def test_a_join_can_get_more_incoming_flows():
    scenario = Migrating(forked("a", "b"))
    scenario.complete("a")
    scenario.migrate(forked("c", "a", "b"), "b join a-to-join")
    scenario.activate(scenario.key, "c")
    scenario.complete("b")
    scenario.work("c", "after")
    assert scenario.key in scenario.results


def test_a_join_cannot_get_fewer_incoming_flows():
    scenario = Migrating(forked("a", "b", "c"))
    scenario.complete("a")
    scenario.refuse(forked("a", "bc"), "b c join a-to-join")


# Requests -------------------------------------------------------------------------------------------------------------


def test_the_target_can_be_an_older_version():
    scenario = Migrating(line("a", "b"), line("a"))
    scenario.do(scenario.engine.migrate_instance, scenario.key, min(scenario.engine.state.processes), {"a": "a"})
    scenario.work("a", "b")


def test_the_target_can_be_another_process_whose_id_needs_no_mapping():
    scenario = Migrating(line("a"))
    scenario.migrate(line("a", process_id="other"), "a")
    assert scenario.all_jobs()[0].process.id == "other"


def test_all_active_elements_migrate_or_none():
    assert "'b'" in Migrating(forked("a", "b")).refuse(forked("a", "c"), "a").message


def test_an_instance_that_has_ended_cannot_migrate():
    assert Migrating(line(b.end())).refuse(line("a")).code is RejectionCode.NOT_FOUND


def test_the_target_must_be_deployed():
    scenario = Migrating(line("a"))
    target = scenario.deploy(line("a"))
    scenario.do(scenario.engine.delete_resource, target.key)
    with pytest.raises(CommandRejected):
        scenario.do(scenario.engine.migrate_instance, scenario.key, target.key, {"a": "a"})


def test_the_source_of_a_mapping_must_exist():
    assert Migrating(guarded(HOUR)).refuse(guarded(HOUR), "a typo>event").code is RejectionCode.INVALID_ARGUMENT


def test_the_target_of_a_mapping_must_exist():
    assert Migrating(guarded(HOUR)).refuse(guarded(HOUR), "a event>typo").code is RejectionCode.INVALID_ARGUMENT


# Differences, which docs/build/camunda.md states ----------------------------------------------------------------------


def test_difference_elements_and_flows_with_the_same_id_need_no_mapping():
    scenario = Migrating(forked("a", "b"))
    scenario.complete("a")
    scenario.migrate(forked("a", "b"), "b")
    scenario.work("b", "after")


def test_difference_an_unchanged_timer_that_is_not_mapped_keeps_its_due_time():
    scenario = Migrating(guarded(MINUTE))
    scenario.wait(59)
    scenario.migrate(guarded(MINUTE), "a")
    scenario.wait(1)
    scenario.work("caught")


def test_difference_an_event_with_the_same_message_needs_no_mapping():
    scenario = Migrating(listening("same"))
    scenario.migrate(listening("same", "told"), "a")
    scenario.publish("same", "k")
    scenario.work("caught")


def test_difference_elements_that_do_the_same_work_can_replace_each_other():
    scenario = Migrating(line("a"))
    scenario.migrate(line(b.service_task("a", kind="sendTask")), "a")
    scenario.work("a")


def test_difference_a_job_has_the_fixed_headers_of_the_target():
    scenario = Migrating(line(b.service_task("a", headers={"h": "old"})))
    scenario.migrate(line(b.service_task("a", headers={"h": "new"})), "a")
    assert json.loads(scenario.all_jobs()[0].headers) == {"h": "new"}
