"""Reads the prices that apply to an organization now."""

from __future__ import annotations

from uuid import UUID

from billing.pricing.estimates import CurrentPrices
from billing.pricing.periods import Period
from billing.selectors.accounts import load_currencies
from billing.selectors.terms import load_terms
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


def may_see_prices(actor: Actor) -> bool:
    """Return whether the actor reads bills, or may create clusters and so must know what they cost."""
    return not actor.permissions.isdisjoint({Permission.BILLING_READ, Permission.CLUSTERS_WRITE})


def current_prices(actor: Actor) -> CurrentPrices | None:
    """Return the prices of the actor's organization, or None if no price book applies to it."""
    if not may_see_prices(actor):
        actor.require(Permission.BILLING_READ)
    return load_current_prices(actor.organization)


def load_current_prices(organization_id: UUID) -> CurrentPrices | None:
    """Like `current_prices`, for a caller that has checked a permission already."""
    now, currencies = database_now(), load_currencies([organization_id])
    terms = next(terms for terms in load_terms(currencies, Period.at(now))[organization_id] if now < terms.until)
    return CurrentPrices(currencies[organization_id], terms.prices, terms) if terms.prices else None
