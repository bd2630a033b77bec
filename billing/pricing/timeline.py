"""Cuts a period into terms, at each change of plan, price book, trial or coupon."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import pairwise

from billing.pricing.periods import Period
from billing.pricing.rating import PriceList, RedeemedCoupon, Terms

NEVER = datetime.max.replace(microsecond=0, tzinfo=UTC)
# An invoice's line stores the title.
_MAX_TITLE_LENGTH = 200


@dataclass(frozen=True, slots=True)
class PlanSpan:
    """An organization's plan and trial, from the end of the span before."""

    slug: str
    name: str
    trial_until: datetime | None
    until: datetime


@dataclass(frozen=True, slots=True)
class BookSpan:
    """A published price book, and when it is valid unless a later version replaces it."""

    prices: PriceList
    since: datetime
    until: datetime
    inherits_prices: bool = False


# By plan, the highest version first.
Books = Mapping[str, Sequence[BookSpan]]


@dataclass(frozen=True, slots=True)
class Timeline:
    """All that decides one organization's terms, in whole seconds. The last of `plans` never ends."""

    created_at: datetime
    plans: Sequence[PlanSpan]
    own_books: Books
    plan_books: Books
    coupons: Sequence[tuple[datetime, RedeemedCoupon]]
    closes_at: datetime = NEVER

    def cut(self, period: Period) -> list[Terms]:
        """Return the terms that cover the period, in order. Neighbours always differ."""
        return self.cut_between(period.since, period.until)

    def cut_between(self, start: datetime, end: datetime) -> list[Terms]:
        """Like `cut`, for any time. Terms that span several periods cannot be rated."""
        inside = {moment for moment in self._list_changes() if start < moment < end}
        parts: list[Terms] = []
        for since, until in pairwise([start, *sorted(inside), end]):
            terms = self._find_terms(since, until)
            if parts and replace(parts[-1], since=since, until=until) == terms:
                terms = replace(parts.pop(), until=until)
            parts.append(terms)
        return parts

    def _list_changes(self) -> Iterator[datetime]:
        yield from (self.created_at, self.closes_at)
        for plan in self.plans:
            yield from (plan.until, plan.trial_until or NEVER)
            for book in (*self.own_books.get(plan.slug, ()), *self.plan_books.get(plan.slug, ())):
                yield from (book.since, book.until)
        for since, coupon in self.coupons:
            yield from (since, coupon.until)

    def _find_terms(self, since: datetime, until: datetime) -> Terms:
        plan = next(plan for plan in self.plans if since < plan.until)
        prices = _choose_prices(_find_book(self.own_books, plan, since), _find_book(self.plan_books, plan, since))
        if since >= self.closes_at:
            prices = None  # also for storage that a region or a lock keeps for longer
        if prices and since < self.created_at:
            prices = replace(prices, monthly_fee=0, commitment=0)
        trial_until = plan.trial_until if plan.trial_until and since < plan.trial_until else None
        coupon = next((coupon for start, coupon in self.coupons if start <= since < coupon.until), None)
        return Terms(since, until, plan.name, prices, trial_until, coupon)


def _choose_prices(own: BookSpan | None, of_plan: BookSpan | None) -> PriceList | None:
    """An organization's book replaces its plan's, unless it is only a discount on that."""
    if own and of_plan and own.inherits_prices:
        return replace(
            own.prices,
            title=f"{own.prices.title}, on {of_plan.prices.title}"[:_MAX_TITLE_LENGTH],
            tiers=of_plan.prices.tiers,
            monthly_fee=of_plan.prices.monthly_fee,
            commitment=own.prices.commitment or of_plan.prices.commitment,
            inherited_id=of_plan.prices.id,
        )
    book = own or of_plan
    return book.prices if book else None


def _find_book(books: Books, plan: PlanSpan, moment: datetime) -> BookSpan | None:
    """Return the highest version that has begun. When that one ends, no earlier one returns."""
    book = next((book for book in books.get(plan.slug, ()) if book.since <= moment), None)
    return book if book and moment < book.until else None
