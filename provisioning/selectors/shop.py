"""What a buyer is told about each plan. All of it follows from the operator's prices, limits and sizes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import Q
from django.utils import timezone

from billing.entitlements import plan_of
from billing.enums import Meter, PlanRequirement
from billing.models import LimitException, Plan, PriceBook
from billing.plans import FREE, LIMITS, PlanTerms
from billing.pricing.changes import PriceChange
from billing.pricing.descriptions import PriceRule, describe_prices, describe_tiers
from billing.pricing.estimates import CurrentPrices
from billing.pricing.examples import MonthBill, Workload, bill_month, narrow_change, narrow_prices
from billing.pricing.rating import Terms
from billing.providers import has_provider
from billing.selectors import service
from billing.selectors.accounts import load_currencies
from billing.selectors.prices import may_see_prices
from billing.selectors.service import VISITOR, PricedPlan
from provisioning.domain import layouts
from provisioning.models import Cluster, Size
from provisioning.selectors.costs import footprint_of
from tenants.actor import Actor
from tenants.roles import Permission

# An example's started instances and GiB of backups, beside a single node and beside a replicated cluster.
SMALL_USE = (10_000, 1)
PRODUCTION_USE = (200_000, 10)

Differences = list[tuple[str, str, str]]


@dataclass(frozen=True, slots=True)
class SizeRange:
    """The sizes that are available, those of them that a buyer can have, and the names of all sizes."""

    available: Sequence[Size]
    allowed: Sequence[Size]
    in_use: frozenset[str]
    names: Mapping[str, str]

    @property
    def billable(self) -> set[str]:
        """The sizes whose prices concern the buyer. A cluster keeps a size that is no longer allowed."""
        return {size.slug for size in self.allowed} | self.in_use

    def list_prices(self, current: CurrentPrices | None) -> list[PriceRule]:
        """Return the rows of a price list."""
        if current is None:
            return []
        return describe_prices(narrow_prices(current.prices, self.billable), current.currency, self.names)

    def list_differences(self, change: PriceChange) -> Differences:
        """Return the title, old value and new value of each price that changes."""
        return narrow_change(change, self.billable).list_differences(self.names)

    def list_increases(self, increases: Mapping[datetime, PriceChange]) -> list[tuple[datetime, Differences]]:
        """Return the coming increases that concern the buyer."""
        return [
            (at, self.list_differences(change))
            for at, change in increases.items()
            if narrow_change(change, self.billable).is_increase
        ]


@dataclass(frozen=True, slots=True)
class PlanCard:
    """A plan as one buyer sees it. Without `current`, all is free, unless the plan lacks the buyer's currency."""

    priced: PricedPlan
    limits: PlanTerms
    requirement: str
    currency: str
    lacks_currency: bool
    sizes: SizeRange
    example: MonthBill
    increases: list[tuple[datetime, Differences]]
    # What a running cluster of each allowed size adds to a month.
    estimates: Mapping[Size, int]

    @property
    def current(self) -> CurrentPrices | None:
        """The prices that apply now."""
        return self.priced.current

    @property
    def rules(self) -> list[PriceRule]:
        """The full price list."""
        return self.sizes.list_prices(self.current)

    @property
    def fixed_amount(self) -> int:
        """What a month without any use costs, before a discount."""
        return max(self.current.prices.monthly_fee, self.current.prices.commitment) if self.current else 0

    @property
    def cheapest_cluster(self) -> tuple[int, str] | None:
        """The least that a running cluster adds to a month, and its size's name."""
        size = _find_cheapest(self.sizes.allowed, self.estimates)
        return (self.estimates[size], size.name) if size else None

    @property
    def instance_price(self) -> str:
        """What started instances cost, or "" if they are free."""
        tiers = self.current.prices.find_tiers(Meter.INSTANCES, "") if self.current else ()
        return describe_tiers(Meter.INSTANCES, tiers, self.currency) if any(tier.price for tier in tiers) else ""


def list_public_cards(plans: Iterable[PricedPlan]) -> list[PlanCard]:
    """Return the cards of the public offer's plans, the cheapest first."""
    return _make_cards(list(plans), VISITOR, settings.BILLING_CURRENCY, present=FREE.slug)


def list_cards(actor: Actor) -> list[PlanCard]:
    """Return the offered plans and the organization's own, for a member. Raises `NotPermitted`.

    A contract's prices are not for every member. Those members get only the other plans, at the public prices.
    """
    actor.require(Permission.ORGANIZATION_READ)
    key = actor.organization
    present = plan_of(key).slug
    if may_see_prices(actor):
        buyer, plans = key, Plan.objects.filter(Q(is_offered=True) | Q(pk=present))
    else:
        buyer, plans = VISITOR, Plan.objects.filter(is_offered=True).exclude(pk=present)
    currency = load_currencies([key])[key]
    return _make_cards(service.price_plans(plans, buyer, currency), buyer, currency, present=present)


def keep_priced(cards: Iterable[PlanCard]) -> list[PlanCard]:
    """Return the cards whose example is true. Without prices in the buyer's currency, a plan would seem free."""
    return [card for card in cards if not card.lacks_currency]


