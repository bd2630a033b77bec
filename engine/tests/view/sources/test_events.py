"""Sources that store the events of a real Kafka."""

import asyncio
from contextlib import closing

import pytest
from aiokafka import AIOKafkaProducer, TopicPartition
from aiokafka.admin import NewPartitions, RecordsToDelete
from aiokafka.record.util import calc_crc32c
from cloudevents.core.bindings.kafka import to_binary_event, to_structured_event
from cloudevents.core.v1.event import CloudEvent
from flowplane_engine.support.times import DAY
from flowplane_engine.view.destinations.kafka import producer
from flowplane_engine.view.destinations.kafka.batches import MAX_UNPACKED_BYTES
from flowplane_engine.view.destinations.kafka.client import Partition
from flowplane_engine.view.destinations.kafka.consumer import Record
from flowplane_engine.view.destinations.kafka.settings import KafkaConnection
from flowplane_engine.view.sources.records import to_events
from tests.node.rest.client import assert_refused, result_of
from tests.servers.kafka import PASSWORD, USERNAME
from tests.servers.relay import Relay
from tests.view.client import find_view
from tests.view.sources.reading import administer, event

from tests.waiting import wait_until

NOW = 1_800_000_000_000


def stored(client, source):
    return client.ask("events", source=source, order="asc", limit=1000)["items"]


def test_events_of_each_mode_and_codec_arrive_once_over_tls_with_sasl(client, kafka, node):
    topics = kafka.create_topic(), kafka.create_topic(2)
    for codec in ("gzip", "snappy", "lz4", "zstd"):
        for encode in (to_binary_event, to_structured_event):
            attributes = {"id": f"{codec} {encode.__name__}", "source": "modes", "type": "a", "subject": "zoë"}
            sent = encode(CloudEvent(attributes | {"datacontenttype": "application/json"}, {"text": "x" * 500}))
            record = {"value": sent.value, "headers": list(sent.headers.items())}
            kafka.send(topics[encode is to_binary_event], record, record, compression_type=codec)
    kafka.send(topics[0], b"not json", {"key": b"deleted"}, event("", "modes"))
    settings = {"bootstrap_servers": kafka.sasl_address, "ca_certificate": kafka.certificate}
    settings |= {"username": USERNAME, "password": PASSWORD, "sasl_mechanism": "scram-sha-512"}
    counts = {"taken_count": 8, "repeated_count": 8, "skipped_count": 3, "pending_count": 0}

    source = client.wait_for(client.add(", ".join(topics), kafka=settings), state="current", **counts)

    assert [(it["subject"], it["data"]) for it in stored(client, "modes")] == [("zoë", {"text": "x" * 500})] * 8
    assert [(it["topic"], it["partition"], it["offset"]) for it in source["skips"]] == [
        (topics[0], 0, offset) for offset in (10, 9, 8)
    ]
    reasons = "has no id", "has no value", "not valid JSON"
    assert all(reason in skip["reason"] for reason, skip in zip(reasons, source["skips"], strict=True))
    assert (node.folder / "sources.json").stat().st_mode & 0o777 == 0o600
    assert [word for word in (PASSWORD, USERNAME, "BEGIN") if word in str(source)] == []
    assert [word for word in (PASSWORD, *topics, "zoë") if word in node.errors] == []


def test_a_source_keeps_its_offsets_through_changes_and_refuses_a_foreign_topic(client, kafka):
    def change(**members):
        return client.request("PATCH", f"sources/{source}", json=members)

    topic, dropped = kafka.create_topic(), kafka.create_topic()
    source = client.add(topic, dropped, start="latest")
    client.wait_for(source, state="current")
    assert result_of(change(is_paused=True, topics=topic))["state"] == "paused"
    assert_refused(change(topics=[topic, dropped]), 400, "old records")
    kafka.send(topic, event(0, "changed"))
    settings = {"bootstrap_servers": kafka.sasl_address, "tls": True, "ca_certificate": kafka.certificate}
    settings |= {"username": USERNAME, "password": "expired", "sasl_mechanism": "scram-sha-512"}
    result_of(change(is_paused=False, kafka=settings))
    client.wait_for(source, state="failing", taken_count=0)
    etag = result_of(change(kafka={"password": PASSWORD}))["etag"]
    client.wait_for(source, state="current", taken_count=1, repeated_count=0, etag=etag)

    # A topic that is created again has another id, as has one of the same name in another Kafka.
    result_of(change(is_paused=True))
    administer(kafka, "delete_topics", [topic])
    kafka.send(topic, event(1, "changed"))
    plain = {"bootstrap_servers": kafka.address, "tls": False, "ca_certificate": "", "username": ""}
    result_of(change(is_paused=False, kafka=plain))
    wait_until(lambda: "is not the one" in client.wait_for(source, state="failing", taken_count=1)["error"])


