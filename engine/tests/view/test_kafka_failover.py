"""A source and an export on a Kafka whose second broker is killed."""

import json

import pytest
from tests.cluster.client import wait_until
from tests.node.process import NodeProcess
from tests.rest.client import result_of
from tests.servers.kafka import running_kafka, second_broker
from tests.view.events_out.scenario import ONE_TASK, drop_repeats
from tests.view.sources.reading import OPTIONS, SourceClient, event

pytestmark = [pytest.mark.chaos, pytest.mark.timeout(900)]

STEPS = ["instance.started", "element.started", "element.completed", "element.started"]


def test_both_follow_a_partition_to_its_new_leader(tmp_path, tmp_path_factory):
    keys = []
    with (
        running_kafka(tmp_path_factory.mktemp("first")) as kafka,
        NodeProcess(tmp_path / "data", *OPTIONS) as node,
        SourceClient(node, kafka) as client,
    ):

        def send_and_check(first):
            kafka.send(inbound, *({"value": event(it), "partition": it % 2} for it in range(first, first + 100)))
            keys.extend(client.start() for _ in range(20))
            client.wait_for(source, taken_count=first + 100, repeated_count=0, lost_count=0, state="current")
            wait_until(lambda: read_steps() == dict.fromkeys(keys, STEPS), read_steps, seconds=100)

        def read_steps():
            events = drop_repeats([json.loads(it.value) for it in kafka.read(outbound)])
            return {key: [it["type"].split(".", 1)[1] for it in events if it["subject"] == key] for key in keys}

        client.deploy(ONE_TASK)
        with second_broker(tmp_path_factory.mktemp("second"), kafka):
            inbound, outbound = (kafka.create_topic(2, replicas=[[1, 2], [2, 1]]) for _ in range(2))
            source = client.add(inbound)
            destination = {"kafka": {"bootstrap_servers": kafka.address, "tls": False}, "topic": outbound}
            result_of(client.request("POST", "exports", json={"kind": "events", "destination": destination}))
            send_and_check(0)
            assert {it.partition for it in kafka.read(outbound)} == {0, 1}
        keys.extend(client.start() for _ in range(20))
        send_and_check(100)
