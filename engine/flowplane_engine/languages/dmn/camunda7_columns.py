"""Gives the values of a column its type, and aggregates them as Camunda 7 does."""

from __future__ import annotations

import re
from contextlib import suppress
from decimal import Decimal
from functools import reduce
from math import isfinite
from operator import add, is_
from typing import Any, Final

from flowplane_engine.languages.dmn.camunda7_dates import read_date
from flowplane_engine.languages.dmn.camunda7_values import to_java
from flowplane_engine.languages.feel import Context, EvaluationError, as_text, decode_json, type_name
from flowplane_engine.languages.feel.camunda7 import mark_time, round_to_double
from flowplane_engine.languages.feel.functions.contexts import merge
from flowplane_engine.languages.feel.temporal import Temporal, Time
from flowplane_engine.languages.juel import JuelExpression
from flowplane_engine.languages.juel.coercion import to_double, to_text
from flowplane_engine.languages.juel.values import fits
from flowplane_engine.languages.variable_types import fits_type

COLUMN_TYPES: Final = ("string", "boolean", "integer", "long", "double", "date")
_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,30}(\.[0-9]{1,30})?([eE][-+]?[0-9]{1,2})?")
_WHOLE_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,30}")
_ITEM_SIZE: Final = 5


def convert(value: Any, type_ref: str, formula: object, context: Context) -> Any:
    """Return the value of a formula as FEEL gets it back from a column of this type. Raises `EvaluationError`."""
    if not isinstance(formula, JuelExpression):
        value = _leave_feel(value, context)
    if value is None or type_ref not in COLUMN_TYPES:
        return value
    if type_ref == "string":
        return to_text(to_java(value, "", context), context)
    text = as_text(value)
    if type_ref == "boolean" and text.lower() in ("true", "false"):
        return text.lower() == "true"
    if type_ref == "date" and "T" in text:
        with suppress(ValueError):
            return read_date(text, context.clock_zone)
    if type_ref == "double" and text and type_name(value) in ("number", "string"):
        with suppress(EvaluationError):
            if isfinite(number := to_double(text)):
                return Decimal(repr(number))
    if (
        type_ref in ("integer", "long")
        and _WHOLE_NUMBER.fullmatch(text)
        and fits_type(b"%d" % int(text), type_ref.title())
    ):
        return int(text)
    raise EvaluationError(f"{text[:100]!r} is no value of the type {type_ref}")


def _leave_feel(value: Any, context: Context) -> Any:
    """Camunda 7 gives each result of FEEL a class of Java, which loses some of what FEEL knows.

    A list or a context that loses nothing stays the same one, because its identity tells which object it stands for.
    """
    kind = type(value)
    if value is None or kind is str or kind is bool or (kind is int and fits(value, 64)):
        return value
    if kind is list:
        context.spend(0, _ITEM_SIZE * len(value))
        items = [_leave_feel(item, context) for item in value]
        return value if all(map(is_, items, value, strict=True)) else items
    if kind is dict:
        return _leave_with_context(value, context)
    if kind is Time and type(value.zone) is str:
        return mark_time(Time(value.nanosecond, value.offset))
    if type_name(value) != "number":
        # Java has no class for a range or a function.
        return value if isinstance(value, Temporal) else None
    if value == int(value) and fits(int(value), 64):
        return int(value)
    try:
        return round_to_double(value)
    except ArithmeticError:
        raise EvaluationError("the result is beyond the range of a Double") from None


def _leave_with_context(entries: dict[str, Any], context: Context) -> dict[str, Any]:
    context.spend(0, _ITEM_SIZE * len(entries))
    objects = context.objects
    changed = {}
    for key, item in entries.items():
        # The field of an object is Java's already.
        is_field = objects is not None and objects.find_owner(entries, key) is not None
        if not is_field and (found := _leave_feel(item, context)) is not item:
            changed[key] = found
    return merge(context, [entries, changed]) if changed else entries


def read_aggregated(values: list[Any]) -> list[Any]:
    """Return the values of an aggregation. A text counts as its number, and one fraction makes Doubles of them all."""
    numbers = [decode_json(str(Decimal(it)).encode()) if _is_number_text(it) else it for it in values]
    if all(type_name(it) == "number" for it in numbers) and any(type(it) is not int for it in numbers):
        return list(map(Decimal, numbers))
    return numbers


def add_doubles(numbers: list[Decimal]) -> Decimal:
    """Add as Java does, which rounds after each step. Raises `EvaluationError`."""
    total = reduce(add, map(float, numbers))
    if not isfinite(total):
        raise EvaluationError("the sum is beyond the range of a Double")
    return Decimal(repr(total))


def _is_number_text(value: Any) -> bool:
    return type(value) is str and _NUMBER.fullmatch(value) is not None
