"""What an installation offers under its service rules, and where an organization stands with them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from django.conf import settings
from django.db.models import QuerySet

from billing.models import Approval, Plan, Seller, ServiceRules, TermsAcceptance
from billing.pricing.changes import PriceChange
from billing.pricing.descriptions import PriceRule, describe_prices
from billing.pricing.estimates import CurrentPrices
from billing.pricing.schedule import PriceSchedule
from billing.pricing.status import name_support
from billing.pricing.timeline import NEVER, PlanSpan
from billing.selectors.sizes import load_size_names
from billing.selectors.terms import load_timelines
from common.errors import NotFound
from tenants.actor import Actor
from tenants.db_time import database_now

# No organization has this id, so it gets the plans' own prices.
VISITOR = UUID(int=0)


@dataclass(frozen=True, slots=True)
class PricedPlan:
    """A plan with its prices for one buyer, if it has any, and the increases that are already published."""

    plan: Plan
    current: CurrentPrices | None
    increases: dict[datetime, PriceChange]
    size_names: Mapping[str, str]

    @property
    def rules(self) -> list[PriceRule]:
        """The price list for all sizes."""
        return describe_prices(self.current.prices, self.current.currency, self.size_names) if self.current else []


@dataclass(frozen=True, slots=True)
class PublicOffer:
    """What a visitor may know before signing up."""

    rules: ServiceRules
    seller: Seller | None
    plans: list[PricedPlan]


def find_rules() -> ServiceRules | None:
    """Return the service rules, or None while they are off. One query."""
    return ServiceRules.objects.first()


def find_support() -> str:
    """Return whom a customer can ask. One query."""
    rules = find_rules()
    return name_support(rules.support_email if rules else "")


def get_public_offer() -> PublicOffer:
    """Return the offered plans in the default currency. Raises `NotFound` while the service rules are off."""
    if (rules := find_rules()) is None:
        raise NotFound("This installation offers no plans to the public. Ask its operators.")
    plans = price_plans(list_offered_plans(), VISITOR, settings.BILLING_CURRENCY)
    return PublicOffer(rules, Seller.objects.first(), plans)


def list_offered_plans() -> list[Plan]:
    """Return the plans that owners can choose, the smallest first."""
    return list(Plan.objects.filter(is_offered=True).order_by("max_clusters", "slug"))


def price_plans(plans: Iterable[Plan], organization_id: UUID, currency: str) -> list[PricedPlan]:
    """Return the prices that an organization would have on each plan from now on."""
    now = database_now()
    size_names = load_size_names()
    timeline = load_timelines([(organization_id, currency)], now, NEVER)[organization_id, currency]
    priced = []
    for plan in plans:
        span = PlanSpan(plan.slug, plan.name, timeline.plans[-1].trial_until, NEVER)
        parts = replace(timeline, plans=[span], created_at=now, closes_at=NEVER).cut_between(now, NEVER)
        prices = parts[0].prices
        current = CurrentPrices(currency, prices, parts[0]) if prices else None
        increases = PriceSchedule([(currency, terms) for terms in parts]).list_increases()
        priced.append(PricedPlan(plan, current, increases, size_names))
    return priced


def find_acceptance(organization_id: UUID) -> TermsAcceptance | None:
    """Return the organization's latest acceptance of any terms."""
    return TermsAcceptance.objects.for_organization(organization_id).order_by("accepted_at").last()


def has_accepted(organization_id: UUID, rules: ServiceRules) -> bool:
    """Return whether the organization has accepted the present terms."""
    return TermsAcceptance.objects.for_organization(organization_id).filter(version=rules.terms_version).exists()


def query_unaccepted_rules(actor: Actor) -> QuerySet[ServiceRules]:
    """Select the rules, if the actor's organization has not accepted their terms."""
    accepted = TermsAcceptance.objects.for_organization(actor.organization).values("version")
    return ServiceRules.objects.exclude(terms_version__in=accepted)


def is_approved(organization_id: UUID) -> bool:
    """Return whether an operator has approved the organization."""
    return Approval.objects.for_organization(organization_id).exists()
