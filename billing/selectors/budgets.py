"""Reads budgets."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from django.db.models import F, Q, QuerySet

from billing.enums import BudgetAction
from billing.models import Budget, BudgetThreshold
from billing.pricing.periods import Period
from billing.pricing.thresholds import SleepOrder, list_orders
from common.errors import NotFound
from tenants.actor import Actor
from tenants.roles import Permission


def find_budget(actor: Actor) -> Budget | None:
    """Return the organization's budget, if it has one."""
    actor.require(Permission.BILLING_READ)
    return Budget.objects.for_organization(actor.organization).prefetch_related("thresholds").first()


def get_budget(actor: Actor) -> Budget:
    """Return the organization's budget. Raises `NotFound`."""
    if (budget := find_budget(actor)) is None:
        raise NotFound("This organization has no budget. You can set one in the console.")
    return budget


def list_open_questions(budget: Budget, now: datetime) -> list[BudgetThreshold]:
    """Return the thresholds that have asked this month which clusters to suspend, and have no answer yet."""
    asking = (row for row in budget.thresholds.all() if row.action == BudgetAction.ASK)
    return [row for row in asking if row.find_firing(now) and row.answered_at is None]


def list_sleep_orders(organization_id: UUID, now: datetime) -> list[SleepOrder]:
    """Return the present and next times in which the organization's budget suspends development clusters."""
    budget = list_armed_budgets().filter(organization_id=organization_id).prefetch_related("thresholds").first()
    if budget is None or budget.armed_at is None:
        return []
    firings = ((row.rule.action, row.find_firing(now)) for row in budget.thresholds.all())
    in_force = [(action, max(fired_at, budget.armed_at)) for action, fired_at in firings if fired_at]
    return list_orders(budget.rules, in_force, now=now, month_ends=Period.at(now).until)


def list_armed_budgets() -> QuerySet[Budget]:
    """Return the budgets that may suspend development clusters."""
    return Budget.objects.filter(armed_at__isnull=False)


def list_organizations_over_budget(now: datetime) -> QuerySet[Budget]:
    """Return the budgets that this month's `spent` or `forecast` exceeded at their last evaluation, worst first."""
    over = Budget.objects.filter(Q(spent__gt=F("amount")) | Q(forecast__gt=F("amount")))
    current = over.filter(evaluated_at__gte=Period.at(now).since).select_related("organization")
    return current.order_by((F("spent") * 100 / F("amount")).desc(), "pk")
