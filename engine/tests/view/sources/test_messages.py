"""Sources that publish the records of a real Kafka as messages."""

import base64
import json
import shutil
import sqlite3
import time
from contextlib import closing, contextmanager

import pytest
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.view.destinations.kafka.client import Partition
from flowplane_engine.view.destinations.kafka.consumer import Record
from flowplane_engine.view.history.tables.gaps import add_gap
from flowplane_engine.view.node_client.commands import publish_message
from flowplane_engine.view.sources.records import Unusable, to_messages
from flowplane_engine.view.sources.source import MessageRule
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import boundary, end, message, process, receive_task, service_task, start
from tests.node.process import WITHOUT_PAGING, NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import find_view
from tests.view.programs import with_view
from tests.view.sources.reading import OPTIONS, SourceClient, event

from tests.waiting import wait_until

TRACEPARENT = f"00-{'a' * 32}-{'b' * 16}-01"
NEVER_FINISHING_A_PAGE = """
from flowplane_engine.view.sources.kinds import MessageReader
publish = MessageReader._publish
MessageReader._publish = lambda *arguments: asyncio.gather(publish(*arguments), asyncio.Event().wait())
"""
WITH_LAGGING_OFFSETS = f"""{NEVER_FINISHING_A_PAGE}
note = MessageReader._note_publishing
MessageReader._note_publishing = lambda reader, _: note(reader, [])
"""
FAILING_SLOWLY_ONCE = """
from flowplane_engine.view.node_client.client import NodeClient, Reply
send = NodeClient.send
async def fail(node, command):
    if "publication" not in command.path:
        return await send(node, command)
    NodeClient.send = send
    if "TITLE" == "UNAVAILABLE":
        await send(node, command)
    await asyncio.sleep(1.5)
    return Reply(503, b'{"title": "TITLE", "detail": ""}')
NodeClient.send = fail
"""
COUNTED = process(start("start", message("count")), service_task("counted"), end(), process_id="counting")


def to_body(value, key=None, headers=None, timestamp=0, **rule):
    record = Record(Partition("orders", 2), 7, timestamp, key, value, headers or {})
    (found,) = to_messages(record, MessageRule(**rule).clean(), 1_800_000_000_000)
    return publish_message(found).body


@pytest.mark.parametrize(
    ("value", "options", "expected"),
    [
        (b'{"a": [{"id": 17.0}]}', {"correlation_key": "$.data.a[0].id"}, {"correlationKey": "17"}),
        (b"\xef\xbb\xbf{}", {"key": b"o-1", "correlation_key": " Key"}, {"correlationKey": "o-1"}),
        (b'{"t": "failed"}', {"name": "", "name_from": "data.t"}, {"name": "failed"}),
        (b"{}", {"name": "", "name_from": "header.Event-Type", "headers": {"event-type": b"sent"}}, {"name": "sent"}),
        (b"{}", {"correlation_key": "header.order", "headers": {"order": b"7"}}, {"correlationKey": "7"}),
        (b"[1]", {}, {"variables": {"data": [1]}, "timeToLive": 600_000}),
        (b"{}", {"headers": {"traceparent": TRACEPARENT.encode()}}, {"variables": {"traceparent": TRACEPARENT}}),
        (event(1, traceparent="nonsense"), {"name": ""}, {"name": "order.placed", "variables": {}}),
    ],
)
def test_a_record_becomes_a_message(value, options, expected):
    body = json.loads(to_body(value, **{"name": "paid"} | options))
    assert {name: body[name] for name in expected} == expected


@pytest.mark.parametrize(
    ("condition", "count"),
    [
        ('=data.type = "paid" and header.`x-shop` = "eu" and key = "k" and topic = "orders"', 1),
        ('data.type = "failed"', 0),
        ("data.order.total > 5", 0),
    ],
)
def test_a_condition_selects_records(condition, count):
    record = Record(Partition("orders", 2), 7, 0, b"k", b'{"type": "paid"}', {"x-shop": b"eu"})
    assert len(to_messages(record, MessageRule(name="paid", condition=condition).clean(), 0)) == count


def test_a_condition_that_gives_a_text_skips_the_record():
    with pytest.raises(Unusable, match="neither true"):
        to_body(b'{"type": "paid"}', name="paid", condition="data.type")


@pytest.mark.parametrize("rule", [{"condition": "a = "}, {"name": "a", "name_from": "key"}, {"name_from": "type"}])
def test_a_wrong_rule_is_refused(rule):
    with pytest.raises(ValueError, match=r"FEEL|place of the name"):
        MessageRule(**rule).clean()


