"""Turns late usage and an operator's adjustments into charges."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from uuid import UUID

from billing.enums import ChargeKind, Meter
from billing.pricing.money import allocate
from billing.pricing.periods import Period
from billing.pricing.rating import Charge, ResourceShare, Terms, rate_month
from billing.pricing.usage import Usage


@dataclass(frozen=True, slots=True)
class OpenAdjustment:
    """What is left of an operator's charge, or with a negative amount of a credit."""

    id: UUID
    reason: str
    amount: int


def rate_late_usage(
    terms: Terms, billed: Sequence[Usage], late: Sequence[Usage], others: Sequence[tuple[Terms, Sequence[Usage]]] = ()
) -> Charge:
    """Return what one meter's late usage under these terms would have added to its month, which also has `others`.

    The difference of two ratings respects tiers, allowances and whatever depends on the total.
    """
    amount = _sum_month([*others, (terms, [*billed, *late])]) - _sum_month([*others, (terms, billed)])
    by_resource = Counter[UUID]()
    for used in late:
        by_resource[used.resource_id] += used.quantity
    resources = sorted(by_resource)
    quantities = [by_resource[resource] for resource in resources]
    meter = late[0].meter
    name = "Instances" if meter is Meter.INSTANCES else "Running time"
    return Charge(
        ChargeKind.ADJUSTMENT,
        terms,
        amount,
        meter,
        quantity=sum(quantities),
        shares=tuple(map(ResourceShare, resources, quantities, allocate(amount, quantities), strict=True)),
        reason=f"{name} of {Period.at(terms.since).month:%B %Y}, counted late",
    )


def apply_adjustments(period: Period, net: int, adjustments: Iterable[OpenAdjustment]) -> list[Charge]:
    """Return the charges that adjust a month's sum. Credits come last, and take no more than is due."""
    terms = Terms(period.since, period.until, "", None)
    charges = []
    for adjustment in sorted(adjustments, key=lambda adjustment: adjustment.amount < 0):
        if amount := max(adjustment.amount, -net):
            net += amount
            reason = adjustment.reason if amount == adjustment.amount else f"{adjustment.reason} (the rest follows)"
            charges.append(Charge(ChargeKind.ADJUSTMENT, terms, amount, reason=reason, adjustment_id=adjustment.id))
    return charges


def _sum_month(parts: Sequence[tuple[Terms, Sequence[Usage]]]) -> int:
    ordered = sorted(parts, key=lambda part: part[0].since)
    return sum(charge.amount for charge in rate_month(ordered, until=ordered[-1][0].until))
