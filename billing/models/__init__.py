"""Billing's tables. Amounts are integers in minor units."""

from billing.models.accounts import BillingAccount
from billing.models.invoices import Adjustment, DraftProgress, Invoice, InvoiceLine, NumberSeries, UnannouncedInvoice
from billing.models.meters import ClosedPeriod, InstanceCount, LateCount, Resource, UsageSpan
from billing.models.payments import Payer, Payment, ProviderEvent, Receivable
from billing.models.plans import Plan, Subscription
from billing.models.prices import Price, PriceBook

__all__ = [
    "Adjustment",
    "BillingAccount",
    "ClosedPeriod",
    "DraftProgress",
    "InstanceCount",
    "Invoice",
    "InvoiceLine",
    "LateCount",
    "NumberSeries",
    "Payer",
    "Payment",
    "Plan",
    "Price",
    "PriceBook",
    "ProviderEvent",
    "Receivable",
    "Resource",
    "Subscription",
    "UnannouncedInvoice",
    "UsageSpan",
]
