"""Minor units, rounding, and splitting an amount."""

from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from billing.pricing.money import allocate, format_money, is_currency, round_amount, to_decimal


def test_metals_and_test_codes_are_no_currencies():
    assert list(filter(is_currency, ["EUR", "JPY", "KWD", "XAU", "XTS", "ABC", ""])) == ["EUR", "JPY", "KWD"]


@pytest.mark.parametrize(
    ("amount", "currency", "decimal", "text"),
    [
        (123450, "EUR", "1234.50", "€1,234.50"),
        (-5, "EUR", "-0.05", "-€0.05"),
        (123450, "JPY", "123450", "¥123,450"),
        (123450, "KWD", "123.450", "KWD123.450"),
        # Cash has no fraction of an Iraqi dinar.
        (1001, "IQD", "1.001", "IQD1.001"),
    ],
)
def test_an_amount_shows_every_digit_of_its_minor_unit(amount, currency, decimal, text):
    assert (str(to_decimal(amount, currency)), format_money(amount, currency)) == (decimal, text)


@pytest.mark.parametrize(
    ("exact", "rounded"), [("0", 0), ("0.499", 0), ("0.5", 1), ("2.5", 3), ("9007199254740992.5", 2**53 + 1)]
)
def test_a_half_is_rounded_away_from_zero(exact, rounded):
    assert (round_amount(Fraction(exact)), round_amount(-Fraction(exact))) == (rounded, -rounded)


@given(st.integers(-(10**18), 10**18), st.lists(st.integers(0, 10**12), min_size=1, max_size=8).filter(any))
def test_parts_add_up_and_each_is_within_one_unit_of_its_share(total, weights):
    parts = allocate(total, weights)
    assert sum(parts) == total
    for part, weight in zip(parts, weights, strict=True):
        assert abs(part - Fraction(total * weight, sum(weights))) < 1


def test_the_largest_remainder_rounds_up_and_the_first_of_equal_ones():
    assert allocate(10, [4, 2, 1]) == [6, 3, 1]
    assert allocate(100, [1, 1, 1]) == [34, 33, 33]


def test_without_any_weight_nothing_is_allocated():
    assert allocate(100, [0, 0]) == [0, 0]
