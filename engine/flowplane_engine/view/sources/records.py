"""Turns a Kafka record into events, or into the engine's messages."""

from __future__ import annotations

import codecs
import hashlib
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.core.flow.tracing import clean_traceparent
from flowplane_engine.languages.feel import Context, EvaluationError, decode_json
from flowplane_engine.protocol.events.cloudevents import MAX_AHEAD_MS, MAX_EVENT_BYTES, InvalidEvent, read_events
from flowplane_engine.support.key_paths import MAX_KEY_LENGTH, find_key, split_path, to_key
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.history.message_ids import SOURCE_ID_LENGTH
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.sources.formats import explain_format, strip_prefix
from flowplane_engine.view.sources.source import HEADER_PREFIX, MessageRule

if TYPE_CHECKING:
    from flowplane_engine.protocol.events.cloudevents import Event
    from flowplane_engine.view.destinations.kafka.consumer import Record

NO_VALUE: Final = "The record has no value."
_PREFIX: Final = "ce_"
_SCHEMA_PREFIX_BYTES: Final = 5
_NULL: Final = msgspec.Raw(b"null")
_JSON_ERRORS: Final = (msgspec.DecodeError, UnicodeError, RecursionError)

# Values stay as they were written, so that no number loses a digit.
_read_members = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class Unusable(Exception):
    """A record is skipped. The reason quotes nothing of it."""


class _Content(NamedTuple):
    """What an event and plain JSON have in common. `data` is JSON."""

    id: str
    data: bytes
    type: str = ""
    subject: str | None = None
    traceparent: str = ""


def to_events(record: Record, now: int) -> list[Event]:
    """Return the events of a record in structured or binary mode. Raises `Unusable`."""
    record = record._replace(value=strip_prefix(record.value))
    attributes = {
        name.removeprefix(_PREFIX): _read_header(record, name) for name in record.headers if name.startswith(_PREFIX)
    }
    if not record.value and not attributes:
        raise Unusable(NO_VALUE)
    try:
        events = read_events(record.value or b"", _read_header(record, "content-type"), attributes, now)
    except InvalidEvent as error:
        # An event in binary mode may have data of any format.
        raise Unusable(str(error) if attributes else _explain_format(record) or str(error)) from None
    # An event without a time has arrived when Kafka got it, which may be long before the source reads it.
    if 0 < record.timestamp <= now + MAX_AHEAD_MS:
        arrival = record.timestamp
    else:
        arrival = now
    return [msgspec.structs.replace(event, time=arrival) if event.time == now else event for event in events]


def to_messages(record: Record, rule: MessageRule, now: int) -> list[commands.Message]:
    """Return the messages of a record's events, or of its plain JSON, that meet the condition. Raises `Unusable`."""
    return [_to_message(it, record, rule) for it in _read_contents(record, now) if _is_wanted(it, record, rule, now)]


def _read_contents(record: Record, now: int) -> list[_Content]:
    record = record._replace(value=strip_prefix(record.value))
    if record.value and not record.value.lstrip().startswith(b"{") and (reason := _explain_format(record)):
        raise Unusable(reason)
    if not record.value or _is_event(record):
        return [_read_event(event) for event in to_events(record, now)]
    if len(record.value) > MAX_EVENT_BYTES:
        raise Unusable(f"The record has {len(record.value):,} bytes. The limit is {MAX_EVENT_BYTES // 1024} kB.")
    # A topic that was created again, or one of the same name in another Kafka, has the same offsets.
    message_id = _name_message(*record.partition, record.offset, record.timestamp)
    return [_Content(message_id, record.value.removeprefix(codecs.BOM_UTF8))]


def _is_wanted(content: _Content, record: Record, rule: MessageRule, now: int) -> bool:
    if not rule.condition:
        return True
    _read_variables(content.data)
    try:
        names = {
            "data": decode_json(content.data),
            "header": {name: _read_header(record, name) for name in record.headers},
            "key": _read_key(record.key or b""),
            "topic": record.partition.topic,
            "type": content.type or None,
            "subject": content.subject,
        }
        return rule.compile_condition().evaluate(Context(names, now), "boolean", "null") is True
    except EvaluationError:
        # The error may quote the record.
        raise Unusable("The condition gives neither true, false nor null for this record.") from None


def _explain_format(record: Record) -> str:
    return explain_format(record.value, _read_header(record, "content-type"))


def _is_event(record: Record) -> bool:
    if f"{_PREFIX}specversion" in record.headers or "cloudevents" in _read_header(record, "content-type").lower():
        return True
    with suppress(*_JSON_ERRORS):
        return "specversion" in _read_members((record.value or b"").removeprefix(codecs.BOM_UTF8))
    return False


def _read_event(event: Event) -> _Content:
    members = _read_members(event.content)
    if members.get("data_base64", _NULL) != _NULL:
        raise Unusable("The event's data is binary, so it cannot become variables.")
    message_id = _name_message(event.source, event.id)
    traceparent = str(msgspec.json.decode(members.get("traceparent", _NULL)))
    return _Content(message_id, bytes(members.get("data", _NULL)), event.type, event.subject, traceparent)


def _name_message(*parts: str | int) -> str:
    return hashlib.sha256(msgspec.json.encode(parts)).hexdigest()[:SOURCE_ID_LENGTH]


def _to_message(content: _Content, record: Record, rule: MessageRule) -> commands.Message:
    variables = _read_variables(content.data)
    if not (name := rule.name or _read_place(content, record, rule.name_from) or content.type):
        raise Unusable("The record is not a CloudEvent, so it has no type that could name its message.")
    if traceparent := clean_traceparent(_read_header(record, "traceparent")) or clean_traceparent(content.traceparent):
        variables["traceparent"] = msgspec.Raw(msgspec.json.encode(traceparent))
    return {
        "name": name,
        "correlationKey": _read_place(content, record, rule.correlation_key),
        "messageId": content.id,
        "timeToLive": rule.time_to_live_seconds * SECOND,
        "variables": variables,
    }


def _read_variables(data: bytes) -> dict[str, msgspec.Raw]:
    try:
        value = msgspec.json.decode(data)
    except _JSON_ERRORS:
        raise Unusable("The record is neither a CloudEvent nor JSON.") from None
    if isinstance(value, dict):
        return _read_members(data)
    if value is None:
        return {}
    return {"data": msgspec.Raw(data)}


def _read_place(content: _Content, record: Record, place: str) -> str:
    key = None
    match place:
        case "":
            return ""
        case "subject":
            key = to_key(content.subject)
        case "key":
            key = _read_key(record.key or b"")
        case _ if place.startswith(HEADER_PREFIX):
            key = _read_key(record.headers.get(place.removeprefix(HEADER_PREFIX), b""))
        case _:
            key = find_key(content.data, split_path(place)[1:])
    if key is None:
        raise Unusable(f"The record has no {place} that is a number, or a text of up to {MAX_KEY_LENGTH} characters.")
    return key


def _read_key(content: bytes) -> str | None:
    """Return a record's key, unless it is binary. With a Schema Registry's prefix it must be JSON."""
    if content.startswith(b"\0"):
        return find_key(content[_SCHEMA_PREFIX_BYTES:], [])
    with suppress(UnicodeError):
        return to_key(content.decode())
    return None


def _read_header(record: Record, name: str) -> str:
    return record.headers.get(name, b"").decode(errors="replace")
