"""An organization's choice of plan, and the removal of its card. Both depend on its clusters."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from hashlib import sha256
from uuid import UUID

from django.db import connection, transaction
from django.db.models import Count, Q
from django.db.models.functions import Now

from billing.entitlements import count_free_organizations, plan_of
from billing.enums import PlanRequirement
from billing.errors import CardRequired, LimitReached, TermsNotAccepted
from billing.models import Invoice, PastSubscription, Plan, PriceBook, ServiceRules, TermsAcceptance
from billing.plans import FREE, PlanTerms
from billing.pricing.changes import NO_PRICES, PriceChange
from billing.pricing.money import format_money
from billing.pricing.periods import Period
from billing.providers import is_worth_collecting
from billing.selectors import service
from billing.selectors.accounts import load_currencies
from billing.selectors.balances import query_unpaid
from billing.selectors.months import load_months
from billing.selectors.prices import load_current_prices
from billing.selectors.service import PricedPlan
from billing.services.accounts import check_plan
from billing.services.collecting.cards import withdraw_card
from billing.services.prices.plan_mails import confirm_change
from billing.services.terms_of_service import accept_terms
from common.errors import Conflict, InvalidRequest
from provisioning.models import Cluster
from provisioning.selectors.costs import estimate_organization
from provisioning.selectors.quota import measure_quota
from provisioning.selectors.shop import PlanCard, keep_priced, list_cards, load_limits
from provisioning.services.validating import spending
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.models import Credential, Membership, User
from tenants.roles import Permission
from tenants.scoping import scope
from tenants.services.organizations import lock_organization
from tenants.services.ownership_limit import free_limit_of

# Each change adds lines to the month's invoice.
MAX_PLAN_CHANGES = 10
PLAN_CHANGE_DAYS = 30


@dataclass(frozen=True, slots=True)
class PlanOverview:
    """An organization's limits and terms, and the other plans that are offered. `rules` is None while they are off."""

    limits: PlanTerms
    rules: ServiceRules | None = None
    requirement: str = ""
    is_approved: bool = False
    acceptance: TermsAcceptance | None = None
    must_accept: bool = False
    others: tuple[PricedPlan, ...] = ()
    cards: tuple[PlanCard, ...] = ()

    @property
    def examples(self) -> list[PlanCard]:
        """The cards that have an example month."""
        return keep_priced(self.cards)


@dataclass(frozen=True, slots=True)
class PlanPreview:
    """What another plan would change. The amounts are for an average month of the present clusters, without tax."""

    target: PricedPlan
    limits_before: PlanTerms
    limits_after: PlanTerms
    prices: PriceChange
    monthly_before: int
    monthly_after: int

    @property
    def quote(self) -> str:
        """A digest of the new prices, so that an owner never agrees to others than those that were shown."""
        return sha256(repr(self.prices.after).encode()).hexdigest()[:16]


def load_overview(actor: Actor) -> PlanOverview:
    """Return the overview of the actor's organization. Raises `NotPermitted`."""
    actor.require(Permission.ORGANIZATION_READ)
    key = actor.organization
    limits = plan_of(key)
    if (rules := service.find_rules()) is None:
        return PlanOverview(limits)
    cards = list_cards(actor)
    others = [card.priced for card in cards if card.limits.slug != limits.slug]
    own_plan = next((card.priced.plan for card in cards if card.limits.slug == limits.slug), None)
    return PlanOverview(
        limits,
        rules,
        requirement=(own_plan or Plan.objects.get(pk=limits.slug)).requirement,
        is_approved=service.is_approved(key),
        acceptance=service.find_acceptance(key),
        must_accept=not service.has_accepted(key, rules),
        others=tuple(sorted(others, key=lambda it: (it.plan.max_clusters, it.plan.slug))),
        cards=tuple(cards),
    )


def preview_plan(*, actor: Actor, plan: str, may_be_present: bool = False) -> PlanPreview:
    """Compare the present plan with an offered one. Raises `InvalidRequest`, `NotPermitted`.

    Args:
        may_be_present: also take the present plan, whether it is offered or not.
    """
    actor.require(Permission.BILLING_READ)
    rules = service.find_rules()
    if rules and may_be_present and plan == plan_of(actor.organization).slug:
        return _compare(actor.organization, Plan.objects.get(pk=plan))
    offered = {row.slug: row for row in service.list_offered_plans()} if rules else {}
    if plan not in offered:
        raise InvalidRequest(f"This plan is not offered. Available: {', '.join(offered) or 'none'}.", field="plan")
    return compare_plans(actor.organization, offered[plan])


