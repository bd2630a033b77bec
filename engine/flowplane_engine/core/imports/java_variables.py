"""Converts Java-serialized values and collections to JSON with a type, so that each expression keeps its result.

The serialized bytes give the values and their classes. The source's own JSON gives the order of hashed collections,
which depends on the release of Java that reads the bytes. A collection whose order changes from one reading to the next
is sorted, since a commit would otherwise find its instance changed each time.
"""

from __future__ import annotations

import struct
from base64 import b64decode
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.flow.command_limits import MAX_WRITTEN_BYTES
from flowplane_engine.core.imports.java_classes import (
    MAX_VALUES,
    TOO_MANY_VALUES,
    Collection,
    name_class,
    open_collection,
)
from flowplane_engine.core.imports.java_streams import JavaObject, NotConvertible, read_stream
from flowplane_engine.core.imports.java_values import is_single, read_single
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.juel.coercion import write_double
from flowplane_engine.languages.juel.inference import infer_type
from flowplane_engine.languages.juel.moments import from_millis, read_iso
from flowplane_engine.languages.juel.object_types import CLASSES, MAX_DEPTH, OBJECT, VALUE_CLASSES
from flowplane_engine.languages.juel.stored import Stored, load, to_plain
from flowplane_engine.languages.juel.values import Date, TypedArray, TypedList, TypedMap, name_type
from flowplane_engine.languages.variable_json import join
from flowplane_engine.languages.variable_types import MAX_TYPE_LENGTH

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.imports.documents import Instance, Variable

_JAVA_FORMAT: Final = "application/x-java-serialized-object"
_JSON_FORMAT: Final = "application/json"
_KEY_TYPES: Final = ("String", "Short", "Integer", "Long")
_ADVICE: Final = "Store it as JSON in the source, or leave the instance there."
# The importer lets the source read only collections of Java's own classes.
_NOT_SHOWN: Final = object()
_decode_shown: Final = msgspec.json.Decoder(float_hook=msgspec.Raw).decode


class _Room:
    """The bytes of JSON that a tree's variables may still become. A short stream can refer to one text many times."""

    def __init__(self) -> None:
        self._left = MAX_WRITTEN_BYTES

    def take(self, size: int) -> None:
        self._left -= size
        if self._left < 0:
            raise NotConvertible(f"takes its instance beyond {MAX_WRITTEN_BYTES // MEGABYTE} MB as JSON")


def convert_variables(document: Instance) -> None:
    """Give each Object of a tree that is not JSON its JSON and its type, or else a `refusal`."""
    room = _Room()
    for instance in document.walk():
        for variable in instance.variables:
            data_format = (variable.value_info or {}).get("serializationDataFormat")
            has_content = variable.deserialized is not None or bytes(variable.value) != b"null"
            if data_format not in (None, _JSON_FORMAT) and has_content and not variable.error_message:
                _convert_variable(variable, str(data_format), room)
            elif CLASSES["BigDecimal"] in str((variable.value_info or {}).get("objectTypeName")):
                _restore_places(variable)


def _restore_places(variable: Variable) -> None:
    """Spin writes the BigDecimal 100.00 as 1E+2, and reads that as the Double 100.0. The places decide a quotient."""

    def respell(number: str) -> msgspec.Raw:
        text = write_double(float(number))
        return msgspec.Raw(text if Decimal(text) == Decimal(number) else number)

    # An invalid value refuses its instance later.
    with suppress(msgspec.DecodeError, ArithmeticError, RecursionError):
        value = msgspec.json.Decoder(float_hook=respell).decode(msgspec.json.decode(variable.value, type=str))
        variable.value = msgspec.Raw(join(join(value).decode()))


