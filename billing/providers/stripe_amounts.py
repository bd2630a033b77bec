"""Stripe's units and minimums, from https://docs.stripe.com/currencies."""

from __future__ import annotations

from decimal import Decimal

from billing.pricing.money import count_decimals, to_decimal

# Where Stripe's decimals differ from those of ISO 4217.
_DECIMALS = {"ISK": 2, "UGX": 2, "MGA": 0}
# Card networks take at most two decimals, so the third of a dinar must be 0.
_MAX_USED_DECIMALS = 2
# Stripe applies the minimum of the account's own currency, so it may still refuse a slightly larger amount.
_MINIMUMS = {
    **dict.fromkeys(("AUD", "BRL", "CAD", "CHF", "EUR", "INR", "NZD", "SGD", "USD"), "0.50"),
    "AED": "2",
    "CZK": "15",
    "DKK": "2.50",
    "GBP": "0.30",
    "HKD": "4",
    "HUF": "175",
    "JPY": "50",
    "MXN": "10",
    "MYR": "2",
    "NOK": "3",
    "PLN": "2",
    "RON": "2",
    "SEK": "3",
    "THB": "10",
}


def to_stripe(amount: int, currency: str) -> int:
    """Return an amount from `round_down` in Stripe's unit."""
    return int(to_decimal(amount, currency).scaleb(_count_stripe_decimals(currency)))


def from_stripe(amount: int, currency: str) -> int:
    """Return an amount of Stripe's in the minor unit of ISO 4217."""
    return int(Decimal(amount).scaleb(count_decimals(currency) - _count_stripe_decimals(currency)))


def round_down(amount: int, currency: str) -> int:
    """Return the largest part of a positive amount that Stripe can move."""
    return amount - amount % _find_step(currency)


def find_minimum(currency: str) -> int:
    """Return the smallest amount that Stripe may accept as a charge."""
    return int(Decimal(_MINIMUMS.get(currency, 0)).scaleb(count_decimals(currency))) or _find_step(currency)


def _find_step(currency: str) -> int:
    unused_decimals = count_decimals(currency) - min(_count_stripe_decimals(currency), _MAX_USED_DECIMALS)
    return int(10 ** max(unused_decimals, 0))


def _count_stripe_decimals(currency: str) -> int:
    return _DECIMALS.get(currency, count_decimals(currency))
