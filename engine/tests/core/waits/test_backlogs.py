"""A subscription that takes every message gets many buffered ones in portions."""

import json

import pytest
from flowplane_engine.core.commands.due_items import DueItemFailed
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MEGABYTE, MemoryLimits
from flowplane_engine.core.records.events import MessageCorrelated
from flowplane_engine.core.records.requests import DeliverMessage
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.state.formats import CONDITIONS_FORMAT, CONTROLS_FORMAT, OUTAGES_FORMAT
from flowplane_engine.core.tables.instances import Incident
from flowplane_engine.core.waits import backlogs, message_quota
from tests.core.paging import Stores, page_out
from tests.core.partitions import Partitions, key_at
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

PORTION = 4
# By the partition of the instance that `stop_with_backlog` stops. Three messages stop it, but a portion is sent whole.
DELIVERED = {1: PORTION, 2: 3}
MODEL = b.process(
    b.start(),
    b.service_task("check"),
    [
        b.event_subprocess(
            "each",
            b.start(
                "got", b.message("paid", "=order"), interrupting=False, outputs={"mine": "=number", "copy": "=text"}
            ),
            b.service_task("work"),
            inputs={"mine": "=null", "copy": "=null"},
        )
    ],
)


@pytest.fixture(autouse=True)
def small_portions(monkeypatch):
    monkeypatch.setattr(backlogs, "MESSAGES_AT_ONCE", PORTION)


def buffer(count, *, checks_each_command=True, **variables):
    scenario = Scenario(MODEL, checks_each_command=checks_each_command)
    for number in range(count):
        scenario.publish("paid", "a", {"number": number, **variables}, ttl=600)
    return scenario


def received(scenario):
    return [scenario.job_variables(it)["mine"] for it in scenario.all_jobs() if it.type == "work"]


@pytest.mark.parametrize("count", [PORTION + 1, 3 * PORTION])
def test_all_messages_arrive_once_and_in_order_also_after_a_failover(count):
    scenario = buffer(count)

    scenario.start({"order": "a"})
    assert len(received(scenario)) == PORTION
    scenario.restore_from_snapshot()
    scenario.wait(0)

    assert received(scenario) == list(range(count))
    assert not scenario.engine.state.backlogs


def test_one_buffered_message_does_not_raise_the_format():
    scenario = buffer(1)
    scenario.start({"order": "a"})
    assert (len(received(scenario)), scenario.engine.state.format) == (1, 1)


def test_beside_an_earlier_release_all_messages_come_at_once():
    scenario = buffer(3 * PORTION + 1)
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=CONDITIONS_FORMAT))

    scenario.start({"order": "a"})

    assert received(scenario) == list(range(3 * PORTION + 1))
    assert scenario.engine.state.format < CONTROLS_FORMAT


@pytest.mark.parametrize(("count", "size", "portion"), [(200, 0, PORTION), (7, 3 * MEGABYTE, 1)])
def test_only_few_messages_are_loaded_from_the_disk(tmp_path, count, size, portion):
    scenario = buffer(count, text="x" * size, checks_each_command=False)
    with Stores(tmp_path) as stores:
        page_out(stores.attach(scenario.engine).state)

        scenario.start({"order": "a"})

        assert sum(isinstance(it, MessageCorrelated) for it in scenario.log) == portion
        assert scenario.engine.state.pages.loaded_pages < count / 2
        while scenario.engine.state.backlogs:
            page_out(scenario.engine.state)
            scenario.do(scenario.engine.process_due)
        scenario.wait(1)
        scenario.restore_from_snapshot()
        assert sorted(received(scenario)) == list(range(count))


def test_the_subscriptions_of_one_command_share_a_portion(tmp_path):
    each = b.boundary("each", "check", b.message("paid", "=order"), interrupting=False)
    items = b.subprocess(
        "item",
        b.start("begin"),
        b.service_task("check"),
        [each, b.service_task("work")],
        loop=b.loop('=["a", "b", "c"]', "order"),
    )
    scenario = Scenario(b.process(b.start(), items), checks_each_command=False)
    for key in "abc" * 3:
        scenario.publish("paid", key, ttl=600)
    with Stores(tmp_path) as stores:
        page_out(stores.attach(scenario.engine).state)

        scenario.start()
        assert (scenario.jobs().count("work"), scenario.engine.state.pages.loaded_pages) == (PORTION, 6)
        scenario.do(scenario.engine.process_due)

        assert scenario.jobs().count("work") == 9


