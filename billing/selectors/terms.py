"""Finds the terms that apply to organizations."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping
from datetime import datetime
from uuid import UUID

from django.db.models import Q

from billing.enums import Meter
from billing.models import PastSubscription, Plan, PriceBook, Redemption, Subscription
from billing.plans import FREE
from billing.pricing.periods import Period
from billing.pricing.rating import PriceList, RedeemedCoupon, Terms, Tier
from billing.pricing.timeline import NEVER, BookSpan, PlanSpan, Timeline
from tenants.models import Organization


def load_terms(currencies: Mapping[UUID, str], period: Period) -> dict[UUID, list[Terms]]:
    """Return the terms of these organizations in their currencies. Each one's terms cover the period, in order.

    At most seven queries, for any number of organizations.
    """
    rows = Organization.objects.filter(pk__in=currencies).values_list("pk", "created_at", "closes_at")
    created, closes = {key: at for key, at, _ in rows}, {key: at for key, _, at in rows}
    plans = _load_plans(currencies, period)
    books = _load_books(currencies, period)
    coupons = _load_coupons(currencies, period)
    return {
        key: Timeline(
            _to_second(created.get(key, NEVER)),
            plans[key],
            books[key, currency],
            books[None, currency],
            coupons[key],
            _to_second(closes.get(key) or NEVER),
        ).cut(period)
        for key, currency in currencies.items()
    }


def _load_plans(organization_ids: Collection[UUID], period: Period) -> dict[UUID, list[PlanSpan]]:
    names = dict(Plan.objects.values_list("slug", "name"))

    def span_of(slug: str | None = None, trial_until: datetime | None = None, until: datetime = NEVER) -> PlanSpan:
        slug = slug or FREE.slug
        return PlanSpan(slug, names.get(slug, slug), _to_second(trial_until) if trial_until else None, until)

    # The present is read first. A change between the two queries then only repeats the state that it ended.
    subscriptions = Subscription.objects.filter(organization_id__in=organization_ids)
    present = {row.organization_id: span_of(row.plan_id, row.trial_until) for row in subscriptions}
    past = defaultdict(list)
    ended = PastSubscription.objects.filter(organization_id__in=organization_ids, until__gt=period.since)
    for row in ended.order_by("until", "pk"):
        past[row.organization_id].append(span_of(row.plan_id, row.trial_until, row.until))
    return {key: [*past[key], present.get(key) or span_of()] for key in organization_ids}


def _load_books(
    currencies: Mapping[UUID, str], period: Period
) -> dict[tuple[UUID | None, str], dict[str, list[BookSpan]]]:
    """Return the published books by organization and currency, and then by plan."""
    rows = PriceBook.objects.filter(
        Q(organization=None) | Q(organization_id__in=currencies),
        currency__in=set(currencies.values()),
        published_at__isnull=False,
        valid_from__lt=period.until,
    )
    rows = rows.select_related("plan", "organization").order_by("-version")
    books: dict[tuple[UUID | None, str], dict[str, list[BookSpan]]] = defaultdict(dict)
    for row in rows.prefetch_related("prices"):
        span = BookSpan(read_book(row), _to_second(row.valid_from or NEVER), _to_second(row.valid_until or NEVER))
        books[row.organization_id, row.currency].setdefault(row.plan_id, []).append(span)
    return books


def read_book(book: PriceBook) -> PriceList:
    """Return a book's content. What lies below a meter's first price is an allowance."""
    tiers: dict[tuple[Meter, str], tuple[Tier, ...]] = {}
    for price in sorted(book.prices.all(), key=lambda price: price.above):
        key, allowance = (Meter(price.meter), price.size), (Tier(0, 0),) if price.above else ()
        tiers[key] = (*tiers.get(key, allowance), Tier(price.above, price.price, price.per))
    return PriceList(book.pk, str(book), tiers, book.monthly_fee, book.commitment, book.discount_percent)


def _load_coupons(currencies: Mapping[UUID, str], period: Period) -> dict[UUID, list[tuple[datetime, RedeemedCoupon]]]:
    rows = Redemption.objects.filter(organization_id__in=currencies, since__lt=period.until, until__gt=period.since)
    coupons = defaultdict(list)
    for row in rows.select_related("coupon"):
        coupon = row.coupon
        # An amount means nothing in another currency.
        if not coupon.amount_off or coupon.currency == currencies[row.organization_id]:
            redeemed = RedeemedCoupon(coupon.code, row.until, coupon.percent_off, coupon.amount_off)
            coupons[row.organization_id].append((row.since, redeemed))
    return coupons


def _to_second(moment: datetime) -> datetime:
    return moment.replace(microsecond=0)
