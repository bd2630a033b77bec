"""Business ids through paging, rollbacks, upgrades and several partitions. The conformance table has their rules."""

import pytest
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records.events import ProcessDeployed
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.reader import restore_process
from msgspec.structs import replace
from tests.core.business_ids import (
    BY_MESSAGE,
    CHILD,
    ORDER,
    OTHER,
    PAID,
    WAITING,
    assign,
    calling,
    make_unique,
    migrate,
    publish,
    refusal,
)
from tests.core.defects import Defect, describe
from tests.core.paging import Stores, page_out
from tests.core.partitions import Partitions, key_at
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b


@pytest.fixture
def paged(tmp_path):
    with Stores(tmp_path) as stores:

        def make(*files):
            scenario = Scenario(*files, checks_each_command=False)
            stores.attach(scenario.engine)
            return scenario

        yield make


def test_a_lock_outlasts_the_switch_and_a_snapshot():
    scenario = make_unique(Scenario(ORDER))
    scenario.start(business_id="A-1")
    unlocked = make_unique(scenario, is_on=False).start(business_id="A-1")
    make_unique(scenario).restore_from_snapshot()
    scenario.do(scenario.engine.cancel_instance, unlocked)

    assert refusal(scenario.start, business_id="A-1") is RejectionCode.ALREADY_EXISTS


def test_waiting_messages_start_one_after_the_other_when_the_switch_is_off_again():
    scenario = make_unique(Scenario(BY_MESSAGE))
    for _ in range(3):
        publish(scenario, "order", "A-1", ttl=60)

    make_unique(scenario, is_on=False).work("work", "work", "work")


def test_a_message_waits_for_both_of_its_keys_and_holds_up_no_other():
    scenario = make_unique(Scenario(BY_MESSAGE))
    for key, business_id in (("one", "A"), ("two", "B"), ("one", "B"), ("one", "C"), ("three", "A")):
        publish(scenario, "order", business_id, key, ttl=60)

    assert [scenario.complete("work")["id"] for _ in range(5)] == ["A", "B", "C", "A", "B"]


