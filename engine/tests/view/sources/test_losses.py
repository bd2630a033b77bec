"""A source reads what it can, and says what it could not."""

import pytest
from aiokafka.admin import NewTopic
from flowplane_engine.support.times import DAY, HOUR
from flowplane_engine.view.destinations.kafka.metadata import TopicsRequest
from flowplane_engine.view.sources.formats import explain_format
from flowplane_engine.view.sources.losses import Skipping
from flowplane_engine.view.sources.records import _read_key
from tests.node.process import suspend
from tests.view.client import find_view
from tests.view.sources.reading import administer, event

from tests.waiting import wait_until

PREFIX = b"\x00\x00\x00\x00\x07"
KINDS = pytest.mark.parametrize("members", [{}, {"message": {"name": "paid"}}], ids=["events", "messages"])


def wait_for_alert(client, source, words):
    def find():
        stalls = [it["stall"] for it in client.ask("alerts", state="open")["items"]]
        return next((it for it in stalls if it["subject"] == source and words in it["explanation"]), None)

    return wait_until(find)


@KINDS
@pytest.mark.parametrize("count", [4, 10, 15])
def test_a_topic_that_was_created_again_is_read_from_its_beginning(client, kafka, node, members, count):
    source = client.add(topic := kafka.create_topic(), **members)
    client.wait_for(source, state="current")
    kafka.send(topic, *(event(number, topic) for number in range(10)))
    client.wait_for(source, taken_count=10)
    # So it never sees the topic missing or short.
    suspend(view := find_view(node))
    try:
        administer(kafka, "delete_topics", [topic])
        administer(kafka, "create_topics", [NewTopic(topic, 1, 1)])
        kafka.send(topic, *(event(f"new-{number}", topic) for number in range(count)))
    finally:
        view.resume()
    client.wait_for(source, taken_count=10 + count, repeated_count=0, lost_count=0)
    assert wait_for_alert(client, source, "created again")["reason"] == "lagging_source"


@KINDS
def test_json_with_a_prefix_is_read_and_avro_opens_an_alert(client, kafka, members):
    topic = kafka.create_topic()
    values = [b'{"a": 1}' if members else event(number, topic) for number in range(20)]
    kafka.send(topic, *(PREFIX + it for it in values), *[{"key": b"gone", "value": None}] * 3, PREFIX + b"2")
    source = client.add(topic, start="earliest", **members)
    assert client.wait_for(source, taken_count=20, skipped_count=4)["warnings"] == []
    kafka.send(topic, *[PREFIX + b"\x06A-1"] * 2)
    assert wait_for_alert(client, source, "Avro or Protobuf")["count"] == 3


def test_a_format_is_named_if_the_record_tells_it():
    assert "is in Avro" in explain_format(b"Obj\x01", "")
    assert "is in Protobuf" in explain_format(b"\x08\x01", "application/x-protobuf")
    assert explain_format(b"plain text", "") == ""


def test_skipping_ends_sooner_once_records_are_used():
    skipping = Skipping(since=0, count=3, used_count=5)
    cases = (HOUR, 6), (2 * HOUR, 6), (2 * HOUR, 5), (2 * DAY, 5)
    assert [skipping.is_over(now, used, HOUR) for now, used in cases] == [False, True, False, True]


def test_a_broker_without_topic_ids_gets_an_earlier_request():
    assert TopicsRequest(["orders"], may_create=False).prepare({3: (0, 9)}).API_VERSION == 5


def test_a_key_loses_its_prefix_and_a_binary_one_is_no_key():
    keys = b"A-1", PREFIX + b'"A-1"', PREFIX + b"\x06A-1", (17).to_bytes(8)
    assert list(map(_read_key, keys)) == ["A-1", "A-1", None, None]
