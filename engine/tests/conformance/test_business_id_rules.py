"""The rules of Camunda 8's documentation on business ids.

They are in concepts/process-instance-creation, concepts/messages and modeler/bpmn/call-activities.
"""

import pytest
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from tests.core.business_ids import (
    BY_MESSAGE,
    CHILD,
    ORDER,
    OTHER,
    PAID,
    READ,
    WAITING,
    assign,
    calling,
    make_unique,
    migrate,
    publish,
    refusal,
)
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

# Expressions ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("business_id", ["A-1", ""])
def test_an_expression_reads_the_key_and_the_business_id(business_id):
    scenario = Scenario(ORDER)
    key = scenario.start(business_id=business_id)
    assert scenario.complete("work") == {"id": business_id or None, "key": key}


# Uniqueness -----------------------------------------------------------------------------------------------------------


def test_ids_need_not_be_unique_by_default():
    scenario = Scenario(ORDER)
    assert scenario.start(business_id="A-1") != scenario.start(business_id="A-1")


def test_a_second_start_is_rejected_while_the_first_instance_runs():
    scenario = make_unique(Scenario(ORDER))
    scenario.start(business_id="A-1")
    scenario.do(scenario.engine.deploy, [("model.bpmn", b.process(b.start(), b.service_task("new")))])
    assert refusal(scenario.start, business_id="A-1") is RejectionCode.ALREADY_EXISTS
    assert scenario.jobs() == ["work"]


def test_an_id_is_free_after_a_completion_or_a_cancellation():
    scenario = make_unique(Scenario(ORDER))
    scenario.start(business_id="A-1")
    scenario.complete("work")
    scenario.do(scenario.engine.cancel_instance, scenario.start(business_id="A-1"))
    scenario.start(business_id="A-1")
    assert scenario.jobs() == ["work"]


def test_uniqueness_holds_for_each_process_and_not_for_instances_without_an_id():
    scenario = make_unique(Scenario(ORDER, OTHER))
    for process_id, business_id in (("process", "A-1"), ("other", "A-1"), ("other", ""), ("other", "")):
        scenario.start(process_id=process_id, business_id=business_id)
    assert len(scenario.jobs()) == 4


def test_a_called_instance_does_not_count():
    scenario = make_unique(calling("A-1"))
    scenario.start()
    scenario.start(process_id="child", business_id="A-1")
    scenario.start()
    assert scenario.jobs() == ["inner"] * 3


def test_difference_an_instance_from_before_uniqueness_does_not_count():
    scenario = Scenario(ORDER)
    scenario.start(business_id="A-1")
    make_unique(scenario).start(business_id="A-1")
    assert scenario.jobs() == ["work", "work"]


def test_a_migration_takes_the_id_to_the_target_process():
    scenario = make_unique(Scenario(ORDER, OTHER))
    migrate(scenario, scenario.start(business_id="A-1"), "other")
    assert refusal(scenario.start, process_id="other", business_id="A-1") is RejectionCode.ALREADY_EXISTS
    scenario.start(business_id="A-1")


def test_difference_a_migration_to_a_process_in_which_the_id_is_taken_is_rejected():
    scenario = make_unique(Scenario(ORDER, OTHER))
    scenario.start(process_id="other", business_id="A-1")
    with pytest.raises(CommandRejected, match="same business id"):
        migrate(scenario, scenario.start(business_id="A-1"), "other")


# Messages -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("key", ["", "shop"])
def test_a_message_gives_its_id_to_the_instance_that_it_starts(key):
    scenario = Scenario(BY_MESSAGE)
    publish(scenario, "order", "A-1", key)
    assert scenario.complete("work")["id"] == "A-1"


@pytest.mark.parametrize("is_buffered", [False, True])
def test_a_message_with_an_id_reaches_only_an_instance_with_that_id(is_buffered):
    scenario = Scenario(WAITING)
    if is_buffered:
        publish(scenario, "paid", "B-2", "shop", ttl=60)
    for business_id in ("", "A-1", "B-2"):
        scenario.start(business_id=business_id)
    if not is_buffered:
        publish(scenario, "paid", "B-2", "shop")
    assert scenario.complete("work")["id"] == "B-2"
    assert scenario.active() == ["wait", "wait"]


def test_a_message_without_an_id_reaches_an_instance_with_any():
    scenario = Scenario(WAITING)
    scenario.start(business_id="A-1")
    scenario.publish("paid", "shop")
    assert scenario.jobs() == ["work"]


@pytest.mark.parametrize("key", ["", "other"])
def test_an_id_does_not_replace_the_correlation_key(key):
    scenario = Scenario(WAITING, b.process(b.start(), b.catch("wait", b.message("paid", '=""')), process_id="other"))
    scenario.start(business_id="A-1")
    scenario.start(process_id="other", business_id="A-1")
    publish(scenario, "paid", "A-1", key)
    assert scenario.active() == ["wait", "wait"]


def test_a_start_message_waits_until_its_id_is_free():
    scenario = make_unique(Scenario(BY_MESSAGE))
    for _ in range(3):
        publish(scenario, "order", "A-1", ttl=60)
    scenario.work("work", "work", "work")
    assert scenario.jobs() == []


