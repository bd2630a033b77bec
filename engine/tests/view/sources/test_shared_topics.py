"""Sources on a real Kafka select records, read them again, and keep their keys and traces on the way out."""

import json
import time

import pytest
from flowplane_engine.support.times import to_datetime
from tests.core.partitions import key_at
from tests.languages.bpmn.build import end, message, process, service_task, start
from tests.node.backup.cells.restores import restart_all
from tests.node.backup.conftest import prefix, store
from tests.node.backup.store import back_up, restart
from tests.node.cells.cells import Cells
from tests.node.process import NodeProcess
from tests.node.rest.client import assert_refused
from tests.view.settings import change
from tests.view.sources.reading import OPTIONS, SourceClient, event

from tests.waiting import wait_until

__all__ = ["prefix", "store"]

TRACEPARENT = f"00-{'a' * 32}-{'b' * 16}-01"
ORDERS = process(start("start", message("placed")), service_task("pack"), end(), process_id="orders")
START_THEN_WAIT = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="shop">
<message id="m1" name="open7"/><message id="m2" name="paid7"/><process id="seven" isExecutable="true">
  <startEvent id="start"><messageEventDefinition messageRef="m1"/></startEvent>
  <sequenceFlow id="flow" sourceRef="start" targetRef="wait"/><receiveTask id="wait" messageRef="m2"/>