def test_a_camunda7_model_locks_the_key_that_it_adopts_from_a_message():
    starts = '<startEvent id="plain"/><startEvent id="sent"><messageEventDefinition messageRef="m"/></startEvent>'
    flows = "".join(f'<sequenceFlow id="{it}-work" sourceRef="{it}" targetRef="work"/>' for it in ("plain", "sent"))
    model = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
        xmlns:c="http://camunda.org/schema/1.0/bpmn"><message id="m" name="order"/>
        <process id="process" isExecutable="true">{starts}{flows}
        <serviceTask id="work" c:type="external" c:topic="work"/></process></definitions>"""
    scenario = make_unique(Scenario())
    scenario.do(scenario.engine.deploy, [("model.bpmn", model.encode())], choice=DialectChoice.CAMUNDA7)
    scenario.start(business_id="A-1")
    scenario.publish("order", "A-1", ttl=60)

    scenario.work("work")

    assert scenario.jobs() == ["work"]
    assert refusal(scenario.start, business_id="A-1") is RejectionCode.ALREADY_EXISTS


def test_messages_that_wait_for_their_id_count_towards_the_quota():
    scenario = make_unique(Scenario(BY_MESSAGE, checks_each_command=False))
    scenario.do(scenario.engine.set_limits, {"message_megabytes": 1})
    large = b'{"text": "%b"}' % (b"x" * 400_000)
    for _ in range(4):
        scenario.do(scenario.engine.publish_message, "order", "", large, 60_000, business_id="A-1")

    with pytest.raises(CommandRejected, match="quota"):
        scenario.do(scenario.engine.publish_message, "order", "", large, 60_000, business_id="A-1")


def test_a_lock_and_its_waiting_messages_are_found_on_disk(paged):
    scenario = make_unique(paged(BY_MESSAGE))
    for business_id in ("A-1", "B-2", *["B-2"] * 50):
        publish(scenario, "order", business_id, ttl=60)
    page_out(scenario.engine.state)
    publish(scenario, "order", "A-1", ttl=60)
    assert not scenario.all_jobs()
    page_out(scenario.engine.state)

    assert [scenario.complete("work")["id"] for _ in range(3)] == ["A-1", "B-2", "A-1"]


def test_a_message_finds_its_instance_on_disk_behind_many_others(paged):
    scenario = paged(WAITING)
    for number in range(300):
        scenario.start(business_id=f"A-{number}")
    page_out(scenario.engine.state)

    publish(scenario, "paid", "A-299", "shop")

    assert scenario.complete("work")["id"] == "A-299"


def test_an_instance_finds_its_message_on_disk_behind_many_others(paged):
    scenario = paged(WAITING)
    for number in range(300):
        publish(scenario, "paid", f"A-{number}", "shop", ttl=60)
    page_out(scenario.engine.state)

    for business_id in ("", "A-299", "A-0"):
        scenario.start(business_id=business_id)

    assert [scenario.complete("work")["id"] for _ in range(2)] == ["A-299", "A-0"]
    assert scenario.active() == ["wait"]


def test_a_backlog_has_only_the_messages_for_its_instance():
    repeated = [b.boundary("paid", "work", PAID, interrupting=False), b.service_task("note")]
    scenario = Scenario(b.process(b.start(), b.service_task("work"), repeated))
    for business_id in ("A-1", "B-2", "", "A-1"):
        publish(scenario, "paid", business_id, "shop", ttl=60)

    scenario.start(business_id="A-1")

    assert scenario.jobs() == ["note", "note", "note", "work"]


def test_a_rollback_takes_back_locks_and_late_ids():
    scenario = Scenario(ORDER, OTHER, CHILD, b.process(b.start(), b.call("call", "child"), process_id="caller"))
    engine = scenario.engine
    engine.contain_failures(lambda *_: None)
    caller = scenario.start(process_id="caller")
    locked = make_unique(scenario).start(business_id="A-1")
    before = describe(engine), dict(engine.state.locked_ids)
    savepoint = engine.take_savepoint()
    engine.create_instance("process", business_id="B-2")
    engine.migrate_instance(locked, engine.state.latest["other"].key, {"work": "work"})
    engine.cancel_instance(locked)
    engine.change_settings({"unique_business_ids": False})
    engine.assign_business_id(caller, "C-3")

    assert engine.roll_back(Defect(), savepoint, "test")

    engine.take_events()
    assert (describe(engine), engine.state.locked_ids) == before
    migrate(scenario, locked, "other")


def test_a_returned_message_passes_over_instances_with_another_id():
    key = key_at(1)
    cluster = Partitions(b.process(b.start(), b.catch("wait", b.message("paid", f'="{key}"')), b.service_task("work")))

    def start(partition, business_id):
        instance = cluster.leaders[partition].create_instance("process", business_id=business_id)
        cluster.settle()
        return instance.key

    first, _, _, last = start(2, "A-1"), start(2, "B-2"), start(1, ""), start(3, "A-1")
    cluster.do(1, "publish_message", "paid", key, b"{}", 60_000, "", "", "A-1")
    cluster.do(2, "cancel_instance", first)
    cluster.settle()

    assert cluster.jobs("work") == [(last, {})]


def test_only_the_partition_of_an_id_starts_an_instance_with_it():
    cluster = Partitions(ORDER)
    cluster.do(1, "change_settings", {"unique_business_ids": True})
    cluster.settle()

    cluster.leaders[2].create_instance("process", business_id=key_at(2))

    assert refusal(cluster.leaders[3].create_instance, "process", business_id=key_at(2)) is RejectionCode.NO_ROOM
    assert {leader.state.format for leader in cluster.leaders.values()} == {8}


def test_a_waiting_message_still_starts_after_a_salvage_has_discarded_the_switch():
    cluster = Partitions(BY_MESSAGE)
    kept = list(cluster.records[1])
    cluster.do(1, "change_settings", {"unique_business_ids": True})
    cluster.settle()
    for _ in range(2):
        cluster.leaders[2].publish_message("order", "", ttl_ms=60_000, business_id=key_at(2))
    cluster.settle()
    cluster.salvage(1, kept)
    cluster.settle()
    state = cluster.leaders[2].state
    assert state.controls.unique_business_ids is False

    cluster.do(2, "cancel_instance", state.find_id_holder("process", key_at(2)))

    assert len(cluster.jobs("work")) == 1


def call_from_camunda7(process_id, called, mapping=""):
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
        xmlns:c="http://camunda.org/schema/1.0/bpmn"><process id="{process_id}" isExecutable="true">
        <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="call"/>
        <callActivity id="call" calledElement="{called}"><extensionElements>{mapping}</extensionElements></callActivity>
        </process></definitions>""".encode()