@pytest.mark.parametrize("ttl", [0, 5])
def test_a_start_message_that_expires_while_its_id_is_taken_starts_nothing(ttl):
    scenario = make_unique(Scenario(BY_MESSAGE))
    publish(scenario, "order", "A-1")
    publish(scenario, "order", "A-1", ttl=ttl)
    scenario.wait(6)
    scenario.work("work")
    assert scenario.jobs() == []


# Calls ----------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("setting", "expected"),
    [
        (None, "A-1"),
        ("own", "own"),
        ('=camunda.processInstance.businessId + "/2"', "A-1/2"),
        ("", None),
        ("=null", None),
    ],
)
def test_a_call_passes_on_the_callers_id_or_sets_its_own(setting, expected):
    scenario = calling(setting)
    caller = scenario.start(business_id="A-1")
    seen = scenario.complete("inner")
    assert seen["id"] == expected
    assert seen["key"] > caller


@pytest.mark.parametrize(("setting", "expected"), [("own", "own"), ("", None)])
def test_a_called_instance_inherits_from_its_caller_and_not_from_the_top(setting, expected):
    middle = b.process(b.start(), b.call("call", "child"), process_id="middle")
    scenario = Scenario(CHILD, middle, b.process(b.start(), b.call("call", "middle", business_id=setting)))
    scenario.start(business_id="A-1")
    assert scenario.complete("inner")["id"] == expected


@pytest.mark.parametrize("setting", ["=1 +", "x" * 257])
def test_a_calls_invalid_id_is_rejected_at_deployment(setting):
    assert refusal(calling, setting) is RejectionCode.INVALID_ARGUMENT


@pytest.mark.parametrize("variables", [{}, {"wanted": 7}, {"wanted": "x" * 257}])
def test_a_calls_missing_or_unfit_id_raises_an_incident_that_can_be_resolved(variables):
    scenario = calling("=wanted")
    key = scenario.start(variables)
    assert (len(scenario.incidents()), scenario.jobs()) == (1, [])
    scenario.set(key, wanted="B-2")
    scenario.resolve()
    assert scenario.complete("inner")["id"] == "B-2"


# Late assignment ------------------------------------------------------------------------------------------------------


def test_a_running_instance_takes_one_id_and_a_repeat_changes_nothing():
    scenario = calling(None, b.service_task("first"))
    key = scenario.start()
    assign(scenario, key, "A-1")
    assign(scenario, key, "A-1")
    assert refusal(assign, scenario, key, "B-2") is RejectionCode.INVALID_STATE
    scenario.complete("first")
    assert scenario.complete("inner")["id"] == "A-1"


def test_an_assignment_needs_a_running_top_level_instance_and_no_uniqueness():
    scenario = calling()
    key = scenario.start()
    (job,) = scenario.all_jobs()
    assert refusal(assign, scenario, job.process_instance.key, "A-1") is RejectionCode.INVALID_STATE
    assert refusal(assign, scenario, key + 1000, "A-1") is RejectionCode.NOT_FOUND
    assert refusal(assign, make_unique(scenario), key, "A-1") is RejectionCode.INVALID_STATE


def test_a_late_id_reaches_neither_an_open_subscription_nor_a_running_called_instance():
    child = b.process(b.start(), b.service_task("first"), b.service_task("inner", inputs=READ), process_id="child")
    scenario = Scenario(child, b.process(b.start(), b.call("call", "child"), [b.boundary("paid", "call", PAID)]))
    assign(scenario, scenario.start(), "A-1")
    publish(scenario, "paid", "A-1", "shop")
    scenario.complete("first")
    assert scenario.complete("inner")["id"] is None


def test_a_jobs_completion_assigns_an_id_or_is_rejected_as_a_whole():
    scenario = Scenario(b.process(b.start(), b.service_task("first"), b.service_task("work", inputs=READ)))
    scenario.start()
    scenario.do(scenario.engine.complete_job, scenario.take("first")[0].key, business_id="A-1")
    (job,) = scenario.all_jobs()
    assert refusal(scenario.do, scenario.engine.complete_job, job.key, business_id="B-2") is RejectionCode.INVALID_STATE
    assert scenario.complete("work")["id"] == "A-1"


def test_difference_an_id_that_the_instance_has_is_accepted_while_ids_are_unique():
    scenario = make_unique(Scenario(ORDER))
    assign(scenario, scenario.start(business_id="A-1"), "A-1")
    scenario.do(scenario.engine.complete_job, scenario.take("work")[0].key, business_id="A-1")
    assert scenario.jobs() == []


@pytest.mark.parametrize(("root_id", "setting"), [("A-1", None), ("", "A-1")])
def test_difference_the_id_that_a_called_instance_has_is_accepted_and_changes_nothing(root_id, setting):
    scenario = Scenario(
        CHILD, b.process(b.start(), b.call("call", "child", business_id=setting), b.service_task("last"))
    )
    key = scenario.start(business_id=root_id)
    (job,) = scenario.take("inner")
    assign(scenario, job.process_instance.key, "A-1")
    scenario.do(scenario.engine.complete_job, job.key, business_id="A-1")
    assert (scenario.jobs(), scenario.engine.state.instances[key].business_id) == (["last"], root_id)


def test_difference_a_job_from_before_a_late_id_has_that_id_too():
    scenario = Scenario(ORDER)
    assign(scenario, scenario.start(), "A-1")
    assert scenario.take("work")[0].owner.find_business_id() == "A-1"
