"""Reads and writes the field `businessId`, which is newer than our classes of the protocol."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypeVar

from google.protobuf.unknown_fields import UnknownFieldSet
from google.protobuf.wrappers_pb2 import StringValue

from flowplane_engine.gateway.arguments import invalid_argument

if TYPE_CHECKING:
    from google.protobuf.message import Message

_Message = TypeVar("_Message", bound="Message")
_NUMBERS: Final = {
    "CreateProcessInstanceRequest": 10,
    "CreateProcessInstanceResponse": 7,
    "CreateProcessInstanceWithResultResponse": 8,
}
_LENGTH_DELIMITED: Final = 2


def read_business_id(message: Message) -> str:
    """Return a message's business id, or "". Raises `RpcError`."""
    fields = UnknownFieldSet(message)
    for index in reversed(range(len(fields))):
        field = fields[index]
        if (field.field_number, field.wire_type) == (_NUMBERS[type(message).__name__], _LENGTH_DELIMITED):
            try:
                return str(field.data, "utf-8")
            except UnicodeError:
                raise invalid_argument("The businessId is not valid UTF-8.") from None
    return ""


def add_business_id(message: _Message, business_id: str) -> _Message:
    """Return the message with this business id."""
    if business_id:
        tag = _NUMBERS[type(message).__name__] << 3 | _LENGTH_DELIMITED
        message.MergeFromString(bytes([tag]) + StringValue(value=business_id).SerializeToString()[1:])
    return message
