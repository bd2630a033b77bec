"""The price books of a new installation. They name sizes, which billing does not know."""

from __future__ import annotations

from billing.enums import Meter
from billing.models import Price, PriceBook
from billing.plans import FREE, TEAM
from billing.pricing.rating import Tier
from billing.pricing.usage import MONTH_HOURS
from billing.services.prices.price_books import publish_book
from tenants.actor import SYSTEM

# In minor units of any currency. The size "" covers those that an operator adds.
_HOURLY = {
    "micro": 4,
    "small": 7,
    "small-plus": 11,
    "single-4g": 28,
    "single-large": 18,
    "resilient": 21,
    "resilient-plus": 35,
    "resilient-6": 54,
    "resilient-10": 90,
    "resilient-2-cells": 42,
    "resilient-4-cells": 84,
    "multicore-8": 88,
    "single-8g": 48,
    "resilient-2g": 42,
    "resilient-plus-2g": 70,
    "resilient-6-4g": 84,
    "resilient-10-4g": 140,
    "resilient-2-cells-2g": 84,
    "resilient-4-cells-2g": 168,
    "resilient-6-2-cells": 108,
    "resilient-6-2-cells-4g": 168,
    "resilient-10-3-nodes": 54,
    "resilient-10-3-nodes-4g": 84,
    "resilient-10-2-cells": 108,
    "resilient-10-2-cells-4g": 168,
    "multicore-8-2g": 128,
    "": 28,
}
_PRICES = {(Meter.RUNNING_TIME, size): Tier(0, price) for size, price in _HOURLY.items()} | {
    (Meter.STORAGE, ""): Tier(0, 10, MONTH_HOURS),
    (Meter.BACKUP_STORAGE, ""): Tier(0, 2, MONTH_HOURS),
    (Meter.INSTANCES, ""): Tier(0, 5, 1000),
}

# On the free plan, one micro cluster and a GiB of backups cost nothing, even in the longest month.
_LONGEST_MONTH_HOURS = 31 * 24
_FREE_ALLOWANCES = {
    (Meter.RUNNING_TIME, "micro"): _LONGEST_MONTH_HOURS,
    (Meter.STORAGE, ""): _LONGEST_MONTH_HOURS,
    (Meter.BACKUP_STORAGE, ""): _LONGEST_MONTH_HOURS,
    (Meter.INSTANCES, ""): 10_000,
}


def publish_starting_prices(*, currency: str) -> None:
    """Publish the first version of the starting plans' prices."""
    for plan, allowances in ((FREE, _FREE_ALLOWANCES), (TEAM, {})):
        book = PriceBook.objects.create(plan_id=plan.slug, currency=currency)
        for (meter, size), tier in _PRICES.items():
            above = allowances.get((meter, size), 0)
            Price.objects.create(book=book, meter=meter, size=size, above=above, price=tier.price, per=tier.per)
        publish_book(actor=SYSTEM, book_id=book.pk, needs_notice=False)
