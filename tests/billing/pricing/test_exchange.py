"""Tax in the seller's currency."""

import pytest

from billing.pricing.exchange import ConvertedTax, choose_tax_currency
from billing.pricing.periods import Period


@pytest.mark.parametrize(
    ("currency", "base", "rate", "quote", "amount"),
    [
        ("EUR", "USD", "0.5", "EUR", 501),
        ("EUR", "EUR", "2", "USD", 501),
        ("EUR", "EUR", "162.5", "JPY", 616),
        ("JPY", "EUR", "162.5", "JPY", 1627),
        ("BHD", "USD", "0.376", "BHD", 3764),
    ],
)
def test_a_rate_serves_both_directions_and_any_minor_unit(currency, base, rate, quote, amount):
    assert ConvertedTax(currency, 0, base, quote, rate, "2026-11-30").convert(1001) == amount


@pytest.mark.parametrize(
    ("country", "month", "currency"),
    [("BG", "2025-12", ""), ("BG", "2026-01", "EUR"), ("CH", "2026-01", "CHF"), ("PA", "2026-01", "")],
)
def test_dollars_are_converted_into_the_national_currency_of_their_month(country, month, currency):
    assert choose_tax_currency(country, "", "USD", Period.parse(month)) == currency
