"""Converts variables between their stored form and Camunda 7's, as in `{"type": "Long", "value": 5}`."""

from __future__ import annotations

import math
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.records.attachment_rows import REFERENCE_MARK
from flowplane_engine.languages.juel import Stored, hide_members, mark_as_guessed, type_of
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, split
from flowplane_engine.languages.variable_types import GUESS_MARK, MAX_TYPE_LENGTH, attach_types, fits_type
from flowplane_engine.protocol.camunda7.names import read_date, write_date
from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.protocol.types import Json

_TYPES: Final = ("String", "Boolean", "Integer", "Short", "Long", "Double", "Date", "Json", "Object", "File", "Null")
# A value that fits one of these is stored as it came.
_SIMPLE_TYPES: Final = frozenset({"String", "Boolean", "Integer", "Short", "Long"})
_PARSED_TYPES: Final = ("Boolean", "Integer", "Short", "Long", "Double", "Date")
# Unlike JSON, Java reads a plus, leading zeros and a bare point.
_NUMBER: Final = re.compile(r"[-+]?([0-9]{1,40}(\.[0-9]{0,40})?|\.[0-9]{1,40})")
_JSON_FORMAT: Final = "application/json"
_OBJECT: Final = "Object:"
_IS_GUESSED: Final = "hasGuessedClasses"
_NULL: Final = msgspec.Raw(b"null")
_NOT_FINITE: Final = (b'"NaN"', b'"Infinity"', b'"-Infinity"')


class TypedValue(msgspec.Struct, rename="camel", forbid_unknown_fields=True):
    """A variable as a client sends it. Without a type, its JSON decides."""

    value: msgspec.Raw = _NULL
    type: str | None = None
    value_info: dict[str, Any] | None = None


class _FileMetadata(msgspec.Struct, rename="camel"):
    file_name: str | None = None
    content_type: str | None = None
    custom_properties: dict[str, Any] | None = None


class FileReference(msgspec.Struct, rename="camel"):
    """The stored value of a File variable, which the other interfaces know as a reference to a document."""

    mark: str = msgspec.field(name=REFERENCE_MARK)
    document_id: str = ""
    content_hash: str | None = None
    metadata: _FileMetadata = msgspec.field(default_factory=_FileMetadata)

    def describe(self) -> Json:
        """Return the variable's `valueInfo`."""
        details = {
            "filename": self.metadata.file_name or self.document_id,
            "mimeType": self.metadata.content_type,
            "encoding": (self.metadata.custom_properties or {}).get("encoding"),
        }
        return {name: text for name, text in details.items() if text and isinstance(text, str)}


def read_file_reference(value: bytes) -> FileReference | None:
    """Return None for any other value."""
    with suppress(msgspec.DecodeError, RecursionError):
        reference = msgspec.json.decode(value, type=FileReference)
        if reference.document_id:
            return reference
    return None


def store_variables(variables: Mapping[str, TypedValue]) -> bytes:
    """Return variables for a command, with their types attached. Raises `Refused`."""
    if not variables:
        return NO_VARIABLES
    values = {}
    types = {}
    for name, variable in variables.items():
        value, type_name = read_value(name, variable)
        values[name] = msgspec.Raw(value)
        if type_name:
            types[name] = type_name
    return attach_types(join(values), types)


def read_value(name: str, variable: TypedValue) -> tuple[bytes, str]:
    """Return a variable's JSON as it is stored, and its type or "". Raises `Refused`."""
    if "\0" in name:
        raise _refuse(name, "has the character U+0000 in its name")
    value = bytes(variable.value)
    given = variable.type or ""
    if given in _SIMPLE_TYPES and not variable.value_info and fits_type(value, given):
        return value, given
    type_name = _read_type(name, variable)
    if type_name == "File" and read_file_reference(value) is None:
        raise _refuse(name, "is a File, which this request cannot take")
    # A list or an object may come back as a text, which should not show how its client has spaced it.
    value = msgspec.json.format(value, indent=-1)
    if not type_name:
        return value, ""
    with suppress(ValueError, msgspec.DecodeError, RecursionError):
        value = _convert(value, type_name)
        if fits_type(value, type_name):
            is_guessed = (variable.value_info or {}).get(_IS_GUESSED) is True
            return mark_as_guessed(Stored(value, type_name)) if is_guessed else (value, type_name)
    raise _refuse(name, f"has a value that does not fit its type {variable.type}")


