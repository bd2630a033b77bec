"""Converts between stored variables, the evaluator's values, and the values of FEEL."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any, Final, NamedTuple
from uuid import UUID

import msgspec

from flowplane_engine.languages.feel import Context, EvaluationError, decode_json, encode_json, parse_temporal
from flowplane_engine.languages.juel.coercion import refuse_conversion, write_double
from flowplane_engine.languages.juel.inference import infer_type
from flowplane_engine.languages.juel.java_times import Constant, JavaTime, write_time
from flowplane_engine.languages.juel.moments import from_millis, read_iso, write_iso
from flowplane_engine.languages.juel.object_types import (
    ANY,
    CLASSES,
    LONGS,
    OBJECT,
    VALUE_CLASSES,
    ObjectType,
    has_guesses,
    read_object_type,
)
from flowplane_engine.languages.juel.own_classes import is_evident
from flowplane_engine.languages.juel.value_classes import KINDS, read_value
from flowplane_engine.languages.juel.values import (
    SPIN_LIST,
    BigInteger,
    Date,
    Float,
    Json,
    Long,
    Short,
    TypedArray,
    TypedList,
    TypedMap,
    TypedSet,
    TypedValue,
    fits,
    name_type,
)
from flowplane_engine.languages.variable_json import join, split_list
from flowplane_engine.languages.variable_types import GUESS_MARK, MAX_TYPE_LENGTH, fits_type

_OBJECTS: Final = {
    "List": "Object:java.util.ArrayList",
    "Map": "Object:java.util.LinkedHashMap",
    **{kind: stored_type for stored_type, kind in KINDS.items()},
}
# An Object may hold a value that has a type of its own, as a long text must. An expression gives it that type.
UNWRAPPED_TYPES: Final = {OBJECT + name: kind for kind, name in CLASSES.items() if kind not in VALUE_CLASSES}
# The numbers of these classes have more digits than a Double, or fewer.
_NEEDS_DIGITS: Final = re.compile(r"java\.math\.BigDecimal|java\.time\.|java\.lang\.Float|\[F")
_decode_with_digits: Final = msgspec.json.Decoder(float_hook=str.encode).decode
_TYPES_BY_FIRST_BYTE: Final = {
    b'"': "String",
    b"t": "Boolean",
    b"f": "Boolean",
    b"n": "Null",
    b"[": _OBJECTS["List"],
    b"{": _OBJECTS["Map"],
}
_TYPES_WITH_LONGS: Final = {
    "Integer": "Long",
    _OBJECTS["List"]: OBJECT + ObjectType("java.util.ArrayList", (ANY,), LONGS.members).write(),
    _OBJECTS["Map"]: OBJECT
    + ObjectType("java.util.LinkedHashMap", (ObjectType(CLASSES["String"]), ANY), LONGS.members).write(),
}
_NUMBERS: Final = {"Long": Long, "Short": Short, "Double": float}
# The types of single values that JSON suggests, although an application's class may declare another.
_GUESSABLE: Final = ("String", "Integer", "Long", "Double")
# A number with this many characters is beyond a Long, whatever follows.
_BEYOND_LONG: Final = 21


class Stored(NamedTuple):
    """A variable as it is stored.

    Attributes:
        json: The value. That of a Json or an Object is not wrapped in a string, and that of a Date is ISO 8601.
        type: Camunda 7's name of the type, such as `Long` or `Object:java.util.ArrayList`. If it is empty, `type_of`
            decides.
    """

    json: bytes
    type: str = ""


def type_of(json: bytes) -> str:
    """Return the type of a value that was stored without one."""
    text = json.strip()
    if text[:1] in _TYPES_BY_FIRST_BYTE:
        return _TYPES_BY_FIRST_BYTE[text[:1]]
    if not text.lstrip(b"-").isdigit():
        return "Double"
    name = name_type(int(text[:_BEYOND_LONG]))
    return _OBJECTS.get(name, name)


def list_items(collection: Stored) -> list[Stored]:
    """Return the items of a stored list, each with its type."""
    items = split_list(collection.json)
    if collection.type in (SPIN_LIST, "Json"):
        return [Stored(item, "Json") for item in items]
    known = read_object_type(collection.type)
    typed = [type_item(item, known.find_item(position)) for position, item in enumerate(items)]
    return list(map(mark_as_guessed, typed)) if has_guesses(collection.type) else typed


def type_item(json: bytes, known: ObjectType) -> Stored:
    """Return a part of a collection or of an object as a variable would hold it."""
    if known is LONGS:
        return Stored(json, _TYPES_WITH_LONGS.get(type_of(json), ""))
    if known.is_own_class and json[:1] not in b"[{":
        # An enum is its name.
        return Stored(json)
    if known.stored_type == "Date" and type_of(json) in ("Integer", "Long"):
        return Stored(join(to_plain(_apply_to_item(int(json), known))), "Date")
    return Stored(json, known.stored_type)


def mark_as_guessed(stored: Stored) -> Stored:
    """Return a value whose type says that it may have other classes in Camunda 7."""
    stored_type = stored.type or type_of(stored.json)
    is_collection = stored_type.startswith(OBJECT) and stored_type != SPIN_LIST and stored.json[:1] in b"[{"
    is_evident_text = stored_type == "String" and is_evident(stored.json.decode())
    if has_guesses(stored_type) or is_evident_text or not (is_collection or stored_type in _GUESSABLE):
        return stored
    return Stored(stored.json, stored_type + GUESS_MARK)


def _mark_result(stored: Stored, context: Context) -> Stored:
    return mark_as_guessed(stored) if context.guesses_classes else stored


def load(stored: Stored) -> Any:
    """Return the value of a stored variable. The fields of an own class stay their JSON until `fields` reads one."""
    stored_type = stored.type.removesuffix(GUESS_MARK)
    if not stored_type.startswith(OBJECT):
        return _apply_type(msgspec.json.decode(stored.json), stored_type)
    if stored_type in UNWRAPPED_TYPES:
        return _apply_to_item(msgspec.json.decode(stored.json), read_object_type(stored_type))
    if _NEEDS_DIGITS.search(stored_type):
        return _read_doubles(_apply_type(_decode_with_digits(stored.json), stored_type))
    return _apply_type(msgspec.json.decode(stored.json), stored_type)


def _read_doubles(value: Any) -> Any:
    """Turn the digits that no class has taken into Doubles."""
    if isinstance(value, list):
        value[:] = map(_read_doubles, value)
    elif isinstance(value, dict):
        value.update({key: _read_doubles(item) for key, item in value.items()})
    return float(value) if type(value) is bytes else value


def _apply_type(value: Any, stored_type: str) -> Any:
    if value is None or not stored_type:
        return value
    if stored_type == "Json":
        return Json(value)
    if stored_type in _NUMBERS and type(value) is int:
        return _NUMBERS[stored_type](value)
    if stored_type == "Date" and type(value) is str:
        return Date(read_iso(value))
    if stored_type == "Date" and type(value) is int:
        # That is how Jackson writes a Date by default.
        return Date(from_millis(value))
    if stored_type in KINDS:
        return read_value(KINDS[stored_type], value)
    if stored_type == SPIN_LIST and type(value) is list:
        return TypedList([_apply_type(item, "Json") for item in value], stored_type)
    if type(value) is dict:
        known = read_object_type(stored_type)
        return TypedMap(_apply_to_entries(value, known), stored_type, known.origins)
    if type(value) is list:
        known = read_object_type(stored_type)
        if not known.has_evident_items:
            value = [_apply_to_item(item, known.find_item(position)) for position, item in enumerate(value)]
        if known.is_array:
            return TypedArray(value, stored_type)
        return (TypedSet if known.is_set else TypedList)(value, stored_type)
    return value


def _apply_to_entries(entries: dict[str, Any], known: ObjectType) -> dict[Any, Any]:
    # The argument of an application's generic class need not be the class of its properties.
    if known.has_evident_items or (known.is_own_class and not known.members):
        return entries
    items = [_apply_to_item(item, known.find_item(key)) for key, item in entries.items()]
    if known.key_type and all(fits_type(key.encode(), known.key_type) and key != "null" for key in entries):
        return dict(zip((_apply_type(int(key), known.key_type) for key in entries), items, strict=True))
    return dict(zip(entries, items, strict=True))


def _apply_to_item(item: Any, known: ObjectType) -> Any:
    """A change through another interface keeps a collection's type, so an item may no longer fit its class."""
    if known is LONGS:
        return _read_longs(item)
    if isinstance(item, list | dict) and not known.stored_type.startswith(OBJECT):
        return item
    try:
        return _apply_type(item, known.stored_type)
    except ValueError, OverflowError:
        return item


