"""Converts a body's members as Camunda 7 does. Only a member that is not valid as it came takes this way."""

from __future__ import annotations

import math

import msgspec
from msgspec.inspect import DictType, IntType, StrType, StructType, Type, UnionType

from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.protocol.camunda7.variables import TypedValue


def convert_member(value: bytes, kind: Type) -> bytes:
    """Return a member's JSON in the form of its type, or unchanged if it has none. Null means that it is unset."""
    kinds = kind.types if isinstance(kind, UnionType) else (kind,)
    if value.startswith(b"{") and isinstance(kind, DictType):
        item = kind.value_type
        if isinstance(item, StructType) and issubclass(item.cls, TypedValue):
            return join({name: _drop_unknown(variable, item) for name, variable in split(value).items()})
    if value.startswith((b"{", b"[", b"null")):
        return value
    if any(isinstance(it, StrType) for it in kinds):
        return value if value.startswith(b'"') else join(value.decode())
    if any(isinstance(it, IntType) for it in kinds):
        number = msgspec.json.decode(value)
        if number == "":
            return b"null"
        if isinstance(number, float):
            return join(math.trunc(number))
    return value


def _drop_unknown(variable: msgspec.Raw, kind: StructType) -> object:
    """An object with neither value nor type lacks its wrapping. Camunda 7 would store null, and here it is refused."""
    if not bytes(variable).startswith(b"{"):
        return variable
    members = split(bytes(variable))
    if "value" not in members and "type" not in members:
        return variable
    return {it.encode_name: members[it.encode_name] for it in kind.fields if it.encode_name in members}
