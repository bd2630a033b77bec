"""Billing's tables. Amounts are integers in minor units."""

from billing.models.accounts import BillingAccount
from billing.models.invoices import Invoice, InvoiceLine
from billing.models.meters import ClosedPeriod, InstanceCount, LateCount, Resource, UsageSpan
from billing.models.plans import LimitException, PastSubscription, Plan, Subscription
from billing.models.prices import Coupon, Price, PriceBook, Redemption

__all__ = [
    "BillingAccount",
    "ClosedPeriod",
    "Coupon",
    "InstanceCount",
    "Invoice",
    "InvoiceLine",
    "LateCount",
    "LimitException",
    "PastSubscription",
    "Plan",
    "Price",
    "PriceBook",
    "Redemption",
    "Resource",
    "Subscription",
    "UsageSpan",
]