def test_a_number_keeps_its_digits_in_each_mode():
    data = b'{"a": 0.10000000000000000001}'
    headers = {"ce_specversion": b"1.0", "ce_id": b"1", "ce_source": b"bank", "ce_type": b"paid"}
    bodies = [
        to_body(event(1, data=[]).replace(b"[]", data)),
        to_body(event(1, data_base64=base64.b64encode(data).decode())),
        to_body(data, headers=headers),
        to_body(data, headers=headers | {"content-type": b"application/json"}),
    ]
    assert [b'"a":0.10000000000000000001' in body for body in bodies] == [True] * 4


def test_another_record_at_the_same_offset_is_another_message():
    first, again, other = (json.loads(to_body(b"{}", timestamp=it, name="paid"))["messageId"] for it in (1, 1, 2))
    assert first == again != other


@pytest.mark.parametrize(
    ("value", "options", "sentence"),
    [
        (None, {}, "has no value"),
        (b"<order/>", {}, "neither a CloudEvent nor JSON"),
        (b"[" * 100_000, {}, "neither a CloudEvent nor JSON"),
        (b"{}", {}, "has no type"),
        (b" " * 300_000, {}, "The limit is 256 kB"),
        (event(1), {"correlation_key": "subject"}, "has no subject"),
        (event(1), {"key": b"\xff", "correlation_key": "key"}, "has no key"),
        (event(1, data={"id": {}}), {"correlation_key": "data.id"}, "has no data.id"),
        (event(1, data_base64="/w=="), {}, "data is binary"),
    ],
    ids=lambda it: str(it)[:20],
)
def test_an_unusable_record_has_its_reason(value, options, sentence):
    with pytest.raises(Unusable, match=sentence):
        to_body(value, **options)


def test_events_start_and_continue_an_instance_once(client, kafka):
    waiting = receive_task("wait", message("order.paid", "=order"))
    client.deploy(process(start("start", message("order.placed")), waiting, service_task("ship"), end()))
    topic = kafka.create_topic()
    kafka.send(topic, event("past", subject="o-0", data={"order": "o-0"}))
    source = client.add(topic, message={"correlation_key": "subject"})
    client.wait_for(source, state="current")
    placed = event(1, subject="o-1", data={"order": "o-1"}, traceparent=TRACEPARENT)
    attributes = {"specversion": b"1.0", "id": b"2", "source": b"bank", "type": b"order.paid", "subject": b"o-1"}
    paid = {"value": b'{"amount": 5}', "headers": [(f"ce_{name}", value) for name, value in attributes.items()]}

    kafka.send(topic, placed, placed, event(3), paid)

    client.wait_for(source, taken_count=2, repeated_count=1, skipped_count=1)
    (job,) = client.take_jobs("ship")
    assert job["variables"] == {"order": "o-1", "amount": 5, "traceparent": TRACEPARENT}


def test_a_message_that_the_engine_rejects_is_skipped(client, kafka):
    kafka.send(topic := kafka.create_topic(), b'{"a":' * 250 + b"1" + b"}" * 250, b"{}")
    source = client.wait_for(client.add(topic, message={"name": "deep"}, start="earliest"), taken_count=1)
    assert "The engine rejects the message" in source["skips"][0]["reason"]


def test_a_full_suspended_instance_does_not_stop_the_source(client, kafka):
    noted = boundary("noted", "held", message("note", "=order"), interrupting=False)
    client.deploy(process(start(), service_task("held"), [noted], process_id="full"))
    client.post(f"process-instances/{client.start('full', order='o-1')}/suspension")
    notes = [json.dumps({"order": it, "text": "x" * 220_000}).encode() for it in ["o-1"] * 6 + ["o-2"]]
    kafka.send(topic := kafka.create_topic(), *notes)

    source = client.add(topic, message={"name": "note", "correlation_key": "data.order"}, start="earliest")

    assert "suspended instance" in client.wait_for(source, taken_count=6, skipped_count=1)["skips"][0]["reason"]


def test_a_killed_view_starts_each_instance_once_and_in_order(client, kafka, node):
    client.deploy(COUNTED)
    topic, before = kafka.create_topic(2), node.instances_started()
    kafka.send(topic, *({"value": b'{"n": %d}' % n, "partition": n % 2} for n in range(400)))
    source = client.add(topic, message={"name": "count"}, start="earliest")
    wait_until(lambda: node.instances_started() > before)
    find_view(node).kill()

    client.wait_for(source, state="current", pending_count=0)

    jobs = sorted(node.take_jobs("counted"), key=lambda job: job.processInstanceKey)
    numbers = [json.loads(job.variables)["n"] for job in jobs]
    assert [[n for n in numbers if n % 2 == it] for it in (0, 1)] == [list(range(it, 400, 2)) for it in (0, 1)]