def _read_longs(value: Any) -> Any:
    if type(value) is list:
        return TypedList([_read_longs(item) for item in value])
    if type(value) is dict:
        return TypedMap({key: _read_longs(item) for key, item in value.items()})
    return Long(value) if type(value) is int and fits(value, 64) else value


def store(value: Any, context: Context) -> Stored:
    """Return a value as a variable holds it, with its type."""
    if isinstance(value, TypedValue):
        context.spend(0, len(value.json))
        return Stored(value.json, value.stored_type)
    json = encode_json(to_plain(value))
    context.spend(0, len(json))
    if isinstance(value, TypedList | TypedMap) and (stored_type := value.stored_type or _name_classes(value, context)):
        return _mark_result(Stored(json, stored_type), context)
    if isinstance(value, datetime):
        return Stored(json, "Date")
    name = name_type(value)
    return _mark_result(Stored(json, _OBJECTS.get(name, name)), context)


def store_list(items: list[Stored], context: Context) -> Stored:
    """Return an ArrayList of stored values, whose type names the classes that their JSON does not tell."""
    json = join([msgspec.Raw(item.json) for item in items])
    stored_type = _OBJECTS["List"]
    if not all(map(_is_evident, items)):
        stored_type = _name_classes(TypedList(list(map(_load_item, items))), context) or stored_type
    return _mark_collection(Stored(json, stored_type), items)