def test_a_source_keeps_its_offsets_from_oauth_to_a_client_certificate(client, node, kafka, token_endpoint):
    kafka.send(topic := kafka.create_topic(), event(0, "rotated"))
    source = client.add(topic, kafka=token_endpoint.settings)
    client.wait_for(source, state="current", taken_count=1)
    settings = {"bootstrap_servers": kafka.mutual_address, "oauth_client_id": ""}
    settings |= {"client_certificate": kafka.client_certificate, "client_key": kafka.client_key}
    result_of(client.request("PATCH", f"sources/{source}", json={"kafka": settings}))
    kafka.send(topic, event(1, "rotated"))
    shown = client.wait_for(source, state="current", taken_count=2, repeated_count=0)["kafka"]
    assert (shown["sasl_mechanism"], "client_certificate_expires_at" in shown) == (None, True)
    assert "PRIVATE KEY" not in node.errors


def test_an_event_without_a_time_has_that_of_its_record(client, kafka):
    topic = kafka.create_topic(config={"retention.ms": "-1"})
    values = event(1, "times"), event(2, "times", time="2021-01-01T00:00:00Z")
    kafka.send(topic, *({"value": value, "timestamp_ms": 1_600_000_000_000} for value in values))
    client.wait_for(client.add(topic), taken_count=2)
    assert [it["time"][:10] for it in stored(client, "times")] == ["2020-09-13", "2021-01-01"]


@pytest.mark.parametrize(("timestamp", "time"), [(NOW + 3000, NOW + 3000), (NOW + 2 * DAY, NOW), (-1, NOW)])
def test_a_record_may_be_newer_than_the_last_report_of_the_node(timestamp, time):
    (found,) = to_events(Record(Partition("orders", 0), 0, timestamp, None, event(1), {}), NOW)
    assert found.time == time


def test_latest_leaves_out_the_past_but_nothing_of_a_new_partition_or_topic(client, kafka):
    topic = kafka.create_topic()
    kafka.send(topic, event("old", "latest"))
    source = client.add(topic, "later", start="latest")
    client.wait_for(source, state="failing", error="Kafka has no topic later. Create it, or check its name.")
    administer(kafka, "create_partitions", {topic: NewPartitions(2)})
    kafka.send(topic, *({"value": event(number, "latest"), "partition": number} for number in (0, 1)))
    kafka.send("later", event(2, "latest"))
    client.wait_for(source, state="current", taken_count=3, lag_ms=0)
    assert sorted(it["id"] for it in stored(client, "latest")) == ["0", "1", "2"]


def test_only_committed_records_are_read(client, kafka):
    async def send(topic):
        async with AIOKafkaProducer(bootstrap_servers=kafka.address, transactional_id=topic) as sender:
            for end in (sender.abort_transaction, sender.commit_transaction):
                await sender.begin_transaction()
                await sender.send_and_wait(topic, event(end.__name__, "transactions"))
                await end()

    asyncio.run(send(topic := kafka.create_topic()))
    client.wait_for(client.add(topic), taken_count=1, pending_count=0, state="current")
    assert [it["id"] for it in stored(client, "transactions")] == ["commit_transaction"]