</process></definitions>"""


def order(number, kind="placed", **options):
    return {"value": json.dumps({"type": kind, "n": number}).encode(), "partition": number % 2, **options}


def take_numbers(node):
    return sorted(json.loads(job.variables)["n"] for job in node.take_jobs("pack"))


def test_a_source_goes_back_for_what_a_wrong_condition_has_left_out(client, kafka, node):
    client.deploy(ORDERS)
    topic, then = kafka.create_topic(3), int(time.time() * 1000) - 60_000
    kafka.send(topic, *(order(n, timestamp_ms=then + n) for n in range(100, 105)), order(105, "failed"))
    rule = {"name": "placed", "correlation_key": "data.n", "condition": 'data.type = "palced"'}
    source = client.add(topic, message=rule, start="earliest")
    client.wait_for(source, filtered_count=6, skipped_count=0, taken_count=0)
    change(client, "PATCH", f"sources/{source}", message={"condition": 'data.type = "placed"'})
    change(client, "POST", "erasures", business_key="103")
    path, body = f"sources/{source}/rewind", {"to_time": to_datetime(then + 102).isoformat()}
    assert_refused(client.request("POST", path, json=body), 400, "dry run first")
    preview = change(client, "POST", path, **body, dry_run=True)
    assert [preview[f"{it}_count"] for it in ("record", "filtered", "erased")] == [4, 1, 1]
    assert preview["names"] == [{"name": "placed", "count": 3}]
    assert "Erased data comes back" in preview["warnings"][0]
    body["preview_id"] = preview["preview_id"]

    change(client, "POST", path, **body)

    client.wait_for(source, taken_count=3, pending_count=0)
    assert take_numbers(node) == [102, 103, 104]
    assert_refused(client.request("POST", path, json=body), 409, "gone back since")
    assert "rewound_to" in str(client.ask("changes")["items"][0]["differences"])


@pytest.mark.timeout(600)
def test_after_a_restore_each_record_takes_effect_once(tmp_path, kafka, prefix):
    with NodeProcess(tmp_path / "data", *OPTIONS, *prefix.options) as node, SourceClient(node, kafka) as client:
        client.deploy(ORDERS)
        topic, later_topic = kafka.create_topic(2), kafka.create_topic(2)
        source = client.add(topic, message={"name": "placed"}, start="earliest")
        kafka.send(topic, order(0), order(1))
        kafka.send(later_topic, order(10))
        client.wait_for(source, taken_count=2)
        # An acknowledged change takes the offsets along.
        change(client, "PATCH", f"sources/{source}", is_paused=False)
        assert back_up(node, 1) == "done"
        later = client.add(later_topic, message={"name": "placed"})
        client.wait_for(later, state="current")
        kafka.send(topic, order(2), order(3), order(4))
        kafka.send(later_topic, order(12))
        client.wait_for(source, taken_count=5)
        client.wait_for(later, taken_count=1)
        restart(node, *OPTIONS, *prefix.restoring(1))
        kafka.send(topic, order(5), order(6))
        client.wait_for(source, taken_count=7, has_missed_records=True)
        assert "A restore has taken back" in str(client.ask("stalls"))
        restart(node, *OPTIONS, *prefix.restoring(1))

        for source_id, count in ((source, 3), (later, 1)):
            path = f"sources/{source_id}/rewind"
            preview = change(client, "POST", path, to_backup=True, dry_run=True)
            assert (preview["record_count"], preview["warnings"]) == (count, [])
            change(client, "POST", path, to_backup=True, preview_id=preview["preview_id"])

        kafka.send(topic, order(7), order(8))
        client.wait_for(source, taken_count=12, repeated_count=0, has_missed_records=False)
        client.wait_for(later, taken_count=2, has_missed_records=False)
        assert take_numbers(node) == [*range(9), 12]


def test_a_preview_names_the_topics_that_kafka_compacts(client, kafka):
    plain, compacted = kafka.create_topic(), kafka.create_topic(config={"cleanup.policy": "compact,delete"})
    for topic in (plain, compacted):
        kafka.send(topic, {"key": b"order", "value": b"{}"})
    source = client.add(plain, compacted)
    client.wait_for(source, skipped_count=2)

    preview = change(client, "POST", f"sources/{source}/rewind", to_time="2020-01-01T00:00:00Z", dry_run=True)

    warnings = [it for it in preview["warnings"] if "compacts" in it]
    assert [it.partition(", and may")[0] for it in warnings] == [f"Kafka compacts {compacted}"]


def rewind(client, source, **target):
    preview = change(client, "POST", f"sources/{source}/rewind", **target, dry_run=True)
    change(client, "POST", f"sources/{source}/rewind", **target, preview_id=preview["preview_id"])
    return preview["record_count"]


def wait_for_numbers(cluster, count):
    jobs = []
    cluster.wait_until(lambda: jobs.extend(cluster.poll("pack")) or len(jobs) >= count)
    return sorted(json.loads(job.variables)["n"] for job in jobs)


@pytest.mark.timeout(900)
def test_two_cells_get_each_record_once_through_a_restore_and_its_rollback(tmp_path, kafka, prefix):
    def send(*numbers):
        kafka.send(topic, *(order(n, key=key_at(n % 2 + 1, 2, n).encode()) for n in numbers))

    with Cells(tmp_path, *OPTIONS, *prefix.options) as cluster, SourceClient(cluster.nodes[1], kafka) as client:
        client.deploy(ORDERS)
        topic = kafka.create_topic(2)
        source = client.add(topic, message={"name": "placed", "correlation_key": "key"}, start="earliest")
        send(0, 1)
        client.wait_for(source, taken_count=2)
        change(client, "PATCH", f"sources/{source}", is_paused=False)
        assert back_up(cluster.nodes[0]) == "done"
        send(2, 3)
        client.wait_for(source, taken_count=4)
        restart_all(cluster, *OPTIONS, *prefix.restoring(1))
        send(4, 5, 6)
        client.wait_for(source, taken_count=7, has_missed_records=True)
        assert rewind(client, source, to_backup=True) == 2
        client.wait_for(source, taken_count=9)
        assert wait_for_numbers(cluster, 7) == list(range(7))

        restart_all(cluster, *OPTIONS, *prefix.options, "--data-epoch", "0")

        client.wait_for(source, has_missed_records=True)
        assert rewind(client, source, to_backup=True) == 3
        assert wait_for_numbers(cluster, 7) == list(range(7))


def test_the_first_records_after_a_restart_are_looked_up_in_both_cells(tmp_path, kafka):
    records = [event(n, kind="placed", subject=key_at(n % 2 + 1, 2, n)) for n in range(3)]
    kafka.send(topic := kafka.create_topic(), *records[:2])
    with Cells(tmp_path, *OPTIONS) as cluster, SourceClient(cluster.nodes[1], kafka) as client:
        client.deploy(ORDERS)
        source = client.add(topic, message={"correlation_key": "subject", "time_to_live_seconds": 1}, start="earliest")
        client.wait_for(source, taken_count=2)
        restart_all(cluster, *OPTIONS)

        kafka.send(topic, *records)

        client.wait_for(source, taken_count=3, repeated_count=2)


@pytest.mark.timeout(900)
def test_another_replica_continues_a_rewind(tmp_path, kafka):
    with Cells(tmp_path, *OPTIONS, cells=1, replicas=3) as cluster:
        cluster.deploy(ORDERS)
        cluster.wait_for_views()
        active = cluster.nodes[0].status()["view_node"]
        with SourceClient(cluster.nodes[(active + 1) % 3], kafka) as client:
            topic, then = kafka.create_topic(2), int(time.time() * 1000) - 60_000
            kafka.send(topic, *(order(n, timestamp_ms=then + n) for n in range(5)))
            source = client.add(topic, message={"name": "placed", "condition": "false"}, start="earliest")
            client.wait_for(source, filtered_count=5)
            change(client, "PATCH", f"sources/{source}", message={"condition": "true"}, is_paused=True)
            assert rewind(client, source, to_time=to_datetime(then + 2).isoformat()) == 3

            cluster.kill_machine(active)

            cluster.wait_for_views()
            change(client, "PATCH", f"sources/{source}", is_paused=False)
            client.wait_for(source, pending_count=0, state="current")
            assert wait_for_numbers(cluster, 3) == [2, 3, 4]


def test_the_business_key_and_the_trace_survive_the_way_in_and_out(client, kafka):
    url = client.http.base_url.copy_with(path="/engine-rest/deployment/create")
    assert client.http.post(url, files={"model": ("seven.bpmn", START_THEN_WAIT)}).is_success
    inbound, outbound = kafka.create_topic(), kafka.create_topic()
    destination = {"kafka": {"bootstrap_servers": kafka.address, "tls": False}, "topic": outbound}
    options = {"includes_business_key": True, "includes_trace_context": True, "types": ["instance.completed"]}
    change(client, "POST", "exports", kind="events", destination=destination, **options)
    client.add(inbound, message={"name_from": "header.kind", "correlation_key": "key"}, start="earliest")

    for headers in ([("Kind", b"open7"), ("traceparent", TRACEPARENT.encode())], [("Kind", b"paid7")]):
        kafka.send(inbound, {"value": b"{}", "key": b"order-7", "headers": headers})

    (record,) = wait_until(lambda: kafka.read(outbound))
    event = json.loads(record.value)
    assert (event["data"]["business_key"], event["traceparent"]) == ("order-7", TRACEPARENT)
    assert dict(record.headers)["traceparent"] == TRACEPARENT.encode()
