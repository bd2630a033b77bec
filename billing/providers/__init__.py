"""Who takes the money. Without a provider, an invoice is settled by allocating it to a cost centre."""

from __future__ import annotations

from django.conf import settings

from billing.providers import stripe_amounts
from billing.providers.base import PaymentProvider
from common.errors import Conflict


def has_provider() -> bool:
    """Return whether invoices are paid with money. Only then can an organization be in arrears."""
    return settings.STRIPE is not None


def is_worth_collecting(amount: int, currency: str) -> bool:
    """Return whether an amount would be charged. A smaller one is written off."""
    return amount >= (stripe_amounts.find_minimum(currency) if has_provider() else 1)


def load_provider() -> PaymentProvider:
    """Return the installation's provider. Raises `Conflict` if it has none."""
    if settings.STRIPE is None:
        raise Conflict("This installation allocates invoices to cost centres, so it takes no payments.")
    from billing.providers.stripe import StripeProvider  # noqa: PLC0415 - the library is large

    return StripeProvider(**settings.STRIPE)
