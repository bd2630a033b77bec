"""Reads the prices that apply to an organization now."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from billing.pricing.changes import PriceChange
from billing.pricing.estimates import CurrentPrices
from billing.pricing.schedule import PriceSchedule
from billing.selectors.price_changes import load_schedules
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class PriceOutlook:
    """The prices in force, or None without a price book, and the coming increases by their start."""

    current: CurrentPrices | None
    increases: dict[datetime, PriceChange]


def may_see_prices(actor: Actor) -> bool:
    """Return whether the actor reads bills, or may create clusters and so must know what they cost."""
    return not actor.permissions.isdisjoint({Permission.BILLING_READ, Permission.CLUSTERS_WRITE})


def get_prices(actor: Actor) -> PriceOutlook:
    """Return the present and the announced prices of the actor's organization. Raises `NotPermitted`."""
    if not may_see_prices(actor):
        actor.require(Permission.BILLING_READ)
    schedule = _load_schedule(actor.organization)
    return PriceOutlook(_find_current(schedule), schedule.list_increases())


def load_current_prices(organization_id: UUID) -> CurrentPrices | None:
    """Return the prices in force, if any, for a caller that has checked a permission already."""
    return _find_current(_load_schedule(organization_id))


def _load_schedule(organization_id: UUID) -> PriceSchedule:
    return load_schedules([organization_id], database_now())[organization_id]


def _find_current(schedule: PriceSchedule) -> CurrentPrices | None:
    currency, terms = schedule.parts[0]
    return CurrentPrices(currency, terms.prices, terms) if terms.prices else None
