"""Finds the terms that apply to organizations."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from uuid import UUID

from django.db.models import Q

from billing.enums import Meter
from billing.models import PastSubscription, Plan, Price, PriceBook, Redemption, Subscription
from billing.plans import FREE
from billing.pricing.periods import Period
from billing.pricing.rating import PriceList, RedeemedCoupon, Terms, Tier
from billing.pricing.timeline import NEVER, BookSpan, PlanSpan, Timeline
from tenants.joint_reads import read_together, set_prefetched
from tenants.models import Organization


def load_terms(currencies: Mapping[UUID, str], period: Period) -> dict[UUID, list[Terms]]:
    """Return the terms of these organizations in their currencies. Each one's terms cover the period, in order.

    One query, for any number of organizations.
    """
    timelines = load_timelines(currencies.items(), period.since, period.until)
    return {key: timeline.cut(period) for (key, _), timeline in timelines.items()}


def load_timelines(
    wanted: Collection[tuple[UUID, str]], since: datetime, until: datetime
) -> dict[tuple[UUID, str], Timeline]:
    """Return a timeline for each pair of an organization and a currency, complete between two times. One query."""
    keys = {key for key, _ in wanted}
    published = PriceBook.objects.filter(
        Q(organization=None) | Q(organization_id__in=keys),
        currency__in={currency for _, currency in wanted},
        published_at__isnull=False,
        valid_from__lt=until,
    )
    redeemed = Redemption.objects.filter(organization_id__in=keys, since__lt=until, until__gt=since)
    organizations, all_plans, subscriptions, ended, book_rows, prices, redemptions = read_together(
        Organization.objects.filter(pk__in=keys).only("created_at", "closes_at"),
        Plan.objects.only("name"),
        Subscription.objects.filter(organization_id__in=keys),
        PastSubscription.objects.filter(organization_id__in=keys, until__gt=since).order_by("until", "pk"),
        published.select_related("plan", "organization").order_by("-version"),
        Price.objects.filter(book__in=published).order_by("pk"),
        redeemed.select_related("coupon"),
    )
    created = {row.pk: row.created_at for row in organizations}
    closes = {row.pk: row.closes_at for row in organizations}
    plans = _group_plans(keys, {row.slug: row.name for row in all_plans}, subscriptions, ended)
    books, coupons = _group_books(book_rows, prices), _group_coupons(redemptions)
    return {
        (key, currency): Timeline(
            _to_second(created.get(key, NEVER)),
            plans[key],
            books[key, currency],
            books[None, currency],
            [*coupons[key, ""], *coupons[key, currency]],
            _to_second(closes.get(key) or NEVER),
        )
        for key, currency in wanted
    }


def _group_plans(
    organization_ids: Collection[UUID],
    names: Mapping[str, str],
    subscriptions: Iterable[Subscription],
    ended: Iterable[PastSubscription],
) -> dict[UUID, list[PlanSpan]]:
    def span_of(slug: str | None = None, trial_until: datetime | None = None, until: datetime = NEVER) -> PlanSpan:
        slug = slug or FREE.slug
        return PlanSpan(slug, names.get(slug, slug), _to_second(trial_until) if trial_until else None, until)

    present = {row.organization_id: span_of(row.plan_id, row.trial_until) for row in subscriptions}
    past = defaultdict(list)
    for row in ended:
        past[row.organization_id].append(span_of(row.plan_id, row.trial_until, row.until))
    return {key: [*past[key], present.get(key) or span_of()] for key in organization_ids}


def _group_books(
    rows: Iterable[PriceBook], prices: Iterable[Price]
) -> dict[tuple[UUID | None, str], dict[str, list[BookSpan]]]:
    """Return the books by organization and currency, and then by plan."""
    by_book = defaultdict(list)
    for price in prices:
        by_book[price.book_id].append(price)
    books: dict[tuple[UUID | None, str], dict[str, list[BookSpan]]] = defaultdict(dict)
    for row in rows:
        set_prefetched(row, "prices", by_book[row.pk])
        span = BookSpan(
            read_book(row),
            _to_second(row.valid_from or NEVER),
            _to_second(row.valid_until or NEVER),
            row.inherits_prices,
        )
        books[row.organization_id, row.currency].setdefault(row.plan_id, []).append(span)
    return books


def read_book(book: PriceBook) -> PriceList:
    """Return a book's content. What lies below a meter's first price is an allowance."""
    tiers: dict[tuple[Meter, str], tuple[Tier, ...]] = {}
    for price in sorted(book.prices.all(), key=lambda price: price.above):
        key, allowance = (Meter(price.meter), price.size), (Tier(0, 0),) if price.above else ()
        tiers[key] = (*tiers.get(key, allowance), Tier(price.above, price.price, price.per))
    return PriceList(book.pk, str(book), tiers, book.monthly_fee, book.commitment, book.discount_percent)


def _group_coupons(rows: Iterable[Redemption]) -> dict[tuple[UUID, str], list[tuple[datetime, RedeemedCoupon]]]:
    coupons = defaultdict(list)
    for row in rows:
        coupon = row.coupon
        redeemed = RedeemedCoupon(coupon.code, row.until, coupon.percent_off, coupon.amount_off)
        # An amount means nothing in another currency.
        coupons[row.organization_id, coupon.currency if coupon.amount_off else ""].append((row.since, redeemed))
    return coupons


def _to_second(moment: datetime) -> datetime:
    return moment.replace(microsecond=0)
