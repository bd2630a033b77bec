"""Reads an amount as people type it."""

from __future__ import annotations

import re

from babel.numbers import get_currency_symbol

from billing.pricing.money import count_decimals, to_decimal
from common.errors import InvalidRequest

_WHOLE = r"\d{1,18}|[1-9]\d{0,2}(?:(?P<group>[,.'’])\d{2,3})(?:(?P=group)\d{2,3}){0,4}(?<=\d{3})"


def parse_amount(text: str, currency: str, *, field: str) -> int:
    """Return the minor units of `1500`, `€ 1,500.50` or `1.500,5 eur`. Raises `InvalidRequest`.

    Three digits after a separator are thousands, unless the currency has three decimals.
    """
    decimals, digits = count_decimals(currency), "".join(text.upper().split())
    for name in (currency, get_currency_symbol(currency, locale="en").upper()):
        digits = digits.removeprefix(name).removesuffix(name)
    fraction = rf"(?:(?P<point>[.,])(?P<minor>\d{{1,{decimals}}}))?" if decimals else ""
    found = re.fullmatch(f"(?P<whole>{_WHOLE}){fraction}", digits, re.ASCII)
    parts = found.groupdict("") if found else {}
    if not parts or (parts["group"] and parts["group"] == parts.get("point")):
        example = to_decimal(1500 * 10**decimals, currency)
        raise InvalidRequest(f"Enter an amount in {currency}, such as {example:,}.", field=field)
    return int(re.sub(r"\D", "", parts["whole"]) + parts.get("minor", "").ljust(decimals, "0"))
