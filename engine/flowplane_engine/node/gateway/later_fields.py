"""Reads and writes fields that are newer than our classes of the protocol, by their numbers."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from google.protobuf.wrappers_pb2 import BytesValue, Int64Value, UInt32Value

if TYPE_CHECKING:
    from google.protobuf.message import Message

_VARINT: Final = 0
_LENGTH_DELIMITED: Final = 2


def read_field(message: Message, number: int) -> list[bytes]:
    """Return each value of a field of texts or messages."""
    return _read(message, number, _LENGTH_DELIMITED)


def read_text(message: Message, number: int) -> str | None:
    """Return a single text. Raises `UnicodeError`."""
    values = read_field(message, number)
    return values[-1].decode() if values else None


def read_number(message: Message, number: int) -> int | None:
    """Return a single integer, boolean or member of an enumeration."""
    values: list[int] = _read(message, number, _VARINT)
    return (values[-1] + 2**63) % 2**64 - 2**63 if values else None


def read_message(message: Message, number: int) -> Message | None:
    """Return a single message, all of whose fields are read in this way. Raises `DecodeError`."""
    values = read_field(message, number)
    return Empty.FromString(b"".join(values)) if values else None


def _read(message: Message, number: int, wire_type: int) -> list[Any]:
    fields = UnknownFieldSet(message)
    found = (fields[index] for index in range(len(fields)))
    return [it.data for it in found if it.field_number == number and it.wire_type == wire_type]


def encode_field(number: int, *values: bytes | str | int | None) -> bytes:
    """Return a field with these values, for `MergeFromString` or as part of a message. None is left out."""
    return b"".join([_encode(number, value) for value in values if value is not None])


def _encode(number: int, value: bytes | str | int) -> bytes:
    if isinstance(value, int):
        return _encode_head(number, _VARINT) + (Int64Value(value=int(value)).SerializeToString()[1:] or b"\0")
    content = value.encode() if isinstance(value, str) else value
    return _encode_head(number, _LENGTH_DELIMITED) + (BytesValue(value=content).SerializeToString()[1:] or b"\0")


@cache
def _encode_head(number: int, wire_type: int) -> bytes:
    return UInt32Value(value=number << 3 | wire_type).SerializeToString()[1:]
