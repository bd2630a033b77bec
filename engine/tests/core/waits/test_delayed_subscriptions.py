"""A subscription that an outage between cells has delayed gets the messages that it would have got in time."""

from contextlib import nullcontext

import pytest
from flowplane_engine.core.limits.cell_facts import CellFacts
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.rejections import CommandRejected
from tests.core.paging import Stores, page_out
from tests.core.partitions import key_at
from tests.core.waits.races import Outages
from tests.languages.bpmn.build import boundary, end, message, process, receive_task, service_task, signal, start

KEY = key_at(2, partitions=2)


def waiting_for(name):
    return process(start(), receive_task("wait", message(name, "=order")), end(), process_id="other")


def cut_off(*other_files, interrupting=True):
    paid = boundary("paid", "wait", message("paid", "=order"), interrupting=interrupting)
    cluster = Outages(process(start(), service_task("wait"), [paid, service_task("ship")]), *other_files, partitions=2)
    facts = CellFacts(has_other_cells=True, lacks_subscriptions=True)
    for leader in cluster.leaders.values():
        leader.take_over(MemoryLimits(), cells=facts)
    return cluster, facts


@pytest.mark.parametrize("interrupting", [True, False])
@pytest.mark.parametrize("ttl", [0, 60])
def test_only_an_instance_that_waited_in_time_gets_an_expired_message(ttl, interrupting):
    cluster, facts = cut_off(interrupting=interrupting)
    cluster.publish("paid", KEY, {"which": "too early"}, ttl=5)
    cluster.wait(10)
    in_time = cluster.start(1, {"order": KEY})
    cluster.wait(1)
    cluster.publish("paid", KEY, {"which": "in time"}, ttl=ttl)
    cluster.wait(600)
    cluster.start(1, {"order": KEY})
    cluster.start(2, {"order": KEY})

    cluster.settle()

    assert cluster.jobs("ship") == [(in_time, {"order": KEY, "which": "in time"})]
    facts.lacks_subscriptions = False
    cluster.run(15)
    assert not cluster.leaders[2].state.messages


def test_a_message_that_has_expired_on_disk_is_found_too(tmp_path):
    cluster, _ = cut_off()
    cluster.publish("paid", KEY, ttl=60)
    key = cluster.start(1, {"order": KEY})
    with Stores(tmp_path) as stores:
        page_out(stores.attach(cluster.leaders[2]).state)
        cluster.now += 600_000

        cluster.carry(1, 2)
        cluster.carry(2, 1)

    assert cluster.jobs("ship") == [(key, {"order": KEY})]


def test_a_message_that_one_process_has_received_is_kept_for_another_that_may_wait():
    cluster, _ = cut_off(waiting_for("paid"))
    delayed = cluster.start(1, {"order": KEY})
    cluster.start(2, {"order": KEY}, "other")
    cluster.wait(1)
    cluster.publish("paid", KEY, ttl=60)
    cluster.wait(600)

    cluster.settle()

    assert cluster.jobs("ship") == [(delayed, {"order": KEY})]


@pytest.mark.parametrize(("name", "is_kept"), [("paid", True), ('="pa" + "id"', True), ("cancelled", False)])
def test_a_received_message_takes_memory_only_if_another_process_can_wait_for_its_name(name, is_kept):
    cluster, _ = cut_off(waiting_for(name))
    cluster.start(2, {"order": KEY})

    cluster.publish("paid", KEY)
    cluster.wait(600)

    assert bool(cluster.leaders[2].state.messages) == is_kept


@pytest.mark.parametrize("interrupting", [True, False])
def test_a_message_outlasts_a_cut_that_nobody_has_noticed_yet(interrupting):
    cluster, facts = cut_off(interrupting=interrupting)
    facts.lacks_subscriptions = False
    in_time = cluster.start(1, {"order": KEY})
    cluster.wait(2)
    cluster.publish("paid", KEY)
    cluster.wait(6)
    cluster.start(1, {"order": KEY})

    cluster.settle()

    assert cluster.jobs("ship") == [(in_time, {"order": KEY})]


def test_without_an_outage_an_expired_message_goes_to_nobody_and_is_dropped_soon():
    cluster, facts = cut_off()
    facts.lacks_subscriptions = False
    cluster.publish("paid", KEY)
    # The clock of the instance's cell is slightly behind.
    cluster.now -= 200
    cluster.start(1, {"order": KEY})
    cluster.now += 200
    cluster.settle()
    cluster.wait(0)
    home = cluster.leaders[2]
    assert cluster.now < home.next_due() <= cluster.now + 15_000

    cluster.run(15)

    assert not home.state.messages
    assert cluster.jobs("ship") == []


@pytest.mark.parametrize(("interrupting", "full", "is_taken"), [(False, 1, False), (False, 3, True), (True, 1, True)])
def test_full_outboxes_refuse_only_messages_that_could_pile_up_in_them(interrupting, full, is_taken):
    cluster, facts = cut_off(interrupting=interrupting)
    cluster.start(1, {"order": KEY})
    cluster.settle()
    facts.full_outboxes = frozenset({full})

    with nullcontext() if is_taken else pytest.raises(CommandRejected, match="waits for a cell"):
        cluster.publish("paid", KEY)
    cluster.settle()

    assert len(cluster.jobs("ship")) == is_taken


def test_full_outboxes_refuse_a_signal_although_an_instance_waits_for_it():
    opened = boundary("opened", "wait", signal("opened"), interrupting=False)
    cluster, facts = cut_off(process(start(), service_task("wait"), [opened, end()], process_id="other"))
    cluster.start(2, process_id="other")
    facts.full_outboxes = frozenset({1})

    with pytest.raises(CommandRejected, match="waits for a cell"):
        cluster.do(2, "broadcast_signal", "opened", b"{}")
