"""Amounts, which are integers in a currency's minor unit."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from fractions import Fraction
from functools import lru_cache

from babel.numbers import format_currency, get_currency_symbol
from iso4217 import Currency

from common.errors import InvalidRequest

# Both are far above any real amount. What is charged at such a price, and its sums, still fit a bigint.
AMOUNT_LIMIT, PRICE_LIMIT = 10**12, 10**9

_GROUP_DIGITS = 3
# Plain digits, thousands with one kind of separator, or India's groups, as in 12,34,567.
_WHOLE = (
    r"[0-9]{1,15}"
    r"|[1-9][0-9]{0,2}(?P<group>[,. '’])(?:[0-9]{3}(?P=group)){0,3}[0-9]{3}"
    r"|[1-9][0-9]?,(?:[0-9]{2},){1,5}[0-9]{3}(?!,)"
)


def is_currency(code: str) -> bool:
    """Return whether ISO 4217 has money with this code. It also lists metals and test codes, without a minor unit."""
    return any(currency.code == code and currency.exponent is not None for currency in Currency)


def count_decimals(currency: str) -> int:
    """Return the digits of the minor unit, by ISO 4217: 2 for EUR, 0 for JPY, 3 for KWD."""
    return Currency(currency).exponent or 0


def to_decimal(amount: int, currency: str) -> Decimal:
    """Return the amount in major units."""
    return Decimal(amount).scaleb(-count_decimals(currency))


# Babel is slow, and a price list repeats few amounts many times.
@lru_cache(maxsize=4096)
def format_money(amount: int, currency: str) -> str:
    """Return the amount as people read it, such as `€1,234.50`."""
    # Babel's own digits are those of cash, and would hide the minor units of some currencies.
    pattern = f"¤#,##0.{'0' * count_decimals(currency)}".rstrip(".")
    return format_currency(to_decimal(amount, currency), currency, pattern, locale="en", currency_digits=False)


def parse_money(text: str, currency: str, *, may_be_price: bool = True) -> int:
    """Read an amount without a sign as people type it, such as `€1,234.50` or `1 234,5`. Raises `InvalidRequest`.

    In a price, `1.234` may be meant as parts of a cent. In a budget, it can only be thousands.
    """
    decimals, number = count_decimals(currency), _strip_currency(text, currency)
    fraction = rf"(?:(?P<point>[.,])(?P<minor>[0-9]{{1,{decimals}}}))?" if decimals else ""
    found = re.fullmatch(f"(?P<whole>{_WHOLE})?{fraction}", number)
    parts = found.groupdict("") if found and number else {}
    is_unclear = (may_be_price or decimals >= _GROUP_DIGITS) and _is_ambiguous(number, decimals)
    if not parts or parts["group"] == parts.get("point") != "" or is_unclear:
        raise InvalidRequest(
            f"Enter an amount of {currency} such as {to_decimal(123450, currency)}: without a plus or minus, and with "
            f"at most {count_decimals(currency)} decimals."
        )
    return int(re.sub("[^0-9]", "", parts["whole"]) + parts.get("minor", "").ljust(decimals, "0"))


def _strip_currency(text: str, currency: str) -> str:
    """Remove the code or symbol only at either end, because `1€50` is not 150."""
    typed, symbol = (" ".join(part.split()) for part in (text, get_currency_symbol(currency, "en")))
    name = f"(?:{currency}|{re.escape(symbol)})"
    return re.sub(f"(?i)^{name} ?| ?{name}$", "", typed)


def _is_ambiguous(number: str, decimals: int) -> bool:
    """Return whether its only separator could also mean the opposite of what it means in English."""
    separator = "," if decimals >= _GROUP_DIGITS else r"\."
    return re.fullmatch(f"[1-9][0-9]{{0,2}}{separator}[0-9]{{3}}", number) is not None


def round_amount(exact: Fraction) -> int:
    """Round half away from zero. Python's `round` would round half to even."""
    rounded = (2 * abs(exact.numerator) + exact.denominator) // (2 * exact.denominator)
    return rounded if exact.numerator >= 0 else -rounded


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
