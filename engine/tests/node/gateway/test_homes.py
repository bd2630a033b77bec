"""Idempotency keys, and messages that can only start instances, reach the partitions that were added."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from flowplane_engine.core.partitioning import list_added_homes, partition_of_key, partition_of_message
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn import build as b
from tests.node.cluster.client import Client
from tests.node.keyed_starts import name_keys, start_all
from tests.node.process import NodeProcess


@pytest.fixture(scope="module")
def grown(tmp_path_factory):
    """A client of a node that has grown from one partition to three. Its `earlier` keys are from before."""
    with NodeProcess(tmp_path_factory.mktemp("homes") / "data") as node:
        client = Client({0: node})
        node.deploy()
        client.earlier = start_all(client, name_keys("earlier"))
        node.stop()
        node.options = ("--partitions", "3", "--message-partitions", "1")
        node.start()
        node.wait_until(lambda: node.status()["open_partitions"] == 3)
        yield client


def deploy_start(client, name):
    client.deploy(b.process(b.start("start", b.message(name)), b.service_task("work", name), process_id=name))


def publish(client, name, **fields):
    """Return the message's partition."""
    request = pb.PublishMessageRequest(name=name, timeToLive=60_000, **fields)
    return partition_of_key(client.call("PublishMessage", request).key)


def test_every_partition_gets_an_equal_share_of_the_keys():
    keys = name_keys("key", 12_000)

    homes = Counter([partition_of_message(key, 3), *list_added_homes(key, 3, 12)][-1] for key in keys)

    assert [homes[partition] for partition in range(1, 13)] == pytest.approx([1000] * 12, rel=0.1)


def test_new_keys_reach_all_partitions_and_start_once_among_concurrent_repeats(grown):
    with ThreadPoolExecutor(3) as pool:
        first, *others = pool.map(start_all, [grown] * 3, [name_keys("new")] * 3)

    assert set(map(partition_of_key, first.values())) == {1, 2, 3}
    assert others == [first, first]


def test_keys_from_before_the_growth_return_their_instances(grown):
    assert start_all(grown, grown.earlier) == grown.earlier


def test_a_start_that_awaits_its_result_is_passed_on_too(grown):
    grown.deploy(b.process(b.start(), b.end(), process_id="empty"))
    key = next(key for key in name_keys("awaited") if list_added_homes(key, 1, 3) == [2, 3])
    request = pb.CreateProcessInstanceWithResultRequest(request={"bpmnProcessId": "empty"})

    result = grown.call("CreateProcessInstanceWithResult", request, metadata=[("idempotency-key", key)])

    assert partition_of_key(result.processInstanceKey) == 3


def test_start_messages_without_a_key_or_an_id_reach_all_partitions(grown):
    deploy_start(grown, "spread")

    for _ in range(3):
        publish(grown, "spread")

    assert sorted(partition_of_key(job.key) for job in grown.poll("spread")) == [1, 2, 3]


@pytest.mark.parametrize("field", ["correlationKey", "messageId"])
def test_a_start_message_with_a_key_or_an_id_keeps_its_home(grown, field):
    deploy_start(grown, field)

    assert {publish(grown, field, **{field: value}) for value in "abc"} == {1}


def test_a_start_message_keeps_its_home_if_a_process_can_wait_for_it(grown):
    deploy_start(grown, "awaited")
    grown.deploy(b.process(b.start(), b.receive_task("wait", b.message("awaited", "=key")), process_id="waiting"))

    assert {publish(grown, "awaited") for _ in range(3)} == {1}
