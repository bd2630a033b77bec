"""Events reach a real Kafka."""

import json

import pytest
from cloudevents.core.bindings.kafka import KafkaMessage, from_kafka
from cloudevents.core.formats.json import JSONFormat
from flowplane_engine.view.destinations.kafka.producer import Producer
from flowplane_engine.view.outbound.errors import RemoteFailed
from tests.view.destinations.events.scenario import group_ids


def create(scenario, kafka, topic, **members):
    connection = {"bootstrap_servers": kafka.address, "tls": False}
    return scenario.create({"kafka": connection, "topic": f" {topic} "}, **members)


def read(kafka, topic):
    return [json.loads(record.value) for record in kafka.read(topic)]


def test_each_instance_is_in_one_partition_and_a_lost_acknowledgement_repeats_nothing(scenario, kafka, monkeypatch):
    topic, produce, answers = kafka.create_topic(3), Producer._produce, [False]

    async def lose_the_first_answer(*arguments):
        codes = await produce(*arguments)
        if answers and not answers.pop(0):
            raise RemoteFailed("The answer was lost.")
        return codes

    monkeypatch.setattr(Producer, "_produce", lose_the_first_answer)
    export = create(scenario, kafka, topic)
    scenario.export(export)
    for _ in range(9):
        scenario.finish()
    with pytest.raises(RemoteFailed, match="was lost"):
        scenario.export(export)
    assert (scenario.describe(export)["sent_count"], scenario.describe(export)["pending_count"]) == (0, 72)
    scenario.finish()
    state = scenario.export(export)

    records = kafka.read(topic)
    events = [from_kafka(KafkaMessage(dict(it.headers), it.key, it.value), JSONFormat()) for it in records]
    assert group_ids(it.get_attributes() for it in events) == scenario.list_logged()
    assert [it.key.decode() for it in records] == [it.get_subject() for it in events]
    assert (len({(it.key, it.partition) for it in records}), len({it.partition for it in records})) == (10, 3)
    assert (state["sent_count"], "secret" in export) == (80, False)


def test_an_event_that_is_too_large_is_shortened_and_keeps_its_place(scenario, kafka):
    topic = kafka.create_topic(1, {"max.message.bytes": "2000"})
    export = create(scenario, kafka, topic, includes_variables=True, includes_history=True)
    scenario.finish(note="x" * 3000)
    assert scenario.export(export)["rejected_count"] == 1
    events = read(kafka, topic)
    shortened = events.pop(1)["data"]
    assert (shortened["name"], shortened["is_shortened"], group_ids(events)) == ("note", True, scenario.list_logged())


def test_a_topic_that_takes_nothing_loses_nothing(scenario, kafka):
    export = create(scenario, kafka, kafka.create_topic(1, {"max.message.bytes": "100"}))
    scenario.export(export)
    scenario.finish()
    with pytest.raises(RemoteFailed, match="Raise its size limit"):
        scenario.export(export)
    assert scenario.describe(export)["pending_count"] == 8


def test_a_wrong_address_shows_before_the_first_event(scenario, kafka):
    export = scenario.create({"kafka": {"bootstrap_servers": kafka.address}, "topic": "orders"})
    with pytest.raises(RemoteFailed, match="expects TLS or SASL"):
        scenario.export(export)


def test_exports_and_sources_are_probed(scenario, kafka):
    plain, topic = {"bootstrap_servers": kafka.address, "tls": False}, kafka.create_topic()
    kafka.send(topic, b"{}")
    wrong = {"bootstrap_servers": kafka.sasl_address, "ca_certificate": kafka.certificate}
    for connection, name, outcomes in (
        (plain, topic, ["passed", "passed"]),
        (plain, f"{topic}-missing", ["inconclusive", "failed"]),
        (wrong | {"username": "ann", "password": "expired"}, topic, ["failed", "failed"]),
    ):
        export = scenario.save("exports", kind="events", destination={"kafka": connection, "topic": name})["probe"]
        source = scenario.save("sources", kind="events", kafka=connection, topics=name)["probe"]
        assert [export["outcome"], source["outcome"]] == outcomes, (export, source)
        assert "unexpectedly" not in export["detail"] + source["detail"]
    assert len(kafka.read(topic)) == 1
