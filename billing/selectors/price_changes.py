"""Finds whose prices change at a moment, and what that costs them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import pairwise
from uuid import UUID

from django.conf import settings
from django.db.models import CharField, Q, QuerySet, Subquery, Value
from django.db.models.functions import Coalesce

from billing.models import BillingAccount, PriceBook, Subscription
from billing.plans import FREE
from billing.pricing.changes import NO_PRICES, PriceChange
from billing.pricing.periods import Period
from billing.pricing.rating import PriceList, Terms, rate
from billing.pricing.schedule import PriceSchedule
from billing.pricing.timeline import NEVER
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import load_currencies
from billing.selectors.terms import load_terms, load_timelines
from billing.selectors.usage import measure_usage
from tenants.models import Organization

_SECOND = timedelta(seconds=1)


def query_organizations_on(plan_id: str) -> QuerySet[Organization]:
    """Return a plan's organizations. Those without a subscription have the free one."""
    if plan_id == FREE.slug:
        return Organization.objects.exclude(pk__in=Subscription.objects.exclude(plan=plan_id).values("organization"))
    return Organization.objects.filter(pk__in=Subscription.objects.filter(plan=plan_id).values("organization"))


def _load_price_changes(organization_ids: Collection[UUID], at: datetime) -> dict[UUID, PriceChange]:
    """Return the change of each of these organizations that gets another price book in this second."""
    currencies = load_currencies(organization_ids, Period.at(at))
    before, after = load_prices(currencies, at - _SECOND), load_prices(currencies, at)
    changes = {key: PriceChange(before[key], after[key], currency) for key, currency in currencies.items()}
    return {key: change for key, change in changes.items() if _books_of(change.before) != _books_of(change.after)}


def _books_of(prices: PriceList) -> tuple[UUID, UUID | None]:
    return prices.id, prices.inherited_id


def load_changes_by_book(book: PriceBook) -> dict[UUID, PriceChange]:
    """Return the change of each organization that gets a published book when it begins."""
    assert book.valid_from is not None
    on_plan = query_organizations_on(book.plan_id).values_list("pk", flat=True)
    changes = _load_price_changes([book.organization_id] if book.organization_id else list(on_plan), book.valid_from)
    return {key: change for key, change in changes.items() if book.pk in _books_of(change.after)}


def list_increases(organization_id: UUID, since: datetime) -> list[tuple[datetime, PriceChange]]:
    """Return how books that begin or end raise an organization's prices, also in the future. Usually one query."""
    created_at = Subquery(Organization.objects.filter(pk=organization_id).values("created_at"))
    plan = Coalesce(
        Subquery(Subscription.objects.filter(organization=organization_id).values("plan")),
        Value(FREE.slug),
        output_field=CharField(),
    )
    books = PriceBook.objects.filter(Q(organization=None) | Q(organization=organization_id), plan=plan)
    spans = books.filter(Q(valid_from__gte=since) | Q(valid_until__gte=since), published_at__isnull=False)
    rows = spans.annotate(created_at=created_at).values_list("created_at", "valid_from", "valid_until")
    moments = {at.replace(microsecond=0) for created, *span in rows for at in span if at and at > max(since, created)}
    if not moments:
        return []
    increases = load_schedules([organization_id], since)[organization_id].list_increases()
    return [(at, change) for at, change in increases.items() if at in moments]


def load_schedules(organization_ids: Collection[UUID], since: datetime) -> dict[UUID, PriceSchedule]:
    """Return these organizations' prices from a moment on. Two queries."""
    spans = {key: [(settings.BILLING_CURRENCY, since, NEVER)] for key in organization_ids}
    for account in BillingAccount.objects.filter(organization_id__in=organization_ids):
        ends = sorted(end for month in account.former_currencies if (end := Period.parse(month).until) > since)
        spans[account.organization_id] = [
            (account.currency_in(Period.at(start)), start, end) for start, end in pairwise([since, *ends, NEVER])
        ]
    timelines = load_timelines({(key, span[0]) for key in spans for span in spans[key]}, since, NEVER)

    def list_parts(key: UUID) -> Iterator[tuple[str, Terms]]:
        for currency, start, end in spans[key]:
            # That the fee begins with the organization's creation is no increase.
            timeline = replace(timelines[key, currency], created_at=since)
            if timeline.closes_at > since:
                timeline = replace(timeline, closes_at=NEVER)  # the closure can still be undone
            yield from ((currency, terms) for terms in timeline.cut_between(start, end))

    return {key: PriceSchedule(list(list_parts(key))) for key in spans}


def estimate_months(changes: Mapping[UUID, PriceChange], *, now: datetime) -> dict[UUID, tuple[int, int]]:
    """Return what a month costs at the old and at the new prices, if usage continues at this month's pace."""
    period = Period.at(now)
    until = max(now.replace(microsecond=0), period.since + _SECOND)
    elapsed = period.share_of(period.since, until)

    def month_at(prices: PriceList, usage: list[Usage]) -> int:
        whole = [replace(used, quantity=int(used.quantity / elapsed)) for used in usage]
        return sum(it.amount for it in rate(Terms(period.since, period.until, "", prices), whole, until=period.until))

    measured = measure_usage([UsageWindow(key, period.since, until) for key in changes])
    return {
        key: (month_at(change.before, usage), month_at(change.after, usage))
        for (key, change), usage in zip(changes.items(), measured, strict=True)
    }


def load_prices(currencies: Mapping[UUID, str], at: datetime) -> dict[UUID, PriceList]:
    """Return the prices that apply to these organizations at a moment."""
    found = load_terms(currencies, Period.at(at))
    return {key: next(terms.prices for terms in parts if at < terms.until) or NO_PRICES for key, parts in found.items()}
