"""Keeps the revenue of this month and the last, because its sum rates every organization's usage."""

from __future__ import annotations

from collections import Counter
from datetime import datetime, timedelta

from billing.enums import Meter
from billing.pricing.periods import Period
from billing.selectors.revenue import RegionRevenue, sum_revenue
from provisioning.monitoring import kept
from tenants.db_time import database_now

INTERVAL = timedelta(minutes=15)


def find_kept(period: Period) -> tuple[dict[str, RegionRevenue], datetime] | None:
    """Return a recent sum by region, and its time."""
    if (row := kept.query_fresh(f"revenue {period}", 2 * INTERVAL).first()) is None:
        return None
    regions = {
        slug: RegionRevenue(Counter(amounts), Counter({(Meter(meter), size): sum_ for meter, size, sum_ in quantities}))
        for slug, (amounts, quantities) in row.figures.items()
    }
    return regions, row.computed_at


def keep_revenue() -> None:
    """Renew the sums that are due."""
    now = database_now()
    for period in (Period.at(now), Period.at(now).previous):
        if not kept.query_fresh(f"revenue {period}", INTERVAL).exists():
            figures = {
                slug: [region.amounts, [[*key, quantity] for key, quantity in region.quantities.items()]]
                for slug, region in sum_revenue(period, now).items()
            }
            kept.keep(f"revenue {period}", figures)