@pytest.mark.parametrize(
    ("setting", "mapping", "expected"),
    [(None, "", "root"), ("own", "", "own"), ("", "", None), ("own", '<c:in businessKey="key"/>', "key")],
)
def test_a_camunda7_call_without_a_business_key_passes_on_its_callers_id(setting, mapping, expected):
    scenario = Scenario(CHILD, b.process(b.start(), b.call("call", "middle", business_id=setting)))
    middle = call_from_camunda7("middle", "child", mapping)
    scenario.do(scenario.engine.deploy, [("middle.bpmn", middle)], choice=DialectChoice.CAMUNDA7)
    scenario.start(business_id="root")
    assert scenario.complete("inner")["id"] == expected


def test_a_called_camunda7_instance_inherits_no_business_key():
    scenario = Scenario(CHILD, b.process(b.start(), b.call("call", "upper", business_id="own")))
    for name, called in ("upper", "lower"), ("lower", "child"):
        model = call_from_camunda7(name, called)
        scenario.do(scenario.engine.deploy, [(f"{name}.bpmn", model)], choice=DialectChoice.CAMUNDA7)
    scenario.start(business_id="root")
    keys = {it.element.id: it.business_id for it in scenario.engine.state.instances.values()}
    assert (keys["upper"], keys["lower"]) == ("own", "")


def test_all_of_it_waits_for_the_end_of_an_upgrade():
    scenario = Scenario(ORDER)
    engine = scenario.engine
    engine.take_over(MemoryLimits(), StaticHost(common_format=7))
    key = scenario.start()

    for command in (
        lambda: engine.change_settings({"unique_business_ids": True}, 7),
        lambda: assign(scenario, key, "A-1"),
        lambda: publish(scenario, "paid", "A-1", "shop"),
    ):
        with pytest.raises(CommandRejected, match=r"need release 1\.10\.0"):
            command()
    assert engine.state.format < 8


def test_a_version_of_an_earlier_release_still_ignores_the_id_of_its_call():
    deployed = [it for it in calling("=missing").log if isinstance(it, ProcessDeployed)]
    scenario = Scenario()
    scenario.log = [replace(it, passes_business_ids=False) for it in deployed]
    scenario.engine.apply_all(scenario.log)
    scenario.start(business_id="A-1")

    assert scenario.complete("inner")["id"] == "A-1"
    (again,) = scenario.do(scenario.engine.deploy, [("model.bpmn", deployed[1].xml)])
    assert "ignore their businessId" in again.warnings[0].message
    broken = deployed[1].xml.replace(b"=missing", b"=1 +")
    assert restore_process(broken, "process", deployed[1].element_ids, 1, 1).has_business_ids


def test_a_deployment_warns_only_where_an_expression_has_no_instance():
    key = "camunda.processInstance.key"
    early = [b.start("early", event=b.condition(f"={key} > 1")), b.end()]
    model = b.process(b.start(), b.service_task("work", inputs={"key": f"={key}"}), early)

    (deployed,) = Scenario().engine.deploy([("model.bpmn", model)])

    assert [(it.element_id, "outside of any instance" in it.message) for it in deployed.warnings] == [("early", True)]


def test_a_variable_named_camunda_hides_the_instance():
    scenario = Scenario(ORDER)
    scenario.start({"camunda": {"processInstance": {"key": 7}}}, business_id="A-1")

    seen = scenario.complete("work")

    assert (seen["key"], seen["id"]) == (7, None)