def load_size_range(organization_id: UUID, limits: PlanTerms) -> SizeRange:
    """Return the sizes of an organization that has these limits. Two queries."""
    return _choose_sizes(list(Size.objects.all()), limits, _load_used_sizes(organization_id))


def load_limits(organization_id: UUID, plan: Plan) -> PlanTerms:
    """Return the limits that an organization would have on a plan, with its exceptions. One query."""
    return _apply_exceptions(plan, _load_exceptions(organization_id))


def find_requirement(organization_id: UUID, plan: Plan) -> str:
    """Return what a plan requires of this organization for anything priced. Without a provider, no card will do."""
    if not plan.requirement or service.is_approved(organization_id):
        return ""
    return plan.requirement if has_provider() else PlanRequirement.APPROVAL.value


def bill_workload(priced: PricedPlan, workload: Workload, sizes: SizeRange) -> MonthBill:
    """Return an average month of a workload on a plan."""
    if priced.current:
        return bill_month(priced.current.terms, workload, sizes.names)
    # Terms without prices bill nothing at any time, so the host's clock will do.
    now = timezone.now()
    return bill_month(Terms(now, now, priced.plan.name, None), workload, sizes.names)


def _load_exceptions(organization_id: UUID) -> Mapping[str, Any]:
    return LimitException.objects.for_organization(organization_id).values(*LIMITS).first() or {}


def _apply_exceptions(plan: Plan, own: Mapping[str, Any]) -> PlanTerms:
    limits = {name: getattr(plan, name) if own.get(name) is None else own[name] for name in LIMITS}
    return PlanTerms(plan.slug, plan.name, **limits)


def _make_cards(plans: Sequence[PricedPlan], buyer: UUID, currency: str, *, present: str) -> list[PlanCard]:
    all_sizes = list(Size.objects.all())
    in_use = frozenset() if buyer == VISITOR else _load_used_sizes(buyer)
    exceptions = {} if buyer == VISITOR else _load_exceptions(buyer)
    books = PriceBook.objects.filter(Q(organization=None) | Q(organization=buyer), published_at__isnull=False)
    priced_in = set(books.values_list("plan", "currency"))
    cards = []
    for priced in plans:
        plan = priced.plan
        limits = _apply_exceptions(plan, exceptions)
        sizes = _choose_sizes(all_sizes, limits, in_use if plan.slug == present else frozenset())
        currencies = {found for slug, found in priced_in if slug == plan.slug}
        estimates = {size: _estimate(size, priced.current) for size in sizes.allowed}
        card = PlanCard(
            priced,
            limits,
            requirement=find_requirement(buyer, plan),
            currency=currency,
            lacks_currency=plan.slug != present and bool(currencies) and currency not in currencies,
            sizes=sizes,
            example=bill_workload(priced, _choose_example(estimates, priced.current), sizes),
            increases=sizes.list_increases(priced.increases),
            estimates=estimates,
        )
        cards.append(card)
    return sorted(cards, key=_rank)


def _rank(card: PlanCard) -> tuple[bool, bool, int, int, str]:
    limits = card.limits
    return card.lacks_currency, limits.slug != FREE.slug, card.fixed_amount, limits.max_clusters, limits.slug


def _load_used_sizes(organization_id: UUID) -> frozenset[str]:
    clusters = Cluster.objects.for_organization(organization_id).counted()
    return frozenset(clusters.order_by().values_list("size", flat=True).distinct())


def _choose_sizes(all_sizes: Sequence[Size], limits: PlanTerms, in_use: frozenset[str]) -> SizeRange:
    available = [size for size in all_sizes if size.is_offered and not layouts.refusal_reason(size)]
    allowed = [size for size in available if _fits(size, limits)]
    return SizeRange(available, allowed, in_use, {size.slug: size.name for size in all_sizes})


def _fits(size: Size, limits: PlanTerms) -> bool:
    needs = (
        (1, limits.max_clusters),
        (size.total_memory_mib, limits.max_memory_mib),
        (size.sum_disks_mib(), limits.max_disk_mib),
    )
    return all(limit is None or need <= limit for need, limit in needs)


def _choose_example(estimates: Mapping[Size, int], current: CurrentPrices | None) -> Workload:
    """Choose a cluster that the plan includes, or else the cheapest replicated one, or else the cheapest."""
    sizes = list(estimates)
    included = [size for size in sizes if _has_free_hours(size, current)]
    replicated = [size for size in sizes if size.replication_factor > 1]
    size = _find_cheapest(included or replicated or sizes, estimates)
    if size is None:
        return Workload()
    instances, backup_gib = PRODUCTION_USE if size.replication_factor > 1 else SMALL_USE
    return Workload([footprint_of(size, 0)], instances, backup_gib)


def _has_free_hours(size: Size, current: CurrentPrices | None) -> bool:
    return current is None or not current.prices.find_tiers(Meter.RUNNING_TIME, size.slug)[0].price


def _find_cheapest(sizes: Sequence[Size], estimates: Mapping[Size, int]) -> Size | None:
    return min(sizes, key=lambda size: (estimates[size], size.total_memory_mib, size.slug), default=None)


def _estimate(size: Size, current: CurrentPrices | None) -> int:
    return current.estimate_month(footprint_of(size, 0), []) if current else 0
