"""Finds the terms that apply to organizations."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from uuid import UUID

from billing.entitlements import plan_of
from billing.enums import Meter
from billing.models import PriceBook
from billing.pricing.periods import Period
from billing.pricing.rating import PriceList, Terms, Tier


def load_terms(currencies: Mapping[UUID, str], period: Period) -> dict[UUID, list[Terms]]:
    """Return the terms of these organizations in their currencies. Each one's terms cover the period, in order."""
    terms = {}
    for organization_id, currency in currencies.items():
        plan = plan_of(organization_id)
        book = PriceBook.objects.filter(plan=plan, currency=currency).order_by("version").last()
        terms[organization_id] = [Terms(period.since, period.until, plan.name, _read_book(book) if book else None)]
    return terms


def _read_book(book: PriceBook) -> PriceList:
    tiers: dict[tuple[Meter, str], tuple[Tier, ...]] = defaultdict(tuple)
    for price in book.prices.order_by("above"):
        tiers[Meter(price.meter), price.size] += (Tier(price.above, price.price, price.per),)
    return PriceList(book.pk, str(book), dict(tiers), book.monthly_fee)
