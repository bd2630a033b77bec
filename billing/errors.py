"""Billing errors."""

from __future__ import annotations

from common.errors import EntitlementExceeded


class LimitReached(EntitlementExceeded):
    """A plan limit has been reached. The details contain `limit` and `used`."""