def test_a_source_whose_files_are_lost_continues_at_its_offsets(client, kafka, node):
    source = client.add(topic := kafka.create_topic(), message={"name": "unheard"})
    client.wait_for(source, state="current")
    kafka.send(topic, b"{}")
    client.wait_for(source, taken_count=1)
    # An acknowledged change takes the offsets along.
    result_of(client.request("PATCH", f"sources/{source}", json={"is_paused": False}))
    node.kill()
    shutil.rmtree(node.folder / "events")
    (node.folder / "sources.json").unlink()
    kafka.send(topic, b"{}", b"{}")

    node.start()

    client.wait_for(source, taken_count=3, repeated_count=0)


def test_a_source_waits_while_the_engine_is_full(tmp_path, kafka):
    # Filled without the limit. A node that is filled up to it falls below it again when a snapshot frees memory.
    with NodeProcess(tmp_path / "data", program=WITHOUT_PAGING) as node:
        node.deploy()
        node.deploy(COUNTED)
        keys = [node.create({"text": "x" * 100_000}) for _ in range(440)]
    with (
        NodeProcess(tmp_path / "data", *OPTIONS, "--memory-limit", "100", program=WITHOUT_PAGING) as node,
        SourceClient(node, kafka) as client,
    ):
        kafka.send(topic := kafka.create_topic(), b"{}", b"{}")
        source = client.add(topic, message={"name": "count"}, start="earliest")
        assert "memory is nearly full" in client.wait_for(source, state="failing", pending_count=2)["error"]
        for key in keys:
            node.gateway.CancelProcessInstance(pb.CancelProcessInstanceRequest(processInstanceKey=key))
        client.wait_for(source, state="current", taken_count=2, skipped_count=0)


@contextmanager
def crash_after_one_of_two(folder, kafka, program=NEVER_FINISHING_A_PAGE, seconds=1):
    """Yield a node that has been down for a second, its client and its source."""
    kafka.send(topic := kafka.create_topic(), b"{}", b"{}")
    with NodeProcess(folder, *OPTIONS, program=with_view(program)) as node, SourceClient(node, kafka) as client:
        client.deploy(COUNTED)
        source = client.add(topic, message={"name": "count", "time_to_live_seconds": seconds}, start="earliest")
        wait_until(node.instances_started)
        node.kill()
        time.sleep(1)
        yield node, client, source


@pytest.mark.parametrize(
    ("program", "seconds"),
    [(NEVER_FINISHING_A_PAGE, 600), (NEVER_FINISHING_A_PAGE, 1), (WITH_LAGGING_OFFSETS, 1)],
    ids=["alive", "expired", "lagging"],
)
def test_an_interrupted_page_starts_each_instance_once(tmp_path, kafka, program, seconds):
    with crash_after_one_of_two(tmp_path / "data", kafka, program, seconds) as (node, client, source):
        node.start("-m", "flowplane_engine")

        client.wait_for(source, state="current", taken_count=1, repeated_count=1, warnings=[])
        assert node.instances_started() == 2


def test_an_interrupted_page_is_reported_if_the_history_has_a_gap(tmp_path, kafka):
    with crash_after_one_of_two(tmp_path / "data", kafka) as (node, client, source):
        with closing(sqlite3.connect(tmp_path / "data" / "view" / "view.db", isolation_level=None)) as database:
            add_gap(database, "history", 0, read_wall_ms())

        node.start("-m", "flowplane_engine")

        warnings = client.wait_for(source, state="current", taken_count=1)["warnings"]
        assert "offsets 0 to 1 in partition 0" in str(warnings)


@pytest.mark.parametrize(("title", "count"), [("UNAVAILABLE", "repeated_count"), ("RESOURCE_EXHAUSTED", "taken_count")])
def test_a_retry_after_the_time_to_live_starts_one_instance(tmp_path, kafka, title, count):
    kafka.send(topic := kafka.create_topic(), b"{}")
    program = with_view(FAILING_SLOWLY_ONCE.replace("TITLE", title))
    with NodeProcess(tmp_path / "data", *OPTIONS, program=program) as node, SourceClient(node, kafka) as client:
        client.deploy(COUNTED)

        source = client.add(topic, message={"name": "count", "time_to_live_seconds": 1}, start="earliest")

        client.wait_for(source, state="current", warnings=[], **{count: 1})
        assert node.instances_started() == 1
