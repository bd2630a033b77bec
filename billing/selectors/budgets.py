"""Reads budgets."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import F, Q, QuerySet

from billing.enums import BudgetAction
from billing.models import Budget, BudgetThreshold
from billing.pricing.periods import Period
from billing.pricing.thresholds import BudgetRules, SuspensionOrder, Threshold, list_orders
from billing.selectors.accounts import load_currencies
from billing.selectors.forecast import Forecast, forecast_months
from common.errors import NotFound
from tenants.actor import Actor
from tenants.joint_reads import read_together, set_prefetched
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class ThresholdReport:
    """A threshold in this month. It may be reached before the next evaluation fires it."""

    rule: Threshold
    fired_at: datetime | None
    is_reached: bool


@dataclass(frozen=True, slots=True)
class BudgetReport:
    """A budget, and how the month stands. `spent` and `forecast` are in the `billed_currency`."""

    rules: BudgetRules
    is_armed: bool
    has_question: bool
    thresholds: list[ThresholdReport]
    billed_currency: str
    spent: int
    forecast: Forecast


def report_budget(budget: Budget, now: datetime) -> BudgetReport:
    """Compare a budget with the present figures, which are those of the usage page."""
    key = budget.organization_id
    statement, forecast = forecast_months([key], now)[key]
    thresholds = []
    for row in budget.thresholds.all():
        is_reached = row.rule.is_reached(budget.amount, spent=statement.net, forecast=forecast.net)
        thresholds.append(ThresholdReport(row.rule, row.find_firing(now), is_reached or bool(row.find_firing(now))))
    is_armed, has_question = budget.armed_at is not None, bool(list_open_questions(budget, now))
    return BudgetReport(budget.rules, is_armed, has_question, thresholds, statement.currency, statement.net, forecast)


def load_currency(organization_id: UUID, now: datetime) -> str:
    """Return the currency that a budget must have."""
    return load_currencies([organization_id], Period.at(now))[organization_id]


def find_budget(actor: Actor) -> Budget | None:
    """Return the organization's budget, if it has one."""
    actor.require(Permission.BILLING_READ)
    budgets, thresholds = read_together(
        Budget.objects.for_organization(actor.organization),
        BudgetThreshold.objects.for_organization(actor.organization),
    )
    budget: Budget | None = next(iter(budgets), None)
    if budget:
        set_prefetched(budget, "thresholds", thresholds)
    return budget


def get_budget(actor: Actor) -> Budget:
    """Return the organization's budget. Raises `NotFound`."""
    if (budget := find_budget(actor)) is None:
        raise NotFound("This organization has no budget.")
    return budget


def list_open_questions(budget: Budget, now: datetime) -> list[BudgetThreshold]:
    """Return the thresholds that have asked this month which clusters to suspend, and have no answer yet."""
    asking = (row for row in budget.thresholds.all() if row.action == BudgetAction.ASK)
    return [row for row in asking if row.find_firing(now) and row.answered_at is None]


def list_suspension_orders(organization_id: UUID, now: datetime) -> list[SuspensionOrder]:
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