def _read_type(name: str, variable: TypedValue) -> str:
    details = variable.value_info or {}
    if details.get("transient"):
        raise _refuse(name, "is transient, but this engine stores every variable")
    if not variable.type:
        return ""
    type_name = variable.type.capitalize()
    if type_name not in _TYPES:
        raise _refuse(name, f"has the type {type_name[:100]}, but this engine has only {', '.join(_TYPES)}")
    if type_name != "Object":
        return type_name
    if details.get("serializationDataFormat") not in (None, _JSON_FORMAT):
        raise _refuse(name, f"must be serialized as {_JSON_FORMAT}, because this engine runs no Java")
    class_name = details.get("objectTypeName") or ""
    if not class_name and variable.value != _NULL:
        raise _refuse(name, "is an Object, so its valueInfo needs an objectTypeName")
    # A client that sends a variable back as it came keeps the classes of its items.
    exact_type = f"{_OBJECT}{details.get('exactTypeName')}"
    type_name = f"{_OBJECT}{class_name}"
    return exact_type if len(exact_type) <= MAX_TYPE_LENGTH and hide_members(exact_type) == type_name else type_name


def _convert(value: bytes, type_name: str) -> bytes:
    """Clients may send a value of any type as a string, and a number in place of a string."""
    if value == b"null":
        return value
    is_text = value.startswith(b'"')
    if type_name == "String":
        if is_text or value.startswith((b"[", b"{")):
            return value
        return msgspec.json.encode(value.decode())
    if is_text and type_name in _PARSED_TYPES:
        text = msgspec.json.decode(value, type=str).strip()
        if text in ("", "null"):
            return b"null"
        if type_name == "Boolean" and text in ("True", "TRUE", "False", "FALSE"):
            return text.lower().encode()
        if type_name != "Date" and _NUMBER.fullmatch(text):
            return msgspec.json.encode(float(text) if type_name == "Double" else int(text))
    if type_name == "Date":
        return msgspec.json.encode(read_date(msgspec.json.decode(value, type=str)))
    if type_name == "Double" and value in _NOT_FINITE:
        return value
    if is_text:
        text = msgspec.json.decode(value, type=str)
        value = bytes(msgspec.json.decode(text.strip(), type=msgspec.Raw))
    if type_name == "Double":
        if not math.isfinite(float(value)):
            raise ValueError("The number is too large.")
        return msgspec.json.encode(float(value))
    return value


def _refuse(name: str, problem: str) -> Refused:
    return Refused(f"The variable {name[:100]!r} {problem}.", RpcStatus.INVALID_ARGUMENT)


def write_variables(variables: bytes, types: Mapping[str, str], *, deserializes: bool = False) -> Json:
    """Return stored variables for a client, by their names."""
    return {
        name: write_value(bytes(value), types.get(name), deserializes=deserializes)
        for name, value in split(variables).items()
    }


def write_output(value: bytes, type_name: str) -> Json:
    """Return an output of a decision. In Camunda 7, a list or a context has no type, and is not serialized."""
    if type_name.startswith(_OBJECT):
        return {"type": None, "value": msgspec.Raw(value), "valueInfo": None}
    return write_value(value, type_name)


def write_value(value: bytes, type_name: str | None, *, deserializes: bool = False) -> Json:
    """Return a variable for a client. Unless that `deserializes`, an Object or Json is a string with JSON in it."""
    if type_name == "File":
        if reference := read_file_reference(value):
            return {"type": type_name, "value": None, "valueInfo": reference.describe()}
        type_name = None
    marked_type = type_name or type_of(value)
    stored_type = marked_type.removesuffix(GUESS_MARK)
    type_name = hide_members(stored_type)
    details: Json = {}
    if type_name.startswith(_OBJECT):
        details = {"objectTypeName": type_name.removeprefix(_OBJECT) or None, "serializationDataFormat": _JSON_FORMAT}
        if type_name != stored_type:
            # Java's readers would refuse this name, but the script worker needs the class of each item.
            details["exactTypeName"] = stored_type.removeprefix(_OBJECT)
        type_name = "Object"
    if marked_type != stored_type:
        details[_IS_GUESSED] = True
    written: object = msgspec.Raw(value)
    if type_name in ("Object", "Json") and not deserializes and value != b"null":
        written = value.decode()
    elif type_name == "Double" and value.lstrip(b"-").isdigit():
        # Another interface has stored a whole number in it.
        written = msgspec.Raw(value + b".0")
    elif type_name == "Date" and value != b"null":
        try:
            written = write_date(msgspec.json.decode(value))
        except ValueError:
            # Another interface has stored a day that no calendar has, which would make a client drop its task.
            type_name = "String"
    return {"type": type_name, "value": written, "valueInfo": details}
