"""Closes periods."""

from __future__ import annotations

from billing.models import ClosedPeriod
from billing.pricing.periods import Period


def close_period(*, period: Period) -> None:
    """Fix an ended period's usage for good. What is read for it afterwards is late. Safe to repeat."""
    ClosedPeriod.objects.get_or_create(month=period.month)
