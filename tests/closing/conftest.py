"""An organization with a running cluster, and an operator."""

from tests.operator_site.conftest import operator, orders, runs, site
from tests.provisioning.conftest import region

__all__ = ["operator", "orders", "region", "runs", "site"]
