"""Billing's tables. Amounts are integers in minor units."""

from billing.models.accounts import BillingAccount
from billing.models.invoices import Invoice, InvoiceLine
from billing.models.meters import (
    ClosedPeriod,
    FoldedUsage,
    InstanceCount,
    InstanceCounter,
    InstanceGap,
    LateCount,
    Resource,
    UsageSpan,
)
from billing.models.plans import Plan, Subscription
from billing.models.prices import Price, PriceBook

__all__ = [
    "BillingAccount",
    "ClosedPeriod",
    "FoldedUsage",
    "InstanceCount",
    "InstanceCounter",
    "InstanceGap",
    "Invoice",
    "InvoiceLine",
    "LateCount",
    "Plan",
    "Price",
    "PriceBook",
    "Resource",
    "Subscription",
    "UsageSpan",
]
