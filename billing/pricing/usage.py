"""Measured quantities, and the units in which they are priced."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date, datetime
from uuid import UUID

from billing.enums import Meter


@dataclass(frozen=True, slots=True)
class PricingUnit:
    """The unit of a meter's prices. `quantity` is how much of the measured quantity makes one."""

    name: str
    plural: str
    quantity: int


# The average month, so that a price does not depend on the month in which it is shown.
MONTH_HOURS = 730
_GIB_HOUR = PricingUnit("GiB-hour", "GiB-hours", 1024 * 3600)
UNITS = {
    Meter.RUNNING_TIME: PricingUnit("hour", "hours", 3600),
    Meter.STORAGE: _GIB_HOUR,
    Meter.BACKUP_STORAGE: _GIB_HOUR,
    Meter.INSTANCES: PricingUnit("instance", "instances", 1),
}


@dataclass(frozen=True, slots=True)
class UsageWindow:
    """An organization's usage between two whole seconds of one period."""

    organization_id: UUID
    since: datetime
    until: datetime


@dataclass(frozen=True, slots=True)
class Usage:
    """How much one resource used of one meter. Only running time has a `size`, and only usage by day a `day`."""

    resource_id: UUID
    meter: Meter
    size: str
    quantity: int
    day: date | None = None
