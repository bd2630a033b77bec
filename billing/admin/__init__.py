"""The operator site's pages for billing. Importing a module registers its pages."""

from billing.admin import plans

__all__ = ["plans"]
