"""Amounts are read as people type them, and never guessed."""

import pytest
from iso4217 import Currency

from billing.pricing.money import format_money, parse_money
from common.errors import InvalidRequest
from console.billing.budget_form import BudgetForm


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
        ("0,250", "KWD", 250),
        ("1,250.000", "KWD", 1_250_000),
        ("EUR 1,500", "EUR", 150_000),
        ("12,50 €", "EUR", 1250),
        ("1.234.567", "EUR", 123_456_700),
        (".5", "USD", 50),
        ("₹12,34,567.80", "INR", 123_456_780),
    ],
)
def test_an_amount_is_read_in_minor_units(text, currency, amount):
    assert parse_money(text, currency) == amount


@pytest.mark.parametrize(
    "text",
    ["", "€", "-5", "1e3", "NaN", "1.234", "0,125", "1,23,4", "1,234,50", "$5", "9" * 16, "1€50", "12 50", "1'5"],
)
def test_what_is_no_amount_in_euros_is_refused(text):
    with pytest.raises(InvalidRequest, match=r"such as 1234\.50"):
        parse_money(text, "EUR")


def test_a_comma_that_could_be_either_is_refused_in_a_currency_with_three_decimals():
    with pytest.raises(InvalidRequest, match=r"such as 123\.450"):
        parse_money("1,250", "KWD")


def test_what_a_page_shows_can_be_pasted_in_every_currency():
    for code in {currency.code for currency in Currency if currency.exponent is not None}:
        for amount in (5, 1250, 123_456_789):
            assert parse_money(format_money(amount, code), code) == amount


def test_a_budget_takes_either_separator_of_thousands():
    for text in ("1.234", "1,234"):
        form = BudgetForm({"amount": text}, rules=None, currency="EUR", time_zone="UTC")
        assert ("amount" in form.errors, form.cleaned_data["amount"]) == (False, 123_400)
