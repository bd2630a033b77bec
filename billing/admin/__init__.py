"""The operator site's pages for billing. Importing a module registers its pages."""

from billing.admin import adjustments, invoices, numbers, plans

__all__ = ["adjustments", "invoices", "numbers", "plans"]
