"""An export does not slow down with the number of its topic's partitions and brokers."""

import json

import pytest
from flowplane_engine.view.outbound.errors import RemoteFailed
from tests.servers.distant_kafka import TOPIC, DistantKafka
from tests.view.destinations.events.scenario import group_ids


def list_stored(kafka):
    return group_ids(json.loads(value) for values in kafka.values.values() for value in values)


def start_export(scenario, kafka):
    export = scenario.create({"kafka": kafka.settings, "topic": TOPIC})
    scenario.export(export)
    for _ in range(20):
        scenario.finish()
    return export


def test_each_broker_gets_one_request_and_all_at_once(scenario, tmp_path):
    with DistantKafka(tmp_path, brokers=3, round_trip_seconds=0.1, partitions=60) as kafka:
        scenario.export(start_export(scenario, kafka))
    assert list_stored(kafka) == scenario.list_logged()
    assert len(kafka.values) > kafka.counts["Produce"] == 3
    assert kafka.most_at_once["Produce"] > 1


def test_after_some_partitions_have_failed_each_event_is_stored_once(scenario, tmp_path):
    with DistantKafka(tmp_path, brokers=2, round_trip_seconds=0, partitions=4) as kafka:
        export = start_export(scenario, kafka)
        kafka.unconfirmed = {0, 1, 2}
        with pytest.raises(RemoteFailed, match="error code 20"):
            scenario.export(export)
        scenario.finish()
        scenario.export(export)
    assert list_stored(kafka) == scenario.list_logged()


def test_the_connection_test_reaches_many_brokers(scenario, tmp_path):
    with DistantKafka(tmp_path, brokers=20, round_trip_seconds=0.09) as kafka:
        saved = scenario.save(
            "exports", seconds=7, kind="events", destination={"kafka": kafka.settings, "topic": TOPIC}
        )
    assert saved["probe"]["outcome"] == "passed"
