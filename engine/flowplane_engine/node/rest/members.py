"""Decodes a JSON object member by member, for both REST interfaces. A member that is null counts as missing.

A decoder for the whole object could neither leave out a null, nor say which value an unknown member has.
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec
from msgspec.inspect import Type, type_info

from flowplane_engine.languages.variable_json import split

if TYPE_CHECKING:
    from collections.abc import Callable


_NULL: Final = msgspec.Raw(b"null")
_PLACE: Final = " - at `$"


class Member(NamedTuple):
    """A member of an object. It has no decoder if it stays as it was written."""

    attribute: str
    decode: Callable[[bytes | msgspec.Raw], Any] | None
    kind: Type
    is_required: bool


@cache
def list_members(kind: type[msgspec.Struct]) -> dict[str, Member]:
    """Return the members of an object by their names in JSON."""
    members = {}
    for field in msgspec.structs.fields(kind):
        decode = None
        if field.type is not msgspec.Raw:
            decode = msgspec.json.Decoder(field.type, strict=False).decode
        members[field.encode_name] = Member(field.name, decode, type_info(field.type), field.required)
    return members


def decode_members[Object: msgspec.Struct](
    text: str,
    kind: type[Object],
    check_unknown: Callable[[type[Object], str, bytes], None],
    convert: Callable[[bytes, Type], bytes] | None = None,
) -> Object:
    """Return an object of this kind. Raises `DecodeError`, `RecursionError`, and what `check_unknown` raises.

    Args:
        text: the object's JSON.
        kind: declares its members.
        check_unknown: gets the name and the value of each other member, which is left out.
        convert: gets a value that lacks its member's type, and returns the JSON to take instead.
    """
    members = list_members(kind)
    given = split(text)
    for name, value in given.items():
        if name not in members and value != _NULL:
            check_unknown(kind, name, bytes(value))
    values: dict[str, Any] = {}
    for name, value in given.items():
        if name not in members or value == _NULL:
            continue
        attribute, decode, member_kind, _ = members[name]
        if decode is None:
            values[attribute] = value
            continue
        try:
            try:
                values[attribute] = decode(value)
            except msgspec.ValidationError:
                if convert is None:
                    raise
                if (converted := convert(bytes(value), member_kind)) != b"null":
                    values[attribute] = decode(converted)
        except msgspec.ValidationError as error:
            raise _locate(error, name) from None
    try:
        return kind(**values)
    except TypeError:
        missing = [name for name, member in members.items() if member.is_required and member.attribute not in values]
        raise msgspec.ValidationError(f"Object missing required field `{missing[0]}`") from None


def _locate(error: msgspec.ValidationError, name: str) -> msgspec.ValidationError:
    """Return an error in a member's value with its place in the whole object."""
    reason, found, place = str(error).rpartition(_PLACE)
    if not found:
        return msgspec.ValidationError(f"{error}{_PLACE}.{name}`")
    return msgspec.ValidationError(f"{reason}{_PLACE}.{name}{place}")
