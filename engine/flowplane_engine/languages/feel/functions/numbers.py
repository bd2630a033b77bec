"""Functions for numbers."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

from flowplane_engine.languages.feel import arithmetic
from flowplane_engine.languages.feel.arithmetic import DECIMAL128, Number, simplify
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.feel.functions.registry import builtin

_MIN_SCALE, _MAX_SCALE = -6111, 6176
_MODES = ("UP", "DOWN", "CEILING", "FLOOR", "HALF_UP", "HALF_DOWN", "HALF_EVEN")


def round_by_mode(number: Number, scale: Number, mode: str) -> Number:
    """Round by a mode such as "HALF_UP"."""
    digits = int(scale)
    if not _MIN_SCALE <= digits <= _MAX_SCALE:
        raise ValueError(f"the scale must be from {_MIN_SCALE} to {_MAX_SCALE}")
    if mode.upper() not in _MODES:
        raise ValueError(f"the modes are {', '.join(_MODES)}")
    exact = DECIMAL128.create_decimal(number)
    if exact.adjusted() + digits >= DECIMAL128.prec:
        return number
    return arithmetic.keep_scale(exact.quantize(Decimal((0, (1,), -digits)), f"ROUND_{mode.upper()}", DECIMAL128))


def _register_rounding(signature: str, mode: str, *, is_recent: bool = False) -> None:
    @builtin(signature, is_recent=is_recent)
    def round_number(number: Number, scale: Number = 0) -> Number:
        """Round to this many digits after the point, or with a negative scale before it."""
        return round_by_mode(number, scale, mode)


_register_rounding("decimal(n: number, scale: number)", "HALF_EVEN")
builtin("decimal(n: number, scale: number, mode: string)", is_recent=True)(round_by_mode)
_register_rounding("floor(n: number, scale?: number)", "FLOOR")
_register_rounding("ceiling(n: number, scale?: number)", "CEILING")
for _mode in ("UP", "DOWN", "HALF_UP", "HALF_DOWN"):
    _name = f"round {_mode.lower().replace('_', ' ')}"
    _register_rounding(f"{_name}(n: number, scale: number)", _mode)
    _register_rounding(f"{_name}(n: number)", _mode, is_recent=True)


@builtin("abs(number: number|duration)", is_recent=True)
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
    return arithmetic.keep_scale(remainder)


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
    return simplify(Decimal(repr(CHANCE.draw_number())))


def _register_parity(name: str, remainder: int) -> None:
    @builtin(f"{name}(number: number)")
    def has_parity(number: Number) -> bool:
        """Return whether a number is even, or odd; a fraction is neither."""
        return modulo(number, 2) == remainder


_register_parity("even", 0)
_register_parity("odd", 1)