def store_map(entries: dict[str, Stored], stored_type: str, context: Context) -> Stored:
    """Like `store_list`, for a map of a type such as `Object:java.util.HashMap`."""
    json = join({key: msgspec.Raw(item.json) for key, item in entries.items()})
    if not all(map(_is_evident, entries.values())):
        loaded = TypedMap({key: _load_item(item) for key, item in entries.items()}, stored_type)
        stored_type = _name_classes(loaded, context) or stored_type
    return _mark_collection(Stored(json, stored_type), entries.values())


def _mark_collection(stored: Stored, items: Iterable[Stored]) -> Stored:
    return mark_as_guessed(stored) if any(item.type.endswith(GUESS_MARK) for item in items) else stored


def _load_item(item: Stored) -> Any:
    """Return a value whose class describes the item."""
    try:
        return load(item)
    except ValueError, OverflowError, RecursionError:
        # No expression can read this item either, so any class will do.
        return ""


def _is_evident(item: Stored) -> bool:
    if item.type.startswith(OBJECT):
        return not read_object_type(item.type).stored_type
    item_type = item.type.removesuffix(GUESS_MARK)
    return item_type not in CLASSES or item_type == type_of(item.json)


def _name_classes(value: TypedList | TypedMap, context: Context) -> str:
    stored_type = infer_type(value, context).stored_type
    if len(stored_type) > MAX_TYPE_LENGTH:
        raise EvaluationError(
            f"the result mixes more classes than a type of {MAX_TYPE_LENGTH:,} characters can name: "
            "give its items one class, such as by the type of a decision's output, or by string() for its times"
        )
    return stored_type


def to_plain(value: Any) -> Any:
    """Return a value for a JSON encoder."""
    match value:
        case Long() | Short() | BigInteger():
            return int(value)
        case float() if not math.isfinite(value):
            raise EvaluationError(f"the result is {write_double(value)}, which a variable cannot hold")
        case Float():
            return msgspec.Raw(write_double(value))
        case Decimal():
            return msgspec.Raw(str(value))
        case UUID():
            return str(value)
        case JavaTime():
            return write_time(value, with_seconds=True)
        case Constant():
            return value.text
        case Json():
            return value.value
        case Date():
            return write_iso(value.moment)
        case datetime():
            return write_iso(value.astimezone(UTC))
        case TypedList():
            return [to_plain(item) for item in value]
        case TypedMap():
            return {str(key): to_plain(item) for key, item in value.items()}
        case None | str() | int() | float() | list() | dict():
            return value
    raise refuse_conversion(value, "a variable")


def to_feel(value: Any, context: Context) -> Any:
    """Return a value as FEEL has it, which is what the rest of the engine works with."""
    if value is None or type(value) in (bool, str):
        return value
    if isinstance(value, Date | datetime):
        return parse_temporal(to_plain(value))
    return decode_json(store(value, context).json)