def compare_plans(organization_id: UUID, plan: Plan) -> PlanPreview:
    """Compare an organization's present plan with any other. Raises `InvalidRequest` if that lacks its currency."""
    check_plan(organization_id=organization_id, plan=plan, now=database_now())
    return _compare(organization_id, plan)


def _compare(organization_id: UUID, plan: Plan) -> PlanPreview:
    currency = load_currencies([organization_id])[organization_id]
    (target,) = service.price_plans([plan], organization_id, currency)
    old, new = load_current_prices(organization_id), target.current
    return PlanPreview(
        target,
        limits_before=plan_of(organization_id),
        limits_after=load_limits(organization_id, plan),
        prices=PriceChange(old.prices if old else NO_PRICES, new.prices if new else NO_PRICES, currency),
        monthly_before=estimate_organization(organization_id, old),
        monthly_after=estimate_organization(organization_id, new),
    )


@transaction.atomic
def change_plan(
    *, actor: Actor, plan: str, terms_version: str = "", quote: str = "", is_dry_run: bool = False
) -> PlanPreview:
    """Put the organization on an offered plan from this second on, and confirm that by mail.

    A dry run raises the same errors.

    Raises:
        Conflict: the organization has a contract, or the prices or terms are no longer those that the caller saw.
        EntitlementExceeded: it does not fit into the plan, or lacks what the plan requires.
        InvalidRequest, NotPermitted.
    """
    actor.require(Permission.PLAN_WRITE)
    organization = lock_organization(actor.organization)
    preview = preview_plan(actor=actor, plan=plan)
    if preview.limits_before.slug == plan:
        return preview
    if quote not in ("", preview.quote):
        raise Conflict("The plan’s prices have changed since you saw them. Check them again.")
    rules = ServiceRules.objects.get()
    if terms_version:
        accept_terms(actor=actor, version=terms_version)
    if not service.has_accepted(organization.pk, rules):
        raise TermsNotAccepted(f"Accept version {rules.terms_version} of the terms first: {rules.terms_url}")
    check_change(actor, preview, rules)

    scope(organization_id=organization.pk)
    with connection.cursor() as cursor:
        cursor.execute("SELECT billing_choose_plan(%s)", [plan])
    event = audit.record(actor, action="organization.plan_changed", target=organization, changes=_describe(preview))
    confirm_change(organization.pk, event)
    transaction.set_rollback(is_dry_run)
    return preview


def check_change(actor: Actor, preview: PlanPreview, rules: ServiceRules) -> None:
    """Raise why the organization may not change to another plan. What a checkout can add is checked last."""
    key, present = actor.organization, Plan.objects.get(pk=preview.limits_before.slug)
    _require_freedom_to_leave(key, present, rules)
    _require_fit(key, preview)
    # The limit is the owner's, and another member only looks at the change.
    if preview.limits_after.slug == FREE.slug and Permission.PLAN_WRITE in actor.permissions:
        _require_free_place(actor)
    _require_means(key, present, preview, rules)


def _describe(preview: PlanPreview) -> dict[str, tuple[str | None, str]]:
    prices = preview.prices
    money = partial(format_money, currency=prices.currency)
    return {
        "plan": (preview.limits_before.name, preview.limits_after.name),
        "prices": (None, prices.after.title),
        "monthly_fee": (money(prices.before.monthly_fee), money(prices.after.monthly_fee)),
        "average_month": (money(preview.monthly_before), money(preview.monthly_after)),
    }


@transaction.atomic
def remove_card(*, actor: Actor) -> None:
    """Remove the card, unless the plan still requires it. Raises `CardRequired`, `Conflict`, `NotPermitted`."""
    actor.require(Permission.BILLING_WRITE)
    key = lock_organization(actor.organization).pk
    withdraw_card(actor=actor)
    plan = Plan.objects.get(pk=plan_of(key).slug)
    is_required = plan.requirement == PlanRequirement.CARD and service.find_rules() and not service.is_approved(key)
    if is_required and estimate_organization(key, load_current_prices(key)):
        raise CardRequired(
            f"The plan {plan.name} requires a card while anything has a price. Replace the card, or first delete the "
            "clusters that cost money and choose a plan without a fee on the page “Plan”."
        )
    if is_required and _has_unpaid_charges(key):
        raise CardRequired(
            "The card has yet to pay for what you have used. You can replace it now, and remove it once the invoice "
            "for that is paid, early in the next month."
        )


