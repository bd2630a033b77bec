"""Billing's tables. Amounts are integers in minor units."""

from billing.models.accounts import BillingAccount, Seller
from billing.models.budgets import Budget, BudgetThreshold
from billing.models.costs import RegionCost
from billing.models.exchange import ExchangeRate
from billing.models.invoices import Adjustment, DraftProgress, Invoice, InvoiceLine, NumberSeries, UnannouncedInvoice
from billing.models.journal import PaymentPosting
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
from billing.models.payments import Payer, Payment, ProviderEvent, Receivable
from billing.models.plans import LimitException, PastSubscription, Plan, Subscription
from billing.models.prices import Coupon, Price, PriceBook, Redemption
from billing.models.service import Approval, ServiceRules, TermsAcceptance
from billing.models.tax import VatRate

__all__ = [
    "Adjustment",
    "Approval",
    "BillingAccount",
    "Budget",
    "BudgetThreshold",
    "ClosedPeriod",
    "Coupon",
    "DraftProgress",
    "ExchangeRate",
    "FoldedUsage",
    "InstanceCount",
    "InstanceCounter",
    "InstanceGap",
    "Invoice",
    "InvoiceLine",
    "LateCount",
    "LimitException",
    "NumberSeries",
    "PastSubscription",
    "Payer",
    "Payment",
    "PaymentPosting",
    "Plan",
    "Price",
    "PriceBook",
    "ProviderEvent",
    "Receivable",
    "Redemption",
    "RegionCost",
    "Resource",
    "Seller",
    "ServiceRules",
    "Subscription",
    "TermsAcceptance",
    "UnannouncedInvoice",
    "UsageSpan",
    "VatRate",
]
