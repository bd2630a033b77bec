"""What each resource costs, for pages that are not about billing. It takes far fewer queries than a usage report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from uuid import UUID

from billing.enums import ChargeKind
from billing.pricing.estimates import CurrentPrices, Footprint
from billing.pricing.periods import Period
from billing.pricing.rating import Charge, rate_month
from billing.selectors.accounts import load_currencies
from billing.selectors.prices import may_see_prices
from billing.selectors.statements import measure_terms
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class RunningCost:
    """An average month of a resource as it is now, and this month so far. Both are before discounts and tax."""

    currency: str
    monthly: int
    so_far: int | None


def list_running_costs(actor: Actor, footprints: Sequence[Footprint]) -> dict[UUID, RunningCost]:
    """Return the cost of all resources, which share the allowances. `so_far` needs the right to read bills."""
    if not may_see_prices(actor):
        actor.require(Permission.BILLING_READ)
    now, currencies = database_now().replace(microsecond=0), load_currencies([actor.organization])
    parts = measure_terms(currencies, Period.at(now), until=now)[actor.organization]
    terms, currency = next(terms for terms, _ in parts if now < terms.until), currencies[actor.organization]
    if terms.prices is None:
        return {}
    monthly = _sum_shares(CurrentPrices(currency, terms.prices, terms).list_charges(footprints))
    so_far, reads_bills = _sum_shares(rate_month(parts, until=now)), Permission.BILLING_READ in actor.permissions
    keys = (footprint.resource_id for footprint in footprints)
    return {key: RunningCost(currency, monthly[key], so_far[key] if reads_bills else None) for key in keys}


def _sum_shares(charges: Iterable[Charge]) -> Counter[UUID]:
    amounts: Counter[UUID] = Counter()
    for share in (share for charge in charges if charge.kind is ChargeKind.USAGE for share in charge.shares):
        amounts[share.resource_id] += share.amount
    return amounts
