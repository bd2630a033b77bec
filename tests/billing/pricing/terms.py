"""Terms that need no database."""

from uuid import UUID

from billing.enums import Meter
from billing.pricing.rating import PriceList, Terms, Tier

HOURLY = {(Meter.RUNNING_TIME, ""): (Tier(0, 100),)}


def whole(period, tiers=HOURLY, **book):
    """Return terms for the whole period. By default, an hour of running time costs 100."""
    return Terms(period.since, period.until, "Team", PriceList(UUID(int=0), "Team", tiers, **book))