def test_a_new_message_waits_for_its_turn_whatever_its_time_to_live():
    scenario = buffer(PORTION + 1)
    scenario.start({"order": "a"})

    for name, ttl in (("patient", 60), ("brief", 59), ("not kept", 0)):
        scenario.publish("paid", "a", {"number": name}, ttl=ttl)
    scenario.wait(0)

    assert received(scenario)[PORTION:] == [PORTION, "patient", "brief", "not kept"]


def test_the_rest_is_kept_for_the_next_instance():
    scenario = buffer(PORTION + 2)
    scenario.do(scenario.engine.cancel_instance, scenario.start({"order": "a"}))
    scenario.wait(0)
    assert not scenario.engine.state.backlogs

    scenario.start({"order": "a"})

    assert received(scenario) == [PORTION, PORTION + 1]


def test_a_backlog_waits_while_its_instance_is_stopped_or_memory_is_full():
    scenario = buffer(3 * PORTION, text="x" * (MEGABYTE // 3), checks_each_command=False)
    scenario.engine.take_over(room := MemoryLimits())
    scenario.do(scenario.engine.set_limits, {"instance_megabytes": 1})
    scenario.start({"order": "a"})

    scenario.wait(0)
    assert scenario.engine.state.messages.unreceived_bytes > 2 * MEGABYTE
    scenario.do(scenario.engine.set_limits, {"instance_megabytes": 0})
    scenario.resolve()
    room.max_growth = 0
    scenario.do(scenario.engine.process_due)
    assert scenario.engine.state.messages.unreceived_bytes > 2 * MEGABYTE
    room.max_growth = None
    # The postponed steps come first, and the held messages with the next check.
    scenario.wait(1)
    scenario.wait(1)

    assert sorted(received(scenario)) == list(range(3 * PORTION))


def test_a_backlog_that_fails_becomes_an_incident_which_continues_it():
    scenario = buffer(PORTION + 1)
    scenario.start({"order": "a"})

    scenario.do(scenario.engine.set_aside, DueItemFailed(*scenario.engine.state.backlogs))
    scenario.wait(0)
    assert len(received(scenario)) == PORTION
    scenario.resolve()

    assert received(scenario) == list(range(PORTION + 1))


def test_another_partition_gets_a_portion_when_it_has_the_one_before():
    cluster, key = Partitions(MODEL, partitions=2), key_at(2, partitions=2)
    for number in range(2 * PORTION + 1):
        cluster.publish("paid", key, {"number": number}, ttl=600)
    cluster.start(1, {"order": key})

    cluster.carry(1, 2)
    cluster.wait(0)
    assert sum(isinstance(it, DeliverMessage) for it in cluster.leaders[2].state.outboxes[1].pending) == PORTION
    cluster.publish("paid", key, {"number": 2 * PORTION + 1}, ttl=600)
    cluster.crash(2)
    for _ in range(2):
        cluster.wait(0)
        cluster.settle()

    assert [variables["mine"] for _, variables in cluster.jobs("work")] == list(range(2 * PORTION + 2))
    assert not cluster.leaders[2].state.backlogs


def share_node(cluster, common_format):
    states = [it.state for it in cluster.leaders.values()]
    for leader in cluster.leaders.values():
        leader.take_over(MemoryLimits(), StaticHost(states, common_format=common_format))


def stop_with_backlog(partition, common_format=OUTAGES_FORMAT):
    """Return a cluster whose instance on this partition is stopped, and the key of its messages on partition 2."""
    cluster, key = Partitions(partitions=2), key_at(2, partitions=2)
    share_node(cluster, common_format)
    cluster.do(1, "deploy", [("model.bpmn", MODEL)])
    cluster.do(1, "set_limits", {"instance_megabytes": 1})
    cluster.settle()
    for number in range(2 * PORTION):
        cluster.publish("paid", key, {"number": number, "text": "x" * (MEGABYTE // 3)}, ttl=600)
    cluster.start(partition, {"order": key})
    cluster.settle()
    cluster.wait(0)
    assert cluster.leaders[partition].state.stopped
    assert cluster.leaders[2].state.backlogs
    return cluster, key


def wait_for_hours(cluster):
    """A message expires only after several rounds of questions between the partitions."""
    for _ in range(8):
        cluster.wait(3600)
        cluster.settle()


def list_incidents(cluster, partition):
    return [it for it in cluster.leaders[partition].state.waits.values() if isinstance(it, Incident)]


def let_continue(cluster, partition):
    """Resolve the stop, and return the numbers of the messages in the order of their arrival."""
    resolve_stop(cluster, partition)
    return list_numbers(cluster, partition)


def resolve_stop(cluster, partition):
    cluster.do(1, "set_limits", {"instance_megabytes": 0})
    cluster.settle()
    (stop,) = (it for it in list_incidents(cluster, partition) if it.stops_tree)
    cluster.do(partition, "resolve_incident", stop.key)
    for _ in range(4):
        cluster.wait(1)
        cluster.settle()


def list_numbers(cluster, partition):
    engine = cluster.leaders[partition]
    jobs = sorted(engine.state.ready_jobs["work"].values(), key=lambda job: job.owner.parent.key)
    return [json.loads(engine.job_variables(job))["mine"] for job in jobs]


@pytest.fixture
def no_room(monkeypatch):
    monkeypatch.setattr(message_quota, "MAX_SPARED_BYTES", 0)


@pytest.mark.parametrize("partition", [1, 2])
@pytest.mark.parametrize("ttl", [0, 59, 600])
def test_a_new_message_waits_behind_the_backlog_of_a_stopped_instance(partition, ttl):
    cluster, key = stop_with_backlog(partition)

    cluster.publish("paid", key, {"number": 2 * PORTION}, ttl=ttl)
    wait_for_hours(cluster)

    assert let_continue(cluster, partition) == list(range(2 * PORTION + 1))
    assert list_incidents(cluster, partition) == []


def test_an_erasure_reaches_the_message_that_a_stopped_instance_holds_on_another_partition():
    cluster, _ = stop_with_backlog(1)
    wait_for_hours(cluster)
    (hold,) = cluster.leaders[1].state.holds.values()

    cluster.do(2, "erase_kept_messages", [hold.arrivals[0].content.message_key])
    cluster.settle()

    assert let_continue(cluster, 1) == [0, 1, 2, 4, 5, 6, 7]


def test_a_new_leader_spares_an_expired_backlog_too():
    cluster, _ = stop_with_backlog(2)
    wait_for_hours(cluster)

    cluster.crash(2)
    wait_for_hours(cluster)

    assert let_continue(cluster, 2) == list(range(2 * PORTION))


def test_a_backlog_of_an_earlier_release_delivers_expired_messages():
    scenario = buffer(PORTION + 1, checks_each_command=False)
    scenario.start({"order": "a"})
    (subscription,) = scenario.engine.state.message_subscriptions["paid", "a"].values()
    subscription.opened_at = 0
    scenario.engine.state.backlogs[subscription.key].since = 0

    scenario.publish("paid", "a", {"number": PORTION + 1}, ttl=0)
    scenario.wait(0)

    assert received(scenario) == list(range(PORTION + 2))


@pytest.mark.parametrize("partition", [1, 2])
def test_an_expired_backlog_causes_no_work_while_it_stands_still(partition):
    cluster, _ = stop_with_backlog(partition)

    wait_for_hours(cluster)

    assert len(cluster.leaders[2].state.messages) == 2 * PORTION - DELIVERED[partition]
    assert cluster.leaders[2].next_due() is None


@pytest.mark.parametrize("partition", [1, 2])
def test_an_expired_backlog_is_dropped_after_its_delivery(partition):
    cluster, _ = stop_with_backlog(partition)
    wait_for_hours(cluster)

    let_continue(cluster, partition)
    wait_for_hours(cluster)

    assert len(cluster.leaders[2].state.messages) == 0


@pytest.mark.parametrize("partition", [1, 2])
def test_an_expired_backlog_is_dropped_with_its_instance(partition):
    cluster, _ = stop_with_backlog(partition)
    wait_for_hours(cluster)

    cluster.do(partition, "cancel_instance", *cluster.leaders[partition].state.stopped)
    wait_for_hours(cluster)

    assert len(cluster.leaders[2].state.messages) == 0


@pytest.mark.parametrize("partition", [1, 2])
def test_the_spared_messages_outlast_the_incident_for_the_others(partition, monkeypatch):
    # Each of the two partitions gets room for two messages.
    monkeypatch.setattr(message_quota, "MAX_SPARED_BYTES", 3 * MEGABYTE // 2)
    cluster, _ = stop_with_backlog(partition)
    wait_for_hours(cluster)
    (expiry,) = (it for it in list_incidents(cluster, partition) if not it.stops_tree)

    cluster.do(partition, "resolve_incident", expiry.key)
    wait_for_hours(cluster)

    assert let_continue(cluster, partition) == list(range(DELIVERED[partition] + 2))


@pytest.mark.parametrize("partition", [1, 2])
def test_the_spared_messages_outlast_a_suspension_without_room(partition):
    cluster, key = stop_with_backlog(partition)
    cluster.publish("paid", key, {"number": 2 * PORTION}, ttl=60)
    wait_for_hours(cluster)
    (root_key,) = cluster.leaders[partition].state.stopped
    cluster.do(partition, "suspend_instance", root_key)
    resolve_stop(cluster, partition)
    wait_for_hours(cluster)

    cluster.do(partition, "resume_instance", root_key)
    wait_for_hours(cluster)

    assert list_numbers(cluster, partition) == list(range(2 * PORTION + 1))


@pytest.mark.parametrize("partition", [1, 2])
def test_a_message_waits_behind_a_backlog_after_the_clock_was_set_back(partition):
    cluster, key = stop_with_backlog(partition)
    cluster.now -= 3_600_000

    cluster.publish("paid", key, {"number": 2 * PORTION}, ttl=60)

    assert let_continue(cluster, partition) == list(range(2 * PORTION + 1))


@pytest.mark.usefixtures("no_room")
def test_an_expiry_during_an_upgrade_is_reported_after_it():
    cluster, _ = stop_with_backlog(1, common_format=OUTAGES_FORMAT - 1)
    wait_for_hours(cluster)
    assert cluster.leaders[2].state.format < OUTAGES_FORMAT
    assert len(cluster.leaders[2].state.messages) == 1

    share_node(cluster, OUTAGES_FORMAT)
    wait_for_hours(cluster)

    (expiry,) = (it for it in list_incidents(cluster, 1) if not it.stops_tree)
    assert "has missed messages named 'paid'" in expiry.message


@pytest.mark.usefixtures("no_room")
@pytest.mark.parametrize("partition", [1, 2])
def test_a_stopped_instance_gets_one_incident_when_its_backlog_expires(partition):
    cluster, _ = stop_with_backlog(partition)

    wait_for_hours(cluster)

    (expiry,) = (it for it in list_incidents(cluster, partition) if not it.stops_tree)
    assert "has missed messages named 'paid': they expired while it was stopped" in expiry.message
    assert len(cluster.leaders[2].state.messages) == 0


@pytest.mark.usefixtures("no_room")
@pytest.mark.parametrize("partition", [1, 2])
def test_an_instance_takes_messages_again_after_the_incident_of_an_expiry(partition):
    cluster, key = stop_with_backlog(partition)
    wait_for_hours(cluster)
    (expiry,) = (it for it in list_incidents(cluster, partition) if not it.stops_tree)

    cluster.do(partition, "resolve_incident", expiry.key)
    cluster.settle()
    cluster.publish("paid", key, {"number": "new"}, ttl=60)

    assert let_continue(cluster, partition) == [*range(DELIVERED[partition]), "new"]
    assert list_incidents(cluster, partition) == []


def test_the_quota_bounds_what_waits_behind_the_backlog_of_a_stopped_instance():
    cluster, key = stop_with_backlog(2)
    cluster.do(1, "set_limits", {"message_megabytes": 1})
    cluster.settle()

    with pytest.raises(CommandRejected, match="is held up, and the quota of 1 MB"):
        cluster.publish("paid", key, ttl=60)
