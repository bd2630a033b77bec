"""What members do with their budget."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from uuid import uuid4

from django.db import transaction

from billing.models import Budget, BudgetThreshold
from billing.pricing.hours import clean_time_zone
from billing.pricing.money import to_decimal
from billing.pricing.thresholds import BudgetRules, Threshold
from billing.selectors.budgets import get_budget, list_open_questions, load_currency
from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission
from tenants.services.organizations import lock_organization

MAX_AMOUNT = 10**12
MAX_PERCENT = 1000
MAX_THRESHOLDS = 8


@transaction.atomic
def save_budget(*, actor: Actor, rules: BudgetRules, now: datetime) -> Budget:
    """Set the organization's budget. Any change disarms it, and a new amount lets each threshold fire again."""
    actor.require(Permission.BILLING_WRITE)
    lock_organization(actor.organization)
    rules = _clean(rules, load_currency(actor.organization, now))
    stored = Budget.objects.for_organization(actor.organization).select_for_update().first()
    before = stored.rules if stored else None
    if stored and rules == before:
        return stored
    changes = {name: (_describe(before).get(name), value) for name, value in _describe(rules).items()}
    if stored and stored.armed_at:
        changes["is_armed"] = (True, False)
    fields = {name: getattr(rules, name) for name in ("amount", "currency", "night_starts", "night_ends", "time_zone")}
    fields |= {"revision": uuid4(), "armed_at": None, "due_at": now}
    budget, _ = Budget.objects.update_or_create(organization_id=actor.organization, defaults=fields)
    is_same_amount = before is not None and (before.amount, before.currency) == (rules.amount, rules.currency)
    _replace_thresholds(budget, rules.thresholds, keeps_firings=is_same_amount)
    changed = {name: pair for name, pair in changes.items() if pair[0] != pair[1]}
    audit.record(actor, action="budget.saved", target=budget, changes=changed)
    return budget


@transaction.atomic
def remove_budget(*, actor: Actor) -> None:
    """Remove the budget. What it has suspended is resumed. Raises `NotFound`."""
    budget = _lock_budget(actor)
    audit.record(actor, action="budget.removed", target=budget)
    budget.delete()


@transaction.atomic
def arm_budget(*, actor: Actor, revision: str, now: datetime) -> None:
    """Let the budget suspend development clusters. Only its simulation tells the `revision`.

    Raises:
        Conflict: the budget has changed since that simulation, or has nothing to arm.
    """
    actor.require(Permission.CLUSTERS_WRITE)
    budget = _lock_budget(actor)
    if revision != str(budget.revision):
        raise Conflict("The budget has changed since you saw its simulation. See the new one, and then arm it.")
    if not budget.rules.needs_arming:
        raise Conflict("No threshold suspends clusters, so there is nothing to arm.")
    if budget.armed_at is None:
        Budget.objects.filter(pk=budget.pk).update(armed_at=now, due_at=now)
        audit.record(actor, action="budget.armed", target=budget)


@transaction.atomic
def disarm_budget(*, actor: Actor) -> None:
    """Keep the budget from suspending clusters. What it has suspended is resumed. Raises `NotFound`."""
    budget = _lock_budget(actor)
    if budget.armed_at is not None:
        Budget.objects.filter(pk=budget.pk).update(armed_at=None)
        audit.record(actor, action="budget.disarmed", target=budget)


@transaction.atomic
def record_answer(*, actor: Actor, suspended_names: Sequence[str], now: datetime) -> None:
    """Close the budget's question with the clusters that the actor suspends. Raises `Conflict` if none is open."""
    budget = _lock_budget(actor)
    questions = list_open_questions(budget, now)
    if not questions:
        raise Conflict("The budget is not asking which clusters to suspend. Somebody may have answered already.")
    BudgetThreshold.objects.filter(pk__in=[row.pk for row in questions]).update(answered_at=now)
    changes = {"clusters": (None, suspended_names or "none")}
    audit.record(actor, action="budget.question_answered", target=budget, changes=changes)


def _lock_budget(actor: Actor) -> Budget:
    actor.require(Permission.BILLING_WRITE)
    Budget.objects.for_organization(actor.organization).select_for_update().first()
    return get_budget(actor)


def _clean(rules: BudgetRules, currency: str) -> BudgetRules:
    if rules.currency != currency:
        raise Conflict(f"The organization’s currency is now {currency}. Check the amount, and save again.")
    if not 0 < to_decimal(rules.amount, currency) < MAX_AMOUNT:
        raise InvalidRequest("The amount must be above zero, and below a trillion.", field="amount")
    if len(rules.thresholds) > MAX_THRESHOLDS:
        raise InvalidRequest(f"A budget has at most {MAX_THRESHOLDS} thresholds.", field="thresholds")
    if not all(0 < threshold.percent <= MAX_PERCENT for threshold in rules.thresholds):
        raise InvalidRequest(f"A threshold must be between 1 % and {MAX_PERCENT} % of the budget.", field="thresholds")
    if rules.night_starts == rules.night_ends:
        raise InvalidRequest("The night must end at another time than it starts.", field="night_ends")
    return replace(rules, thresholds=tuple(sorted(set(rules.thresholds))), time_zone=clean_time_zone(rules.time_zone))


def _replace_thresholds(budget: Budget, thresholds: Sequence[Threshold], *, keeps_firings: bool) -> None:
    kept = {row.rule: row.pk for row in budget.thresholds.all() if keeps_firings and row.rule in thresholds}
    budget.thresholds.exclude(pk__in=kept.values()).delete()
    for new in set(thresholds) - kept.keys():
        budget.thresholds.create(
            organization_id=budget.organization_id, percent=new.percent, basis=new.basis, action=new.action
        )


def _describe(rules: BudgetRules | None) -> dict[str, object]:
    if rules is None:
        return {}
    return {"amount": rules.formatted_amount, "thresholds": "; ".join(map(str, rules.thresholds)), "night": rules.night}
