"""Finds the JSON behind a Schema Registry's prefix, and names the formats that a source cannot read."""

from __future__ import annotations

from typing import Final

import msgspec

# A zero, and the schema's id in four bytes.
_PREFIX_BYTES: Final = 5
_ADVICE: Final = "A source reads only JSON. Send JSON, or convert the topic into another one."


def strip_prefix(value: bytes | None) -> bytes | None:
    """Return a value without its prefix, if a JSON object or list follows that. Avro can look like a JSON number."""
    if not value or not _has_prefix(value) or not value[_PREFIX_BYTES:].lstrip().startswith((b"{", b"[")):
        return value
    try:
        msgspec.json.decode(value[_PREFIX_BYTES:], type=msgspec.Raw)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return value
    return value[_PREFIX_BYTES:]


def explain_format(value: bytes | None, content_type: str) -> str:
    """Return why a value cannot be read, if its format is the reason, or ""."""
    value = value or b""
    content_type = content_type.lower()
    if "avro" in content_type or value.startswith((b"Obj\x01", b"\xc3\x01")):
        return f"The record is in Avro. {_ADVICE}"
    if "protobuf" in content_type:
        return f"The record is in Protobuf. {_ADVICE}"
    if _has_prefix(value):
        return f"The record has a Schema Registry prefix but no JSON, so it is probably Avro or Protobuf. {_ADVICE}"
    if any(byte < ord("\t") for byte in value[:100]):
        return f"The record is binary, such as Avro or Protobuf. {_ADVICE}"
    return ""


def _has_prefix(value: bytes) -> bool:
    return len(value) > _PREFIX_BYTES and value[0] == 0
