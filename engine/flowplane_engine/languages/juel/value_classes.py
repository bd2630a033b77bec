"""Reads the Objects that are single values of Java's own classes, such as a BigDecimal, from their JSON."""

from __future__ import annotations

from contextlib import suppress
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.java_times import TIME_KINDS, read_constant, read_numbers, read_time
from flowplane_engine.languages.juel.object_types import OBJECT, VALUE_CLASSES
from flowplane_engine.languages.juel.values import BigInteger, make_decimal, make_float

# The name of each class, by the type of its variables.
KINDS: Final = {OBJECT + class_name: kind for kind, class_name in VALUE_CLASSES.items()}


def read_value(kind: str, plain: Any) -> Any:
    """Return a value of a class from decoded JSON, in which a fraction is a `Decimal` or the bytes of its digits.

    Any JSON fits an Object, so what is no such value stays as it is.
    """
    with suppress(ValueError, ArithmeticError, EvaluationError):
        return _read(kind, plain)
    return plain


def _read(kind: str, plain: Any) -> Any:
    number = plain
    if isinstance(plain, bytes | Decimal):
        number = make_decimal(Decimal(plain.decode() if isinstance(plain, bytes) else plain))
    if kind in TIME_KINDS:
        return read_time(kind, plain) if type(plain) is str else read_numbers(kind, number)
    if kind == "BigDecimal":
        return make_decimal(Decimal(number)) if type(number) in (int, Decimal) else plain
    if kind == "BigInteger":
        return BigInteger(plain) if type(plain) is int else plain
    if kind == "Float":
        # A Decimal has no negative zero.
        return make_float(float(plain)) if type(number) in (int, Decimal) else plain
    if type(plain) is not str:
        return plain
    return UUID(plain) if kind == "UUID" else read_constant(kind, plain)