def _convert_variable(variable: Variable, data_format: str, room: _Room) -> None:
    subject = f"The variable {variable.name!r}"
    if bytes(variable.value) == b"null":
        variable.refusal = f"{subject} came without the classes of its items. Import it with flowctl 0.4.0 or later."
        return
    class_name = name_class(str((variable.value_info or {}).get("objectTypeName")))
    if data_format != _JAVA_FORMAT:
        variable.refusal = f"{subject} holds a {class_name} as {data_format[:100]}, which a cluster lacks. {_ADVICE}"
        return
    try:
        content = b64decode(msgspec.json.decode(variable.value, type=str))
        shown = _NOT_SHOWN if variable.deserialized is None else _decode_shown(variable.deserialized)["value"]
        stored = _convert_stream(content, shown, room)
    except NotConvertible as error:
        reason = f"{error}, so an expression could get another result in a cluster"
    except (
        ValueError,
        LookupError,
        TypeError,
        AttributeError,
        ArithmeticError,
        RecursionError,
        struct.error,
        msgspec.DecodeError,
    ):
        # The bytes do not have their classes' known form, or the source shows another value than they hold.
        reason = "has a form that a cluster cannot read"
    else:
        variable.value = msgspec.Raw(b"null")
        variable.deserialized = join({"value": stored.json.decode()}).decode()
        variable.value_info = {"objectTypeName": stored.type.removeprefix(OBJECT)}
        return
    owner = "" if class_name in reason else f" Its class is {class_name}."
    variable.refusal = f"{subject} {reason}.{owner} {_ADVICE}"


def list_changes(variable: Variable) -> Iterator[str]:
    """Yield a warning for each thing that a worker may notice of a conversion."""
    subject = f"The Java object {variable.name!r}"
    classes = str((variable.value_info or {}).get("objectTypeName") or "")
    if variable.deserialized is None:
        return
    yield f"{subject} becomes JSON."
    if "{" in classes:
        yield f"{subject} mixes classes. Expressions keep them, but a worker may get plain numbers and texts instead."
    if "java.time." in classes:
        yield (
            f"{subject} holds a value of java.time. A Java worker needs Jackson's JavaTimeModule to read it, "
            "and gets an offset or a zone only without ADJUST_DATES_TO_CONTEXT_TIME_ZONE."
        )


def _convert_stream(content: bytes, shown: Any, room: _Room) -> Stored:
    """Return a serialized value as a variable holds it. `shown` is the source's JSON. Raises `NotConvertible`."""
    converter = _Converter(room)
    value = converter.convert(read_stream(content), shown, 0)
    if converter.lacks_order:
        raise NotConvertible("holds a hashed collection whose order the source does not show")
    if not isinstance(value, list | dict):
        return Stored(join(to_plain(value)), OBJECT + CLASSES[name_type(value)])
    try:
        stored_type = OBJECT + infer_type(value, Context({}, 0, steps=10 * MAX_VALUES)).write()
    except EvaluationError:
        stored_type = ""
    if not stored_type or len(stored_type) > MAX_TYPE_LENGTH:
        raise NotConvertible(f"mixes more classes than a type of {MAX_TYPE_LENGTH:,} characters can name")
    return Stored(join(to_plain(value)), stored_type)


