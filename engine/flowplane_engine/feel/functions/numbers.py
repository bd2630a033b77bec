"""Functions for numbers."""

from __future__ import annotations

import decimal
import random
from decimal import Decimal
from typing import Any

from flowplane_engine.feel import arithmetic
from flowplane_engine.feel.arithmetic import DECIMAL128, Number, simplify
from flowplane_engine.feel.functions.registry import builtin

_random = random.SystemRandom()
_MIN_SCALE, _MAX_SCALE = -6111, 6176


def _register_rounding(signature: str, rounding: str) -> None:
    @builtin(signature)
    def round_number(number: Number, scale: Number = 0) -> Number:
        """Round to this many digits after the point, or with a negative scale before it."""
        digits = int(scale)
        if not _MIN_SCALE <= digits <= _MAX_SCALE:
            raise ValueError(f"the scale must be from {_MIN_SCALE} to {_MAX_SCALE}")
        exact = DECIMAL128.create_decimal(number)
        if digits >= -int(exact.as_tuple().exponent):
            return number
        return simplify(exact.quantize(Decimal((0, (1,), -digits)), rounding, DECIMAL128))


_register_rounding("decimal(n: number, scale: number)", decimal.ROUND_HALF_EVEN)
_register_rounding("floor(n: number, scale?: number)", decimal.ROUND_FLOOR)
_register_rounding("ceiling(n: number, scale?: number)", decimal.ROUND_CEILING)
_register_rounding("round up(n: number, scale: number)", decimal.ROUND_UP)
_register_rounding("round down(n: number, scale: number)", decimal.ROUND_DOWN)
_register_rounding("round half up(n: number, scale: number)", decimal.ROUND_HALF_UP)
_register_rounding("round half down(n: number, scale: number)", decimal.ROUND_HALF_DOWN)


@builtin("abs(n: number|duration)")
def absolute(value: Any) -> Any:
    """Return a number or a duration without its sign."""
    return max(value, arithmetic.multiply(value, -1))


@builtin("modulo(dividend: number, divisor: number)")
def modulo(dividend: Number, divisor: Number) -> Number:
    """Return the remainder of a division, with the sign of the divisor."""
    remainder = DECIMAL128.remainder(dividend, divisor)
    if remainder and (remainder < 0) != (divisor < 0):
        remainder = DECIMAL128.add(remainder, divisor)
    return simplify(remainder)


@builtin("log(number: number)")
def logarithm(number: Number) -> Number:
    """Return the natural logarithm."""
    if number <= 0:
        raise ValueError("only numbers above 0 have a logarithm")
    return simplify(DECIMAL128.ln(number))


@builtin("sqrt(number: number)")
def square_root(number: Number) -> Number:
    """Return the square root."""
    return simplify(DECIMAL128.sqrt(number))


@builtin("exp(number: number)")
def exponential(number: Number) -> Number:
    """Return e to the power of a number."""
    return simplify(DECIMAL128.exp(number))


@builtin("random number()")
def make_random_number() -> Number:
    """Return a random number in [0, 1)."""
    return simplify(Decimal(repr(_random.random())))


def _register_parity(name: str, remainder: int) -> None:
    @builtin(f"{name}(number: number)")
    def has_parity(number: Number) -> bool:
        """Return whether a whole number is even, or odd."""
        found = modulo(number, 2)
        if found not in (0, 1):
            raise ValueError("a fraction is neither even nor odd")
        return found == remainder


_register_parity("even", 0)
_register_parity("odd", 1)
