"""Amounts are read as people type them, and never guessed."""

import pytest

from billing.pricing.money import parse_money
from common.errors import InvalidRequest


@pytest.mark.parametrize(
    ("text", "currency", "amount"),
    [
        (" 12 ", "EUR", 1200),
        ("5,8", "EUR", 580),
        ("€1,234.50", "EUR", 123_450),
        ("1.234,50 eur", "EUR", 123_450),
        ("1\u202f234,5", "EUR", 123_450),
        ("1'000", "CHF", 100_000),
        ("1,000", "JPY", 1000),
        ("1.250", "KWD", 1250),
    ],
)
def test_an_amount_is_read_in_minor_units(text, currency, amount):
    assert parse_money(text, currency) == amount


@pytest.mark.parametrize("text", ["", "-5", "1e3", "NaN", "1.234", "0,125", "1,23,4", "$5", "9" * 16])
def test_what_is_no_amount_in_euros_is_refused(text):
    with pytest.raises(InvalidRequest, match=r"such as 1234\.50"):
        parse_money(text, "EUR")
