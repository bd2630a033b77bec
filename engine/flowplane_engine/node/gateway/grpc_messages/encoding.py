"""Turns plain values into the protocol's messages, and back."""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Any, ClassVar, Self

import msgspec
from google.protobuf.message import Message
from google.protobuf.unknown_fields import UnknownFieldSet

if TYPE_CHECKING:
    from collections.abc import Callable


class MessagePart(msgspec.Struct, rename="camel"):
    """Values whose names in camel case are those of the protocol's fields, unless a member names its field."""


class GrpcMessage(MessagePart):
    """Has the same two methods as a protocol buffer. A class with other members than its fields replaces both."""

    DESCRIPTOR: ClassVar[Any]
    buffer_type: ClassVar[Any]
    read_fields: ClassVar[Any]

    def SerializeToString(self) -> bytes:  # noqa: N802
        """Return the message as bytes."""
        content: bytes = self.buffer_type(**msgspec.to_builtins(self)).SerializeToString()
        return content

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """Return the message that these bytes hold. Raises `DecodeError`, or `Refused` for an invalid value."""
        values = cls.read_fields(cls.buffer_type.FromString(content))
        if len(cls.__struct_fields__) == 1:
            return cls(*[values])
        return cls(*values)


class NestedMessage(GrpcMessage):
    """A message with lists or parts, which takes longer to read than one of scalars. Each member needs a default."""

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        return read_part(cls.buffer_type.FromString(content), cls)


class NoValues(GrpcMessage):
    """Any of the protocol's responses that have no fields."""

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        return b""

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        return cls()


def encoded_as[Class: type[GrpcMessage]](buffer_type: Any) -> Callable[[Class], Class]:
    """Declare which message of the protocol a class travels as."""

    def declare(message_type: Class) -> Class:
        message_type.DESCRIPTOR = buffer_type.DESCRIPTOR
        message_type.buffer_type = buffer_type
        if message_type.__struct_fields__:
            message_type.read_fields = attrgetter(*message_type.__struct_encode_fields__)
        return message_type

    return declare


def read_part[Part: MessagePart](buffer: Message, kind: type[Part]) -> Part:
    """Return the plain values of a protocol buffer. A field that is not set leaves its member's default."""
    return msgspec.convert(_to_builtins(buffer), kind)


def _to_builtins(value: Any) -> Any:
    if isinstance(value, int | str | bytes):
        return value
    if isinstance(value, Message):
        return {described.name: _to_builtins(member) for described, member in value.ListFields()}
    return [_to_builtins(item) for item in value]


def has_wrong_type(buffer: Message, name: str) -> bool:
    """Return whether a client has given a field a value of another type, which protocol buffers would ignore."""
    number = buffer.DESCRIPTOR.fields_by_name[name].number
    unknown = UnknownFieldSet(buffer)
    values = [unknown[index].data for index in range(len(unknown)) if unknown[index].field_number == number]
    return any(value != 0 for value in values)
