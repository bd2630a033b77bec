"""Reads CloudEvents 1.0 from a message of any protocol, in structured, batch or binary mode."""

from __future__ import annotations

import base64
import codecs
import re
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.support.times import DAY, to_ms

if TYPE_CHECKING:
    from collections.abc import Mapping

MAX_EVENT_BYTES: Final = 256 * 1024
MAX_BATCH_EVENTS: Final = 1000
_MAX_ATTRIBUTE_LENGTH: Final = 1000
# Whoever reads a stored event must not run out of stack.
_MAX_DEPTH: Final = 64
# A sender with the wrong time zone is ahead by less.
MAX_AHEAD_MS: Final = DAY
_STRUCTURED: Final = "application/cloudevents"
# The second is what curl sends unless it is told otherwise.
_UNDECLARED: Final = ("", "application/x-www-form-urlencoded")
_GZIP: Final = b"\x1f\x8b"
_JSON_ERRORS: Final = (msgspec.DecodeError, UnicodeError, RecursionError)
_CONTROL_CHARACTER: Final = re.compile("[\x00-\x1f\x7f-\x9f]")
_LEAP_SECOND: Final = re.compile(r"(?<=:\d\d):60")

_decode = msgspec.json.Decoder().decode
_split_batch = msgspec.json.Decoder(list[msgspec.Raw]).decode


