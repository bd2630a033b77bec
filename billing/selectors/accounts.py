"""The parties and currencies of invoices."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

from django.conf import settings

from billing.models import BillingAccount
from billing.pricing.tax import Party
from tenants.models import Organization


def load_currencies(organization_ids: Collection[UUID]) -> dict[UUID, str]:
    """Return each organization's currency. One query."""
    accounts = BillingAccount.objects.filter(organization_id__in=organization_ids)
    return dict.fromkeys(organization_ids, settings.BILLING_CURRENCY) | dict(
        accounts.values_list("organization_id", "currency")
    )


def load_seller() -> Party:
    """Return who issues the invoices."""
    return Party("Flowplane")


def load_buyers(organization_ids: Collection[UUID]) -> dict[UUID, Party]:
    """Return how invoices name each organization."""
    names = Organization.objects.filter(pk__in=organization_ids).values_list("pk", "name")
    return {organization_id: Party(name) for organization_id, name in names}
