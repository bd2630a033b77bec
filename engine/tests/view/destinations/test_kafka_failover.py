"""A source and an export while a broker or a node is killed."""

import json
import time

import pytest
from tests.node.cluster.nodes import Cluster
from tests.node.process import NodeProcess
from tests.node.rest.client import result_of
from tests.servers.kafka import running_kafka, second_broker
from tests.view.destinations.events.scenario import ONE_TASK, drop_repeats
from tests.view.sources.reading import OPTIONS, SourceClient, event

from tests.waiting import wait_until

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


@pytest.mark.parametrize("replicas", [3, 5])
def test_a_source_reads_on_while_a_minority_of_the_nodes_is_killed(tmp_path, kafka, replicas, record_property):
    def send():
        kafka.send(topic, *({"value": event(len(sent) + it), "partition": it % 2} for it in range(10)))
        sent.extend(map(str, range(len(sent), len(sent) + 10)))

    def has_all():
        return sorted(it["id"] for it in client.ask("events", limit=100)["items"]) == sorted(sent)

    topic, sent = kafka.create_topic(2), []
    with Cluster(tmp_path, *OPTIONS, partitions=1, replicas=replicas) as cluster:
        with SourceClient(cluster.nodes[0], kafka) as client:
            source = client.add(topic)
            send()
            wait_until(has_all)
        for _ in range(replicas // 2):
            cluster.wait_for_views()
            active = cluster.nodes[min(cluster.running)].status()["view_node"]
            send()
            cluster.kill_machine(active)
            killed_at = time.monotonic()
            send()
            with SourceClient(cluster.nodes[max(cluster.running)], kafka) as client:
                wait_until(has_all, cluster.errors)
                record_property("failover_seconds", time.monotonic() - killed_at)
                client.wait_for(source, lost_count=0, state="current")
