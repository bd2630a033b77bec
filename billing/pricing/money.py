"""Amounts, which are integers in a currency's minor unit."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from fractions import Fraction

from babel.numbers import format_currency, get_currency_symbol
from iso4217 import Currency

from common.errors import InvalidRequest


def is_currency(code: str) -> bool:
    """Return whether ISO 4217 has money with this code. It also lists metals and test codes, without a minor unit."""
    return any(currency.code == code and currency.exponent is not None for currency in Currency)


def count_decimals(currency: str) -> int:
    """Return the digits of the minor unit, by ISO 4217: 2 for EUR, 0 for JPY, 3 for KWD."""
    return Currency(currency).exponent or 0


def to_decimal(amount: int, currency: str) -> Decimal:
    """Return the amount in major units."""
    return Decimal(amount).scaleb(-count_decimals(currency))


def format_money(amount: int, currency: str) -> str:
    """Return the amount as people read it, such as `€1,234.50`."""
    # Babel's own digits are those of cash, and would hide the minor units of some currencies.
    pattern = f"¤#,##0.{'0' * count_decimals(currency)}".rstrip(".")
    return format_currency(to_decimal(amount, currency), currency, pattern, locale="en", currency_digits=False)


def parse_money(text: str, currency: str) -> int:
    """Read an amount without a sign as people type it, such as `€1,234.50` or `1 234,5`. Raises `InvalidRequest`."""
    decimals = count_decimals(currency)
    plain = re.sub(rf"(?i)[\s'’]|{currency}|{re.escape(get_currency_symbol(currency, 'en'))}", "", text)
    # A single point before three digits could mean either, so it never separates thousands.
    for thousands, point in ((",", "."), (".", ",")):
        grouped = rf"[1-9][0-9]{{0,2}}(?:[{thousands}][0-9]{{3}}){{1,4}}"
        match = re.fullmatch(rf"([0-9]{{1,15}}|{grouped})(?:[{point}]([0-9]+))?", plain)
        is_ambiguous = thousands == "." and re.fullmatch(r"[0-9]+\.[0-9]{3}", plain)
        if match and len(match[2] or "") <= decimals and not is_ambiguous:
            return int(match[1].replace(thousands, "") + (match[2] or "").ljust(decimals, "0"))
    raise InvalidRequest(f"Enter an amount without a sign, such as {to_decimal(123450, currency)}.")


def round_amount(exact: Fraction) -> int:
    """Round half away from zero. Python's `round` would round half to even."""
    rounded = int(abs(exact) + Fraction(1, 2))
    return rounded if exact >= 0 else -rounded


def allocate(total: int, weights: Sequence[int]) -> list[int]:
    """Split a total in proportion to the weights, so that the parts add up to it. The largest remainders round up."""
    whole = sum(weights)
    if not whole:
        return [0] * len(weights)
    parts = [total * weight // whole for weight in weights]
    by_remainder = sorted(range(len(weights)), key=lambda index: -(total * weights[index] % whole))
    for index in by_remainder[: total - sum(parts)]:
        parts[index] += 1
    return parts
