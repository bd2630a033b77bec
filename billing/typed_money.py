"""Reads an amount that a person has typed into a page."""

from __future__ import annotations

import re

from billing.pricing.money import count_decimals, parse_money, to_decimal
from common.errors import InvalidRequest
from tenants.typed_numbers import is_misread

_GROUP_DIGITS = 3


def read_money(text: str, currency: str, *, may_be_price: bool = True) -> int:
    """Like `parse_money`, but refuse what the person's locale reads otherwise. Raises `InvalidRequest`."""
    number = re.sub("[^0-9.,]", "", text)
    decimals = count_decimals(currency)
    has_thousandths = decimals >= _GROUP_DIGITS
    if has_thousandths and is_misread(number, as_fraction=False):
        text = text.replace(",", ".")
    amount = parse_money(text, currency, may_be_price=may_be_price)
    if is_misread(number, as_fraction=has_thousandths):
        raise InvalidRequest(
            f"“{number}” can mean two amounts. Enter it without a separator of thousands, "
            f"and with at most {decimals} decimals."
        )
    return amount


def write_money(amount: int, currency: str, *, is_grouped: bool = False) -> str:
    """Return an amount for an input, so that `read_money` reads it back."""
    number = to_decimal(amount, currency)
    grouped = f"{number:,}"
    if is_grouped and "," in grouped and not is_misread(grouped, as_fraction=False):
        return grouped
    text = str(number)
    return text.replace(".", ",") if is_misread(text, as_fraction=True) else text
