"""A message with `all` reaches all of its receivers or none, whichever partition fails."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.records.requests import DirectMessage
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from tests.core.partitions import Partitions
from tests.node.camunda7.client import MESSAGE, RECEIVE, external, model, step

PAID = DirectMessage("order", b"{}")


def start_on_each(*steps):
    cluster = Partitions()
    cluster.do(1, "deploy", [("a.bpmn", model("order", *steps, external("ship")))], 7, None, "", DialectChoice.CAMUNDA7)
    cluster.settle()
    for partition in cluster.ids:
        cluster.start(partition, {"n": 1}, "order")
    cluster.settle()
    waits = [wait for engine in cluster.leaders.values() for wait in engine.state.waits.values()]
    return cluster, {wait.owner.process_instance.key: [wait.key] for wait in waits}


@pytest.mark.parametrize(("is_on_disk", "expected"), [(True, 3), (False, 0)])
def test_a_crash_leaves_no_message_half_delivered(is_on_disk, expected):
    cluster, receivers = start_on_each(RECEIVE)
    cluster.do(1, "send_to_all", PAID, receivers, (), commits=is_on_disk)
    cluster.carry(1, 2, commits=False)

    for partition in cluster.ids:
        cluster.crash(partition)
    cluster.settle()

    assert len(cluster.jobs("ship")) == expected


@pytest.mark.parametrize(("keys", "expected"), [(b"{}", 1), (b'{"n":1}', 1), (b'{"n":2}', 0)])
def test_a_receiver_that_has_moved_on_gets_it_if_it_matches_again(keys, expected):
    cluster, receivers = start_on_each(RECEIVE, step("intermediateCatchEvent", "again", content=MESSAGE))
    cluster.do(3, "deliver_message", max(receivers.values())[0], b"{}", 0)

    cluster.do(1, "send_to_all", DirectMessage("order", b"{}", keys), receivers, ())
    cluster.settle()

    assert len(cluster.jobs("ship")) == expected


def test_a_message_that_is_too_large_for_so_many_reaches_nobody():
    cluster, receivers = start_on_each(RECEIVE)
    with pytest.raises(CommandRejected):
        cluster.do(1, "send_to_all", DirectMessage("order", b'{"a":"%b"}' % (b"x" * 6_000_000)), receivers, ())
    assert not cluster.leaders[1].events
