"""The operator site's pages for billing. Importing a module registers its pages."""

from billing.admin import coupons, plans

__all__ = ["coupons", "plans"]
