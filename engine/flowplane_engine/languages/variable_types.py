"""The types that variables have in Camunda 7, such as Long or Date, which their JSON does not tell.

A scope stores its types beside its variables. On the way there, such as in a command or a signal, the types are the
first member of the variables' JSON object, so that everything which only passes variables on keeps them too.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.variable_json import join, split

if TYPE_CHECKING:
    from collections.abc import Mapping

TYPES_PREFIX: Final = b'{"\\u0000types":'
MAX_TYPE_LENGTH: Final = 1000
# It ends the type of a value whose classes only its JSON has suggested, as in `Integer?`. See `juel.guesses`.
GUESS_MARK: Final = "?"

_MEMBER: Final = "\0types"
_BITS: Final = {"Short": 16, "Integer": 32, "Long": 64}
_WHOLE_NUMBER: Final = re.compile(rb"-?\d{1,19}")
_PATTERNS: Final = {
    "String": re.compile(rb'"'),
    "Boolean": re.compile(rb"true|false"),
    "Double": re.compile(rb'-?\d|"(NaN|-?Infinity)"'),
    "Date": re.compile(rb'"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[-+]\d\d:?\d\d)"'),
    "File": re.compile(rb'\{.*"camunda\.document\.type"', re.DOTALL),
    "Null": re.compile(rb"null"),
}
_decode_types = msgspec.json.Decoder(dict[str, str]).decode


def attach_types(variables: bytes, types: Mapping[str, str]) -> bytes:
    """Return variables with their types. A variable that `types` lacks gets the type that its JSON suggests."""
    members = variables.strip()[1:].lstrip()
    if members == b"}":
        return b"{}"
    return b"%b%b,%b" % (TYPES_PREFIX, join(types), members)


def detach_types(variables: bytes) -> tuple[bytes, dict[str, str] | None]:
    """Return the plain variables, and their types if any are attached."""
    if not variables.startswith(TYPES_PREFIX):
        return variables, None
    fields = split(variables)
    try:
        types = _decode_types(fields.pop(_MEMBER))
    except msgspec.ValidationError:
        return variables, None
    return join(fields), types


def fits_type(value: bytes, type_name: str) -> bool:
    """Return whether a type exists, and can have this JSON value."""
    type_name = type_name.removesuffix(GUESS_MARK)
    if type_name in _BITS:
        limit = 1 << (_BITS[type_name] - 1)
        return value == b"null" or (_WHOLE_NUMBER.fullmatch(value) is not None and -limit <= int(value) < limit)
    if type_name in _PATTERNS:
        return value == b"null" or _PATTERNS[type_name].match(value) is not None
    return type_name == "Json" or (type_name.startswith("Object:") and len(type_name) <= MAX_TYPE_LENGTH)
