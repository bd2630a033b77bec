"""The operator site's pages for billing. Importing a module registers its pages."""

from billing.admin import accounts, adjustments, coupons, exchange, invoices, numbers, payments, receivables

__all__ = ["accounts", "adjustments", "coupons", "exchange", "invoices", "numbers", "payments", "receivables"]