def test_a_batch_that_cannot_be_unpacked_is_skipped(client, kafka, monkeypatch):
    def spoil(*arguments, build=producer._build_batch):
        batch = build(*arguments)
        checked = batch[21:].replace(b"name", b"\xffame")
        return batch[:17] + calc_crc32c(checked).to_bytes(4) + checked

    async def send(topic):
        settings = KafkaConnection(bootstrap_servers=kafka.address, tls=False)
        with closing(producer.Producer(settings, ["127.0.0.1/32"], topic)) as sender:
            await sender.send([producer.OutgoingRecord(b"", event(0, "spoilt"), [("name", b"")])] * 2)

    monkeypatch.setattr(producer, "_build_batch", spoil)
    asyncio.run(send(topic := kafka.create_topic()))
    kafka.send(topic, event(1, "spoilt"))
    source = client.wait_for(client.add(topic), taken_count=1, skipped_count=2)
    assert [(it["offset"], it["reason"]) for it in source["skips"]] == [(0, "The record's batch cannot be unpacked.")]


def test_a_batch_that_unpacks_to_too_much_is_skipped_whole(client, kafka):
    topic = kafka.create_topic()
    options = {"compression_type": "zstd", "max_batch_size": 2**25, "max_request_size": 2**25, "linger_ms": 2000}
    kafka.send(topic, event(0, "packed"), b"0" * MAX_UNPACKED_BYTES, **options)
    kafka.send(topic, event(1, "packed"), compression_type="zstd")
    source = client.wait_for(client.add(topic), taken_count=1, skipped_count=2)
    reason = "The record's batch cannot be unpacked within 16 MiB."
    assert [(it["offset"], it["reason"]) for it in source["skips"]] == [(0, reason)]


def test_a_killed_view_loses_and_repeats_nothing(client, kafka, node):
    topic = kafka.create_topic(3)
    source = client.add(topic)
    for first in (0, 3000):
        kafka.send(topic, *(event(number, "killed") for number in range(first, first + 3000)))
        wait_until(lambda: find_view(node)).kill()
    assert client.wait_for(source, taken_count=6000, pending_count=0)["repeated_count"] == 0
    assert [it["count"] for it in client.ask("event-types")["items"] if it["source"] == "killed"] == [6000]


def test_an_outage_is_a_stall_and_what_kafka_deletes_meanwhile_is_lost(client, kafka):
    topic = kafka.create_topic()
    kafka.send(topic, event(0, "outage"))
    with Relay(kafka.relay_address, kafka.relayed_address):
        source = client.add(topic, kafka={"bootstrap_servers": kafka.relayed_address, "tls": False})
        client.wait_for(source, taken_count=1)
    kafka.send(topic, *(event(number, "outage") for number in range(1, 6)))
    administer(kafka, "delete_records", {TopicPartition(topic, 0): RecordsToDelete(4)})

    def find_alerts():
        return [it["stall"] for it in client.ask("alerts", state="open")["items"] if it["stall"]["subject"] == source]

    (stall,) = wait_until(find_alerts)
    assert (stall["reason"], "accepts no connection" in stall["explanation"]) == ("lagging_source", True)
    with Relay(kafka.relay_address, kafka.relayed_address):
        client.wait_for(source, state="current", taken_count=3, lost_count=3)
        (stall,) = client.ask("stalls")["items"]
        assert stall["explanation"].startswith("Kafka deleted 3 records")
    assert [it["id"] for it in stored(client, "outage")] == ["0", "4", "5"]


@pytest.mark.parametrize(
    ("members", "sentence"),
    [
        ({"topics": " , "}, "1 to 20 topics"),
        ({"topics": ["orders/*"]}, "A topic's name"),
        ({"kafka": {"bootstrap_servers": "kafka.test:99999"}}, "HOST:PORT"),
        ({"kind": "events", "message": {"name": "paid"}}, "Only a source of the kind messages"),
        ({"message": {"correlation_key": "order.id"}}, "subject, key, header.NAME, or a path"),
        ({"message": {"time_to_live_seconds": 0}}, "time_to_live_seconds"),
    ],
)
def test_a_bad_source_is_refused(client, members, sentence):
    assert_refused(client.try_to_add("orders", **members), 400, sentence)


def test_a_cluster_has_ten_sources_and_no_file_without_any(client, kafka, node):
    topic = kafka.create_topic()
    first, *_ = [client.add(f"{topic} other-{number}") for number in range(10)]
    assert_refused(client.try_to_add(topic), 409, "at most 10 sources")
    result_of(client.request("DELETE", f"sources/{first}"))
    assert_refused(client.request("DELETE", f"sources/{first}"), 404, "no source")
    client.delete_all()
    assert not (node.folder / "sources.json").exists()
