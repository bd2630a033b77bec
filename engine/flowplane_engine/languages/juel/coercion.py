"""Converts a value to the type that an operator or a method needs, by the rules of Java's expression language."""

from __future__ import annotations

import math
import re
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

import msgspec

from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.feel.java.texts import BLANKS
from flowplane_engine.languages.juel.java_times import Constant, JavaTime, write_time
from flowplane_engine.languages.juel.moments import format_moment, in_zone, to_millis, write_iso
from flowplane_engine.languages.juel.object_types import read_object_type
from flowplane_engine.languages.juel.own_classes import check_method, find_classes
from flowplane_engine.languages.juel.values import (
    Date,
    Float,
    Json,
    TypedMap,
    fits,
    is_number,
    is_whole,
    make_float,
    name_type,
    wrap,
)

_CHARACTERS_PER_STEP: Final = 50
_WHOLE: Final = re.compile(r"[-+]?\d{1,100}")
_DOUBLE: Final = re.compile(r"[-+]?(?:NaN|Infinity|(?:\d++\.?\d*+|\.\d++)(?:[eE][-+]?\d++)?[dDfF]?)", re.ASCII)


def spend_on_texts(context: Context, *values: Any) -> None:
    """Charge one pass over each of the values that is a text."""
    for value in values:
        if isinstance(value, str | bytes):
            context.spend(len(value) // _CHARACTERS_PER_STEP)


def refuse_conversion(value: Any, target: str) -> EvaluationError:
    """Return the error for a value that cannot become the target type."""
    if type(value) is str:
        return EvaluationError(f"the String {value[:40]!r} cannot be converted to {target}")
    return EvaluationError(f"a value of type {name_type(value)} cannot be converted to {target}")


def check_own_method(value: Any, method: str, context: Context) -> None:
    """Raise `EvaluationError` if a value is an object of the application, whose class may override this method."""
    if type(value) is TypedMap:
        check_method(read_object_type(value.stored_type), method, find_classes(context.platform))


def to_boolean(value: Any) -> bool:
    """Convert to a Boolean. Every string other than "true" is false."""
    if value is None or type(value) is bool:
        return bool(value)
    if type(value) is str:
        return len(value) == len("true") and value.lower() == "true"
    raise refuse_conversion(value, "Boolean")


def to_whole(value: Any, bits: int = 64) -> int:
    """Convert to a Long, or with 32 bits to an Integer."""
    if is_whole(value) or type(value) is Decimal:
        return wrap(int(value), bits)
    if value is None or value == "":
        return 0
    if type(value) in (float, Float):
        if math.isnan(value):
            return 0
        half = 1 << bits - 1
        return int(max(-half, min(half - 1, value)))
    if type(value) is str and _WHOLE.fullmatch(value) and fits(int(value), bits):
        return int(value)
    raise refuse_conversion(value, "Long" if bits == 64 else "Integer")


def to_double(value: Any) -> float:
    """Convert to a Double."""
    if is_number(value):
        return float(value)
    if value is None or value == "":
        return 0.0
    if type(value) is str and (found := _DOUBLE.fullmatch(value.strip(BLANKS))):
        return float(found[0].rstrip("dDfF"))
    raise refuse_conversion(value, "Double")


def to_text(value: Any, context: Context) -> str:
    """Convert to a String. Null becomes the empty string."""
    if type(value) is str:
        return value
    return "" if value is None else _write(value, context)


def _write(value: Any, context: Context) -> str:
    match value:
        case None | bool():
            text = msgspec.json.encode(value).decode()
        case str() | int() | Decimal() | UUID():
            text = str(value)
        case float():
            text = write_double(value)
        case JavaTime():
            text = write_time(value)
        case Constant():
            text = value.text
        case list():
            text = "[" + ", ".join([_write(item, context) for item in value]) + "]"
        case dict():
            check_own_method(value, "toString", context)
            text = "{" + ", ".join([f"{key}={_write(item, context)}" for key, item in value.items()]) + "}"
        case Date():
            text = format_moment(in_zone(to_millis(value.moment), context.zone), "EEE MMM dd HH:mm:ss z y")
        case datetime():
            text = write_iso(value)
        case Json():
            text = _write_json(value.value, context)
        case _:
            raise refuse_conversion(value, "String")
    context.spend(1, len(text))
    return text


def _write_json(value: Any, context: Context) -> str:
    return msgspec.json.encode(_write_fractions(value, context)).decode()


def _write_fractions(value: Any, context: Context) -> Any:
    """The encoder has no hook for the format of its numbers."""
    if type(value) is list:
        return [_write_fractions(item, context) for item in value]
    if type(value) is dict:
        return {key: _write_fractions(item, context) for key, item in value.items()}
    return msgspec.Raw(_write(value, context)) if isinstance(value, float | Decimal) else value


def write_double(number: float) -> str:
    """Write a Double or a Float as Java does, such as 1.0E7."""
    if type(number) is Float:
        number = _shorten_float(number)
    if not math.isfinite(number):
        return str(Decimal(number))
    if number == 0 or 1e-3 <= abs(number) < 1e7:
        return repr(number)
    exact = Decimal(repr(number))
    digits = "".join(map(str, exact.as_tuple().digits)).rstrip("0")
    sign = "-" if number < 0 else ""
    return f"{sign}{digits[0]}.{digits[1:] or '0'}E{exact.adjusted()}"


def _shorten_float(number: Float) -> float:
    """Return the Double with the fewest digits that identify a Float. Java writes at least two."""
    for places in range(1, 8):
        shorter = float(f"{number:.{places}e}")
        with suppress(OverflowError):
            if make_float(shorter) == number:
                return shorter
    return float(f"{number:.8e}")
