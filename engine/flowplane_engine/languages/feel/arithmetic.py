"""Exact 34-digit numbers, as the standard requires, and arithmetic on all types that support it."""

from __future__ import annotations

import decimal
import operator
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from flowplane_engine.languages.feel import temporal_arithmetic
from flowplane_engine.languages.feel.temporal import MonthsDuration, Temporal, TimeDuration

# Always used by name: decimal.setcontext() would hold for one thread only.
DECIMAL128 = decimal.Context(
    prec=34,
    rounding=decimal.ROUND_HALF_EVEN,
    Emin=-6143,
    Emax=6144,
    traps=[decimal.DivisionByZero, decimal.InvalidOperation, decimal.Overflow],
)
_MAX_INTEGER = 10**34


class PaddedNumber(Decimal):
    """A number that ends in zeros after its point, such as 5.00. Only `string()` writes them."""

    __slots__ = ()


Number = int | Decimal
NUMBER_TYPES = frozenset((int, Decimal, PaddedNumber))
"""Exact types: Python's bool is an int, but not a number here."""

Operation = Callable[[Any, Any], Any]


def simplify(number: Decimal) -> Number:
    """Make a whole number an int: faster, usable as an index, and 3 rather than 3.0 in JSON.

    Raises:
        ArithmeticError: It is infinite.
    """
    if -_MAX_INTEGER < number < _MAX_INTEGER:
        whole = int(number)
        if whole == number:
            return whole
    elif not number.is_finite():
        raise OverflowError("the result is infinite")
    return number


def keep_scale(number: Decimal) -> Number:
    """Like `simplify`, but remember the zeros at the end of a fraction."""
    _, digits, exponent = number.as_tuple()
    if isinstance(exponent, int) and exponent < 0 and not digits[-1]:
        return PaddedNumber(number or number.copy_abs())
    return simplify(number)


def drop_scale(value: Any) -> Any:
    """Return a `PaddedNumber` without its zeros, and any other value as it is."""
    return simplify(value.normalize(DECIMAL128)) if type(value) is PaddedNumber else value


def read_number(text: str) -> Number:
    """Read a number, rounded to 34 digits.

    Raises:
        ArithmeticError: It is too large, or no number.
    """
    return keep_scale(DECIMAL128.create_decimal(text))


def _define(
    exact: Callable[[Any, Any], Decimal],
    whole: Callable[[int, int], int] | None,
    other: Operation,
) -> Operation:
    """Create an operation for numbers, which leaves other values to `other`.

    It raises TypeError where the types do not fit, and ArithmeticError or ValueError where there is no result.
    """

    def calculate(left: Any, right: Any) -> Any:
        left_type, right_type = type(left), type(right)
        if whole is not None and left_type is int and right_type is int:
            result = whole(left, right)
            return result if -_MAX_INTEGER < result < _MAX_INTEGER else exact(left, right)
        if left_type in NUMBER_TYPES and right_type in NUMBER_TYPES:
            return keep_scale(exact(left, right))
        return other(left, right)

    return calculate


def _join_or_add(left: Any, right: Any) -> Any:
    if type(left) is str and type(right) is str:
        return left + right
    return temporal_arithmetic.add(left, right)


def _multiply_duration(left: Any, right: Any) -> Any:
    if isinstance(left, Temporal):
        return temporal_arithmetic.scale(left, right, multiply)
    return temporal_arithmetic.scale(right, left, multiply)


def _divide_duration(left: Any, right: Any) -> Any:
    if isinstance(right, MonthsDuration | TimeDuration):
        return divide(*temporal_arithmetic.common_positions(left, right))
    return temporal_arithmetic.scale(left, right, divide)


def _refuse(left: Any, right: Any) -> Any:
    raise TypeError("only numbers have a power")


add = _define(DECIMAL128.add, operator.add, _join_or_add)
subtract = _define(DECIMAL128.subtract, operator.sub, temporal_arithmetic.subtract)
multiply = _define(DECIMAL128.multiply, operator.mul, _multiply_duration)
divide = _define(DECIMAL128.divide, None, _divide_duration)
power = _define(DECIMAL128.power, None, _refuse)