class Event(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A valid event. `time` is in ms, and its arrival if it names none. `content` is all of it as structured JSON."""

    source: str
    id: str
    type: str
    subject: str | None
    time: int
    content: bytes


class InvalidEvent(Exception):
    """A message is refused. The reason is for its sender, and quotes nothing of it."""


class TooLarge(InvalidEvent):
    """An event or a batch exceeds its limit."""


def read_events(body: bytes, content_type: str, attributes: Mapping[str, str], now: int) -> list[Event]:
    """Return all events of a message, or raise `InvalidEvent`.

    Args:
        body: an event, a batch, or in binary mode the data.
        content_type: as its header gives it, or empty.
        attributes: the headers of binary mode, decoded, in lower case and without their prefix `ce-` or `ce_`.
        now: the time of arrival.
    """
    media_type = _to_media_type(content_type)
    is_structured = media_type.startswith(_STRUCTURED)
    if is_structured and "+" in media_type and not _is_json(media_type):
        raise InvalidEvent("Events must have the JSON format. Send them as application/cloudevents+json.")
    try:
        if attributes and not is_structured:
            return [_read_binary(body, content_type, attributes, now)]
        body = _to_utf8(body).strip()
        return _read_batch(body, now) if body.startswith(b"[") else [_read_structured(body, now)]
    except _Fault as fault:
        raise fault.blame("The event") from None


class _Fault(Exception):
    """What is wrong with one event, as a sentence without its subject."""

    def __init__(self, predicate: str, kind: type[InvalidEvent] = InvalidEvent) -> None:
        super().__init__(predicate)
        self._kind = kind

    def blame(self, subject: str) -> InvalidEvent:
        return self._kind(f"{subject} {self}")


def _read_batch(body: bytes, now: int) -> list[Event]:
    try:
        parts = _split_batch(body)
    except _JSON_ERRORS as error:
        raise _describe_json_error(error).blame("The batch") from None
    if len(parts) > MAX_BATCH_EVENTS:
        raise TooLarge(f"The batch has {len(parts):,} events. Send at most {MAX_BATCH_EVENTS:,} at once.")
    events = []
    for index, part in enumerate(parts):
        try:
            events.append(_read_structured(bytes(part), now))
        except _Fault as fault:
            raise fault.blame(f"The event at index {index}") from None
    return events


def _read_binary(body: bytes, content_type: str, attributes: Mapping[str, str], now: int) -> Event:
    _check_size(body)
    members: dict[str, Any] = {name: value for name, value in attributes.items() if not name.startswith("data_")}
    if _to_media_type(content_type) not in _UNDECLARED:
        members["datacontenttype"] = content_type
    if body:
        members |= _describe_data(body, content_type)
    return _to_event(members, None, now)


def _read_structured(content: bytes, now: int) -> Event:
    _check_size(content)
    members = _read_json(content)
    if not isinstance(members, dict):
        raise _Fault("is not a JSON object.")
    if (encoded := members.get("data_base64")) is None:
        return _to_event(members, content, now)
    if members.get("data") is not None:
        raise _Fault("has both data and data_base64. Send one of them.")
    try:
        data = base64.b64decode("".join(encoded.split()), validate=True)
    except ValueError, AttributeError:
        raise _Fault("has a data_base64 that is not Base64.") from None
    # SDKs encode whatever they are given as bytes, and monitors look for business keys in `data`.
    del members["data_base64"]
    if data:
        members |= _describe_data(data, str(members.get("datacontenttype") or ""))
    return _to_event(members, None, now)


def _describe_data(data: bytes, content_type: str) -> dict[str, Any]:
    """Return the member that holds these bytes in the JSON format."""
    media_type = _to_media_type(content_type)
    if _is_json(media_type):
        try:
            return {"data": _keep_json(data)}
        except _Fault as fault:
            raise _Fault(f"has data that {fault}") from None
    if media_type in _UNDECLARED:
        with suppress(_Fault):
            return {"data": _keep_json(data)}
    if media_type in _UNDECLARED or media_type.startswith("text/") or media_type.endswith("xml"):
        with suppress(UnicodeError):
            return {"data": data.decode()}
    return {"data_base64": base64.b64encode(data).decode()}


def _to_event(members: dict[str, Any], content: bytes | None, now: int) -> Event:
    if str(members.get("specversion")) != "1.0":
        raise _Fault('needs the specversion "1.0".')
    return Event(
        _require(members, "source"),
        _require(members, "id"),
        _require(members, "type"),
        _read_text(members, "subject") or None,
        _read_time(members.get("time"), now),
        content or msgspec.json.encode(members),
    )


def _require(members: dict[str, Any], name: str) -> str:
    if text := _read_text(members, name):
        return text
    raise _Fault(f"has no {name}. Each event needs specversion, id, source and type.")


def _read_text(members: dict[str, Any], name: str) -> str:
    value = members.get(name)
    if type(value) is not str:
        # People put an order's number there.
        if value is not None and type(value) is not int:
            raise _Fault(f"needs a text as its {name}.")
        value = "" if value is None else str(value)
    if len(value) > _MAX_ATTRIBUTE_LENGTH:
        raise _Fault(f"has more than {_MAX_ATTRIBUTE_LENGTH:,} characters in its {name}.")
    if not value.isprintable() and _CONTROL_CHARACTER.search(value):
        raise _Fault(f"has a control character in its {name}.")
    return value.strip()


def _read_time(text: Any, now: int) -> int:
    if text is None or text == "":
        return now
    try:
        parsed = datetime.fromisoformat(_LEAP_SECOND.sub(":59", text.strip().upper()))
    except ValueError, AttributeError:
        raise _Fault("has a time that is not valid. Write it as in 2026-03-01T09:30:00Z.") from None
    if parsed.tzinfo is None:
        raise _Fault("has a time without a zone. Add Z for UTC, or an offset such as +02:00.")
    time = to_ms(parsed)
    if not 0 <= time <= now + MAX_AHEAD_MS:
        when = "before 1970" if time < 0 else "more than 24 hours in the future"
        raise _Fault(f"has a time {when}. Check the sender's clock, or leave the time out.")
    return time


def _check_size(content: bytes) -> None:
    if len(content) > MAX_EVENT_BYTES:
        advice = f"The limit is {MAX_EVENT_BYTES // 1024} kB. Send a link to large data instead."
        raise _Fault(f"has {len(content):,} bytes. {advice}", TooLarge)


def _read_json(content: bytes) -> Any:
    if content.startswith(_GZIP):
        raise _Fault("is compressed. Send it without a content encoding.")
    try:
        value = _decode(content)
    except _JSON_ERRORS as error:
        raise _describe_json_error(error) from None
    if content.count(b"{") + content.count(b"[") > _MAX_DEPTH and _is_too_deep(value):
        raise _describe_json_error(RecursionError())
    return value


def _keep_json(content: bytes) -> msgspec.Raw:
    """Return valid JSON as it was written, so that no number loses a digit."""
    _read_json(content := _to_utf8(content))
    return msgspec.Raw(content.strip())


def _is_too_deep(value: Any) -> bool:
    level = [value]
    for _ in range(_MAX_DEPTH):
        members = (it.values() if isinstance(it, dict) else it for it in level if isinstance(it, dict | list))
        level = [it for inner in members for it in inner]
    return bool(level)


def _describe_json_error(error: Exception) -> _Fault:
    if isinstance(error, RecursionError):
        return _Fault(f"is nested more than {_MAX_DEPTH} levels deep.")
    if "trailing characters" in str(error):
        return _Fault("is followed by more text. Send several events as one JSON array.")
    return _Fault(f"is not valid JSON: {str(error).removeprefix('JSON is malformed: ')}.")


def _to_utf8(content: bytes) -> bytes:
    # Windows PowerShell saves files so.
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        with suppress(UnicodeError):
            return content.decode("utf-16").encode()
    return content.removeprefix(codecs.BOM_UTF8)


def _to_media_type(content_type: str) -> str:
    return content_type.partition(";")[0].strip().lower()


def _is_json(media_type: str) -> bool:
    return media_type.endswith(("/json", "+json"))