def _has_unpaid_charges(organization_id: UUID) -> bool:
    now = database_now()
    amounts = list(query_unpaid().filter(organization=organization_id).values_list("balance", "currency"))
    amounts += Invoice.objects.for_organization(organization_id).filter(number="").values_list("net", "currency")
    for period in (Period.at(now), Period.at(now).previous):
        month = load_months([organization_id], period, now=now)[organization_id]
        if month.invoice is None:
            amounts.append((month.net, month.currency))
    return any(is_worth_collecting(amount, currency) for amount, currency in amounts)


def _require_freedom_to_leave(organization_id: UUID, present: Plan, rules: ServiceRules) -> None:
    books = PriceBook.objects.filter(organization=organization_id, plan=present).exclude(published_at=None)
    latest = books.order_by("published_at", "version").last()
    has_contract = latest is not None and (latest.valid_until is None or latest.valid_until > database_now())
    if has_contract or not (present.is_offered or present.slug == FREE.slug):
        raise Conflict(f"Your plan was agreed individually. To change it, write to {rules.support_email}.")
    changes = PastSubscription.objects.for_organization(organization_id)
    if changes.filter(until__gt=Now() - timedelta(days=PLAN_CHANGE_DAYS)).count() >= MAX_PLAN_CHANGES:
        raise Conflict(
            f"The plan can change {MAX_PLAN_CHANGES} times in {PLAN_CHANGE_DAYS} days. Try again later, or write to "
            f"{rules.support_email}."
        )


def _require_fit(organization_id: UUID, preview: PlanPreview) -> None:
    """Refuse a lower limit that is already exceeded, or a day on a large plan would buy its limits for good."""
    quota = measure_quota(organization_id, preview.limits_after)
    credentials = Credential.objects.for_organization(organization_id).filter(
        Q(expires_at=None) | Q(expires_at__gt=Now()),
        revoked_at=None,
        audience__in=Cluster.objects.for_organization(organization_id).named().values("audience"),
    )
    by_cluster = credentials.values("audience").annotate(count=Count("pk")).values_list("count", flat=True)
    uses = {
        "max_clusters": (quota.used, "clusters"),
        "max_members": (Membership.objects.for_organization(organization_id).count(), "members"),
        "max_credentials_per_cluster": (max(by_cluster, default=0), "credentials per cluster"),
        "max_memory_mib": (quota.memory.used_mib, "MiB of memory"),
        "max_disk_mib": (quota.disk.used_mib, "MiB of disk"),
    }
    for name, (used, unit) in uses.items():
        old, new = getattr(preview.limits_before, name), getattr(preview.limits_after, name)
        if new is not None and used > new and (old is None or new < old):
            raise LimitReached(
                f"The plan {preview.limits_after.name} includes {new:,} {unit}, and you have {used:,}. "
                "Reduce that first.",
                limit=new,
                used=used,
            )


def _require_free_place(actor: Actor) -> None:
    owner = User.objects.select_for_update(no_key=True).get(pk=actor.principal_id)
    limit = free_limit_of(owner)
    if (used := count_free_organizations(owner.pk)) >= limit:
        raise LimitReached(
            f"Your account has reached its limit of organizations on the free plan, which is {limit}. Close one first.",
            limit=limit,
            used=used,
        )


def _require_means(organization_id: UUID, present: Plan, preview: PlanPreview, rules: ServiceRules) -> None:
    """Check a change like any purchase. A debtor may still lower its costs."""
    target = preview.target.plan
    is_cheaper = preview.monthly_after < preview.monthly_before
    # A plan without a fee is bought too, because it lifts the limit of free organizations.
    if preview.monthly_after > preview.monthly_before or not (is_cheaper or target.slug == FREE.slug):
        spending.require_good_standing(organization_id, rules, target)
    elif preview.monthly_after and target.requirement != present.requirement:
        spending.require_plan_conditions(organization_id, rules, target)