class _Converter:
    """Counts the values, because a short stream can refer to one collection many times.

    Attributes:
        lacks_order: whether it had to guess an order. It goes on then, since an unknown class is the clearer reason.
    """

    def __init__(self, room: _Room) -> None:
        self.lacks_order = False
        self._count = 0
        self._room = room

    def convert(self, found: Any, shown: Any, depth: int) -> Any:
        self._count += 1
        if self._count > MAX_VALUES:
            raise NotConvertible(TOO_MANY_VALUES)
        if is_single(found):
            value = read_single(found)
            if isinstance(value, int | Decimal):
                self._room.take(len(str(value)))
            return value
        if depth >= MAX_DEPTH:
            raise NotConvertible(f"is nested more than {MAX_DEPTH} levels deep")
        collection = open_collection(found)
        if len(collection.parts) > 2 * MAX_VALUES:
            raise NotConvertible(TOO_MANY_VALUES)
        # This comes before anything copies a text, as the sorting of a set does.
        self._room.take(sum(1 + len(part) if isinstance(part, str) else 1 for part in collection.parts))
        is_shown = shown is not _NOT_SHOWN
        if collection.is_hashed and not is_shown:
            self.lacks_order |= len(collection.parts) > (2 if collection.is_map else 1)
            collection = collection._replace(is_hashed=False)
        stored_type = OBJECT + collection.class_name
        if collection.is_map:
            entries = _read_entries(collection, shown).items()
            converted = {
                key: self.convert(it, shown[str(key)] if is_shown else shown, depth + 1) for key, it in entries
            }
            return TypedMap(converted, stored_type)
        parts = _order_set(collection.parts, shown) if collection.is_hashed else collection.parts
        shown_parts = shown if is_shown else [shown] * len(parts)
        items = [self.convert(*it, depth + 1) for it in zip(parts, shown_parts, strict=True)]
        if collection.name == "TreeSet" and any(type(it) is Decimal for it in items):
            raise NotConvertible("holds a java.util.TreeSet of java.math.BigDecimal, for which 1.5 equals 1.50")
        if collection.is_array:
            return TypedArray(items, stored_type)
        return TypedList(sorted(items, key=_identify) if collection.is_shuffled else items, stored_type)


def _read_entries(collection: Collection, shown: dict[str, Any]) -> dict[Any, Any]:
    """Return a map's keys in their order, each with its serialized value."""
    keys = [read_single(it) if is_single(it) else it for it in collection.parts[::2]]
    key_types = set(map(name_type, keys))
    if len(key_types) > 1 or not key_types.issubset(_KEY_TYPES):
        names = {name_class(it.class_name) if isinstance(it, JavaObject) else name_type(it) for it in keys}
        found = ", ".join(sorted(names)[:3])
        raise NotConvertible(
            f"holds a map whose keys are not all Strings, all Longs, all Integers or all Shorts ({found})"
        )
    entries = list(zip(keys, collection.parts[1::2], strict=True))
    if collection.is_shuffled:
        entries.sort(key=itemgetter(0))
    elif collection.is_hashed:
        positions = {key: position for position, key in enumerate(shown)}
        entries.sort(key=lambda entry: positions[str(entry[0])])
    return dict(entries)


def _order_set(parts: list[Any], shown: list[Any]) -> list[Any]:
    """Return a hashed set's serialized items in the source's order."""
    if len(parts) == 1:
        return parts
    # JSON writes Longs like Integers, and Dates like texts.
    by_json = {_identify(read_single(it)): it for it in parts if is_single(it)}
    if len(by_json) < len(parts):
        for part in parts:
            if not is_single(part):
                # An unknown class is the clearer reason.
                open_collection(part)
        raise NotConvertible("holds a hashed set of collections, or of equal numbers with different classes")
    kinds = sorted({kind for kind, _ in by_json})
    ordered = []
    for item in shown:
        candidates = [identity for identity in _identify_shown(item, kinds) if identity in by_json]
        if not candidates:
            raise NotConvertible(
                f"holds a hashed set whose order is unknown ({', '.join(filter(None, kinds)) or 'values'})"
            )
        ordered.append(by_json.pop(candidates[0]))
    if by_json:
        raise ValueError("The source shows fewer items.")
    return ordered


def _identify(value: Any) -> tuple[str, bytes]:
    kind = name_type(value)
    if kind == "ZonedDateTime":
        # The source shows only its offset.
        value = replace(value, zone="")
    return kind if kind == "Date" or kind in VALUE_CLASSES else "", join(to_plain(value))


def _identify_shown(item: Any, kinds: list[str]) -> Iterator[tuple[str, bytes]]:
    """Yield each item of a set that the source could show in this way."""
    for kind in kinds:
        if kind == "Date":
            with suppress(ValueError, TypeError):
                yield _identify(Date(read_iso(item) if isinstance(item, str) else from_millis(item)))
        else:
            yield _identify(load(Stored(join(item), kind and OBJECT + CLASSES[kind])))
