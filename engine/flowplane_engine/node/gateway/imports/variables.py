"""Converts the source's variables as /engine-rest converts those of a client."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.imports.documents import CannotMove
from flowplane_engine.languages.variable_json import split
from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.protocol.camunda7.variables import TypedValue, store_variables
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from flowplane_engine.core.imports.documents import Variable

_FORMAT: Final = "serializationDataFormat"


def encode_variables(variables: list[Variable]) -> bytes:
    """Return one scope's variables for the core. Raises `CannotMove`."""
    try:
        return read_variables(store_variables({it.name: _read_value(it) for it in variables}).decode())
    except Refused as refusal:
        raise CannotMove(refusal.detail) from None


def _read_value(variable: Variable) -> TypedValue:
    unreadable = f"The source cannot read the variable {variable.name!r}"
    if variable.error_message:
        raise CannotMove(f"{unreadable}: {variable.error_message[:500]}")
    value = variable.value
    if variable.deserialized is not None:
        try:
            value = split(variable.deserialized)["value"]
        except KeyError, msgspec.DecodeError, RecursionError:
            raise CannotMove(f"{unreadable}.") from None
    elif bytes(value) != b"null":
        return TypedValue(value, variable.type, variable.value_info)
    details = {name: text for name, text in (variable.value_info or {}).items() if name != _FORMAT}
    return TypedValue(value, variable.type, details)
