"""The operator site's pages for billing. Importing a module registers its pages."""

from billing.admin import accounts, plans

__all__ = ["accounts", "plans"]
