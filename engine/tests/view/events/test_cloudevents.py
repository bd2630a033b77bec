"""Reading CloudEvents as SDKs write them and as people type them."""

import base64
import codecs
import gzip
import json
from datetime import UTC, datetime

import pytest
from cloudevents.core.bindings import kafka
from cloudevents.core.v1.event import CloudEvent
from flowplane_engine.protocol.events.cloudevents import InvalidEvent, TooLarge, read_events
from flowplane_engine.support.times import to_ms
from tests.view.events.sending import event

HALF_PAST_NINE = to_ms(datetime(2026, 3, 1, 9, 30, tzinfo=UTC))
NOW = HALF_PAST_NINE + 5000
ORDER = {"order": {"id": "Ä-1"}}
ORDER_JSON = json.dumps(ORDER).encode()


def read(body, content_type="application/json", attributes=None):
    content = body if isinstance(body, bytes) else json.dumps(body).encode()
    return read_events(content, content_type, attributes or {}, NOW)


def data_of(found):
    return {name: value for name, value in json.loads(found.content).items() if name in ("data", "data_base64")}


@pytest.mark.parametrize("encode", [kafka.to_binary_event, kafka.to_structured_event])
@pytest.mark.parametrize("data", [ORDER, ORDER_JSON])
def test_the_messages_of_the_sdk_for_kafka_are_read(encode, data):
    attributes = event(1, subject="50% Ä", datacontenttype="application/json", region="eu")
    message = encode(CloudEvent(attributes | {"time": datetime(2026, 3, 1, 9, 30, tzinfo=UTC)}, data))
    headers = {name: value.decode() for name, value in message.headers.items()}
    prefixed = {name[3:]: value for name, value in headers.items() if name.startswith("ce_")}
    (found,) = read(message.value, headers["content-type"], prefixed)
    assert (found.source, found.id, found.type, found.subject) == ("shop", "1", "order.placed", "50% Ä")
    assert found.time == HALF_PAST_NINE
    assert json.loads(found.content).items() >= (attributes | {"data": ORDER}).items()


@pytest.mark.parametrize("content_type", ["", "application/json", "Application/CloudEvents-Batch+JSON; charset=utf-8"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("is_batch", [False, True])
def test_a_file_is_read_however_it_was_saved(content_type, encoding, is_batch):
    sent = event(1, subject="Ä", data=ORDER)
    text = json.dumps([sent] if is_batch else sent, indent=2, ensure_ascii=False).replace("\n", "\r\n")
    (found,) = read(f"\r\n{text}\r\n".encode(encoding), content_type)
    assert (found.subject, json.loads(found.content.decode())) == ("Ä", sent)


@pytest.mark.parametrize(
    ("text", "milliseconds"),
    [
        ("2026-03-01T09:30:00Z", 0),
        ("2026-03-01t09:30:00.5z", 500),
        ("2026-03-01T09:30:00.123456789Z", 123),
        ("2026-03-01T11:30:00+02:00", 0),
        (" 2026-03-01 04:00:00-0530 ", 0),
        ("2026-03-01T09:29:60Z", -1000),
        ("2026-03-02T09:30:00Z", 86_400_000),
        (None, 5000),
    ],
)
def test_times_are_read_in_every_spelling(text, milliseconds):
    assert read(event(1, time=text))[0].time == HALF_PAST_NINE + milliseconds


def test_numbers_count_as_texts_and_an_empty_subject_as_none():
    first, second = read([event(1, subject=10482) | {"id": 7}, event(2, subject=" ")])
    assert (first.id, first.subject, second.subject) == ("7", "10482", None)


@pytest.mark.parametrize(
    ("content_type", "data", "stored"),
    [
        ("application/json; charset=utf-8", codecs.BOM_UTF8 + ORDER_JSON, {"data": ORDER}),
        ("application/vnd.shop+json", ORDER_JSON, {"data": ORDER}),
        ("application/x-www-form-urlencoded", ORDER_JSON, {"data": ORDER}),
        ("", ORDER_JSON, {"data": ORDER}),
        ("", b"paid", {"data": "paid"}),
        ("text/plain", b"12", {"data": "12"}),
        ("application/xml", b"<a/>", {"data": "<a/>"}),
        ("application/protobuf", b"\xff\0", {"data_base64": "/wA="}),
        ("application/json", b"", {}),
    ],
)
def test_data_is_stored_alike_in_binary_mode_and_from_base64(content_type, data, stored):
    encoded = event(1, datacontenttype=content_type, data_base64=base64.encodebytes(data).decode())
    assert data_of(*read(data, content_type, event(1))) == data_of(*read(encoded)) == stored


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (b"", "The event is not valid JSON"),
        (b'[{"id": 1},]', "The batch is not valid JSON: trailing comma in array"),
        (b"{}\n{}\n", "Send several events as one JSON array"),
        (b'{"id": "\xc4"}', "Invalid UTF-8"),
        (b'[{"data": 1e999}]', "index 0 is not valid JSON"),
        (gzip.compress(b"{}", mtime=0), "is compressed"),
        (b'{"data":' + b"[" * 70 + b"]" * 70 + b"}", "nested more than 64 levels"),
        pytest.param(b"[" * 30_000 + b"]" * 30_000, "nested more than 64 levels", id="beyond the stack"),
        ([event(1), "text"], "The event at index 1 is not a JSON object"),
        ([event(1), event(2), event(" ")], "The event at index 2 has no id"),
        (ORDER, 'needs the specversion "1.0"'),
        (event(1, specversion="0.3"), 'needs the specversion "1.0"'),
        (event(1, specversion=True), 'needs the specversion "1.0"'),
        (event(1, source=None), "has no source"),
        (event(1, type=["a"]), "needs a text as its type"),
        (event(1, subject="a\0b"), "control character in its subject"),
        (event("1" * 1001), "more than 1,000 characters in its id"),
        (event(1, time="01/03/2026"), "time that is not valid"),
        (event(1, time=1772357400), "time that is not valid"),
        (event(1, time="2026-03-01T09:30:00"), "time without a zone"),
        (event(1, time="0001-01-01T00:00:00+02:00"), "before 1970"),
        (event(1, time="2026-03-02T09:31:00Z"), "more than 24 hours in the future"),
        (event(1, data=1, data_base64="AA=="), "both data and data_base64"),
        (event(1, data_base64="%%"), "not Base64"),
        (event(1, data_base64="ew==", datacontenttype="application/json"), "has data that is not valid JSON"),
    ],
)
def test_a_bad_event_is_refused_with_the_reason(body, reason):
    with pytest.raises(InvalidEvent, match=reason):
        read(body)


def test_another_format_is_refused():
    with pytest.raises(InvalidEvent, match="must have the JSON format"):
        read(b"\x0a\x01", "application/cloudevents+protobuf")


def test_events_and_batches_have_limits():
    wide = event(1, data=[{"sku": [number]} for number in range(100)])
    assert len(read([wide, *[event(1)] * 999])) == 1000
    with pytest.raises(TooLarge, match=r"1,001 events\. Send at most 1,000"):
        read([event(1)] * 1001)
    with pytest.raises(TooLarge, match=r"index 1 has 262,2\d\d bytes\. The limit is 256 kB"):
        read([event(1), event(2, data="x" * 256 * 1024)])
    with pytest.raises(TooLarge, match="The event has 262,145 bytes"):
        read(bytes(256 * 1024 + 1), "image/png", event(1))
