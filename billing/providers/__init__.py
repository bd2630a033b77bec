"""Who takes the money. Without a provider, an invoice is settled by allocating it to a cost centre."""

from __future__ import annotations

from django.conf import settings


def has_provider() -> bool:
    """Return whether invoices are paid with money. Only then can an organization be in arrears."""
    return settings.STRIPE is not None
