"""Billing's tables. Amounts are integers in minor units."""

from billing.models.accounts import BillingAccount
from billing.models.budgets import Budget, BudgetThreshold
from billing.models.invoices import Adjustment, DraftProgress, Invoice, InvoiceLine, NumberSeries, UnannouncedInvoice
from billing.models.meters import ClosedPeriod, InstanceCount, LateCount, Resource, UsageSpan
from billing.models.plans import LimitException, PastSubscription, Plan, Subscription
from billing.models.prices import Coupon, Price, PriceBook, Redemption

__all__ = [
    "Adjustment",
    "BillingAccount",
    "Budget",
    "BudgetThreshold",
    "ClosedPeriod",
    "Coupon",
    "DraftProgress",
    "InstanceCount",
    "Invoice",
    "InvoiceLine",
    "LateCount",
    "LimitException",
    "PastSubscription",
    "NumberSeries",
    "Plan",
    "Price",
    "PriceBook",
    "Redemption",
    "Resource",
    "Subscription",
    "UnannouncedInvoice",
    "UsageSpan",
]
