"""Turns usage into charges. Previews, forecasts and invoices all get their amounts here."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from fractions import Fraction
from uuid import UUID

from billing.enums import ChargeKind, Meter
from billing.pricing.money import allocate, round_amount
from billing.pricing.periods import Period
from billing.pricing.usage import UNITS, Usage


@dataclass(frozen=True, slots=True)
class Tier:
    """`price` for each `per` units beyond the first `above` units of a month. A free first tier is an allowance."""

    above: int
    price: int
    per: int = 1


_FREE = (Tier(0, 0),)


@dataclass(frozen=True, slots=True)
class PriceList:
    """A price book's content. `tiers` has them in rising order by meter and size; the size "" stands for any other."""

    id: UUID
    title: str
    tiers: dict[tuple[Meter, str], tuple[Tier, ...]]
    monthly_fee: int = 0
    commitment: int = 0
    discount_percent: int = 0
    # The plan's book, if this one is only a discount on it.
    inherited_id: UUID | None = None

    def find_tiers(self, meter: Meter, size: str) -> tuple[Tier, ...]:
        """Return the tiers that apply. What has no price is free."""
        return self.tiers.get((meter, size)) or self.tiers.get((meter, "")) or _FREE


@dataclass(frozen=True, slots=True)
class RedeemedCoupon:
    """A coupon that applies until a time. It takes off either a percentage, or an amount a month."""

    code: str
    until: datetime
    percent_off: int = 0
    amount_off: int = 0


@dataclass(frozen=True, slots=True)
class Terms:
    """What applies to an organization between two whole seconds of one period.

    Without `prices`, all is free. Only the terms of a trial have a `trial_until`.
    """

    since: datetime
    until: datetime
    plan_name: str
    prices: PriceList | None
    trial_until: datetime | None = None
    coupon: RedeemedCoupon | None = None


@dataclass(frozen=True, slots=True)
class ResourceShare:
    """A resource's part of a charge."""

    resource_id: UUID
    quantity: int
    amount: int


@dataclass(frozen=True, slots=True)
class Charge:
    """One line, rounded once. A usage charge covers one tier, and its shares add up to its quantity and amount.

    Other charges concern the whole organization, and have no shares. Discounts, trials and coupons are negative.
    """

    kind: ChargeKind
    terms: Terms
    amount: int
    meter: Meter | None = None
    size: str = ""
    quantity: int = 0
    tier: Tier | None = None
    shares: tuple[ResourceShare, ...] = ()
    # Only adjustments have a reason, and only an operator's have an id.
    reason: str = ""
    adjustment_id: UUID | None = None


def rate_month(parts: Iterable[tuple[Terms, Sequence[Usage]]], *, until: datetime) -> Iterator[Charge]:
    """Yield the charges of a month's parts, which come in their order, as they stand at `until`.

    Tiers count the whole month, so a change of terms takes no allowance away. What was free anyway uses up none.
    """
    earlier: list[Usage] = []
    for terms, usage in parts:
        if terms.since < until:
            yield from rate(terms, usage, until=until, earlier=earlier)
        if terms.prices and not terms.trial_until:
            earlier.extend(usage)


def rate(terms: Terms, usage: Iterable[Usage], *, until: datetime, earlier: Sequence[Usage] = ()) -> list[Charge]:
    """Return the charges for the usage under these terms, as they stand at `until`. Their sum is never negative.

    The tiers continue after the month's `earlier` usage. A monthly amount accrues by the second.
    """
    period = Period.at(terms.since)
    elapsed = period.share_of(terms.since, min(terms.until, until))
    charges = []
    if terms.prices and terms.prices.monthly_fee:
        charges.append(Charge(ChargeKind.FEE, terms, round_amount(terms.prices.monthly_fee * elapsed)))
    groups: dict[tuple[Meter, str], Counter[UUID]] = defaultdict(Counter)
    for used in usage:
        groups[used.meter, used.size][used.resource_id] += used.quantity
    for meter, size in sorted(groups, key=lambda key: (list(Meter).index(key[0]), key[1])):
        before = sum(used.quantity for used in earlier if (used.meter, used.size) == (meter, size))
        charges.extend(_rate_meter(terms, meter, size, groups[meter, size], before))
    gross = sum(charge.amount for charge in charges)
    return charges + [Charge(kind, terms, amount) for kind, amount in _rate_total(terms, gross, elapsed) if amount]


def _rate_total(terms: Terms, total: int, elapsed: Fraction) -> Iterator[tuple[ChargeKind, int]]:
    """Yield the charges that depend on the total. Each applies to what the one before it leaves."""
    if terms.prices is None:
        return
    discount = _percent_of(total, terms.prices.discount_percent)
    yield ChargeKind.DISCOUNT, -discount
    shortfall = max(0, round_amount(terms.prices.commitment * elapsed) - (total - discount))
    yield ChargeKind.COMMITMENT, shortfall
    due = total - discount + shortfall
    if terms.trial_until:
        yield ChargeKind.TRIAL, -due
    elif coupon := terms.coupon:
        value = _percent_of(due, coupon.percent_off) + round_amount(coupon.amount_off * elapsed)
        yield ChargeKind.COUPON, -min(due, value)


def _percent_of(amount: int, percent: int) -> int:
    return round_amount(Fraction(amount * percent, 100))


def _rate_meter(terms: Terms, meter: Meter, size: str, by_resource: Counter[UUID], before: int) -> Iterator[Charge]:
    tiers = terms.prices.find_tiers(meter, size) if terms.prices else _FREE
    unit = UNITS[meter].quantity
    total = by_resource.total()
    bounds = [min(total, max(0, tier.above * unit - before)) for tier in tiers]
    resources = sorted(by_resource)
    remaining = [by_resource[resource] for resource in resources]
    for tier, low, high in zip(tiers, bounds, [*bounds[1:], total], strict=True):
        if quantity := high - low:
            amount = round_amount(Fraction(quantity * tier.price, unit * tier.per))
            quantities = allocate(quantity, remaining)
            remaining = [left - taken for left, taken in zip(remaining, quantities, strict=True)]
            shares = map(ResourceShare, resources, quantities, allocate(amount, quantities), strict=True)
            used = tuple(share for share in shares if share.quantity)
            yield Charge(ChargeKind.USAGE, terms, amount, meter, size, quantity, tier, used)
