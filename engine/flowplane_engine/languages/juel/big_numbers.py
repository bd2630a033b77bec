"""Computes with Java's BigDecimal, which is a `Decimal` here, and with its BigInteger."""

from __future__ import annotations

import decimal
import math
import operator
import re
from decimal import Decimal
from fractions import Fraction
from typing import Any, Final

from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.juel.coercion import refuse_conversion, to_whole
from flowplane_engine.languages.juel.values import MAX_DIGITS, BigInteger, Float, is_whole, make_decimal

_DIGITS_PER_STEP: Final = 20
_WHOLE: Final = re.compile(r"[-+]?[0-9]+")
_DECIMAL: Final = re.compile(r"[-+]?(?:[0-9]++\.?[0-9]*+|\.[0-9]++)(?:[eE][-+]?[0-9]{1,9})?")
# No sum or product of two numbers within the limit is rounded.
_EXACT: Final = decimal.Context(prec=4 * MAX_DIGITS)
_DECIMAL_ARITHMETIC: Final = {"+": _EXACT.add, "-": _EXACT.subtract, "*": _EXACT.multiply}
_WHOLE_ARITHMETIC: Final = {"+": operator.add, "-": operator.sub, "*": operator.mul}


def to_decimal(value: Any, context: Context) -> Decimal:
    """Convert to a BigDecimal. A Double gives all its digits, so 0.1 becomes 0.1000000000000000055…."""
    if value is None or value == "":
        return Decimal(0)
    is_finite = type(value) in (float, Float) and math.isfinite(value)
    if not (type(value) is Decimal or is_whole(value) or is_finite or _matches(_DECIMAL, value)):
        raise refuse_conversion(value, "BigDecimal")
    number = make_decimal(Decimal(value))
    context.spend((len(number.as_tuple().digits) + abs(number.adjusted())) // _DIGITS_PER_STEP)
    return number


def to_big_integer(value: Any, context: Context) -> int:
    """Convert to a BigInteger."""
    if is_whole(value) or _matches(_WHOLE, value):
        return int(to_decimal(value, context))
    return to_whole(value)


def _matches(pattern: re.Pattern[str], value: Any) -> bool:
    return type(value) is str and pattern.fullmatch(value) is not None


def compute_decimals(sign: str, left: Decimal, right: Decimal) -> Decimal:
    """Apply `+`, `-`, `*` or `/`. A quotient has as many places as its dividend, and a half is rounded up."""
    if sign != "/":
        return make_decimal(_DECIMAL_ARITHMETIC[sign](left, right))
    if not right:
        raise EvaluationError("a BigDecimal or a BigInteger cannot be divided by zero")
    exponent = int(left.as_tuple().exponent)
    quotient = Fraction(left) / Fraction(right) / Fraction(10) ** exponent
    units = math.floor(abs(quotient) + Fraction(1, 2))
    return make_decimal(Decimal(-units if quotient < 0 else units).scaleb(exponent, _EXACT))


def compute_big_integers(sign: str, left: int, right: int) -> BigInteger:
    """Apply `+`, `-`, `*` or `%`."""
    if sign != "%":
        return BigInteger(make_decimal(Decimal(_WHOLE_ARITHMETIC[sign](left, right))))
    if right == 0:
        raise EvaluationError("a division by zero has no remainder")
    remainder = abs(left) % abs(right)
    return BigInteger(-remainder if left < 0 else remainder)


def strip_zeros(number: Decimal) -> Decimal:
    """Return a number without the zeros at its end, as Spin's JSON holds it."""
    return number.normalize(_EXACT)
