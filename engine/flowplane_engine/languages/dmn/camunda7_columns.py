"""Gives the values of a column its type, and aggregates them as Camunda 7 does."""

from __future__ import annotations

import re
from contextlib import suppress
from decimal import Decimal
from functools import reduce
from math import isfinite
from operator import add
from typing import Any, Final

from flowplane_engine.languages.dmn.camunda7_dates import read_date
from flowplane_engine.languages.dmn.camunda7_reentry import reenter
from flowplane_engine.languages.dmn.camunda7_values import to_java
from flowplane_engine.languages.feel import Context, EvaluationError, as_text, decode_json, type_name
from flowplane_engine.languages.feel.camunda7 import mark_time
from flowplane_engine.languages.juel.coercion import to_double, to_text
from flowplane_engine.languages.variable_types import fits_type

COLUMN_TYPES: Final = ("string", "boolean", "integer", "long", "double", "date")
_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,30}(\.[0-9]{1,30})?([eE][-+]?[0-9]{1,2})?")
_WHOLE_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,30}")


def convert(value: Any, type_ref: str, context: Context) -> Any:
    """Return a value in the type of its column. Raises `EvaluationError`."""
    if type_ref not in COLUMN_TYPES:
        return value
    # Camunda 7 gives a result of FEEL its class of Java, and converts that.
    value = to_java(value, "", context) if type_ref == "string" else reenter(value, context)
    if value is None:
        return None
    if type_ref == "string":
        return to_text(value, context)
    text = as_text(value)
    if type_ref == "boolean" and text.lower() in ("true", "false"):
        return text.lower() == "true"
    if type_ref == "date" and "T" in text:
        with suppress(ValueError):
            return mark_time(read_date(text, context.clock_zone))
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
