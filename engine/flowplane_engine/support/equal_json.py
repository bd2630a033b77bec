"""Reads JSON so that equal documents give equal digests."""

from __future__ import annotations

from decimal import Decimal
from typing import Any, Final

import msgspec

# Beyond this, a short text such as 1e999999 would become a huge integer.
_MAX_DIGITS: Final = 20


def _read_fraction(text: str) -> object:
    try:
        number = Decimal(text)
    except ArithmeticError:
        return msgspec.Raw(text.encode())
    if number.adjusted() < _MAX_DIGITS and number == number.to_integral_value():
        return int(number)
    if Decimal(repr(float(number))) == number:
        return float(number)
    digits, _, exponent = f"{number:e}".partition("e")
    return msgspec.Raw(f"{digits.rstrip('0').rstrip('.')}e{exponent}".encode())


_decoder = msgspec.json.Decoder(float_hook=_read_fraction)


def read_comparable(content: bytes) -> Any:
    """Return a value to encode with sorted members. In it, 1.0 equals 1, and every digit of a number counts."""
    return _decoder.decode(content)
