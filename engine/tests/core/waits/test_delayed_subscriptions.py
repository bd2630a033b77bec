"""A subscription that an outage between cells has delayed gets the messages that it would have got in time."""

import pytest
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from tests.core.paging import Stores, page_out
from tests.core.partitions import Partitions, key_at
from tests.languages.bpmn.build import boundary, message, process, service_task, start

KEY = key_at(2, partitions=2)


def cut_off(*, interrupting=True):
    paid = boundary("paid", "wait", message("paid", "=order"), interrupting=interrupting)
    cluster = Partitions(process(start(), service_task("wait"), [paid, service_task("ship")]), partitions=2)
    limits = MemoryLimits(has_other_cells=True, lacks_subscriptions=True)
    for leader in cluster.leaders.values():
        leader.take_over(limits)
    return cluster, limits


@pytest.mark.parametrize("interrupting", [True, False])
@pytest.mark.parametrize("ttl", [0, 60])
def test_only_an_instance_that_waited_in_time_gets_an_expired_message(ttl, interrupting):
    cluster, limits = cut_off(interrupting=interrupting)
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
    home = cluster.leaders[2]
    assert home.next_due() is None
    limits.lacks_subscriptions = False
    assert home.next_due() == cluster.now
    cluster.wait(0)
    assert not home.state.messages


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
