"""Compares budgets with what is spent and forecast, fires their thresholds, and mails about them."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from billing.enums import BudgetAction
from billing.models import Budget, BudgetThreshold
from billing.pricing.money import format_money
from billing.pricing.periods import Period
from billing.selectors.forecast import forecast_months
from billing.selectors.recipients import list_recipients
from tenants import audit, mail
from tenants import services as tenancy
from tenants.actor import SYSTEM
from tenants.models import MailKind, Membership, OutgoingMail
from tenants.models.organizations import IS_UNLIMITED
from tenants.periodic import claim
from tenants.recipients import list_addresses
from tenants.roles import PERMISSIONS, Permission

# Instances are counted by the hour.
INTERVAL = timedelta(hours=1)
# A batch whose clock process has crashed is due again after this time.
CLAIM_TTL = timedelta(minutes=5)
BATCH = 200

_DECIDERS = [role for role, has in PERMISSIONS.items() if {Permission.BILLING_WRITE, Permission.CLUSTERS_WRITE} <= has]


def query_due(now: datetime | Now) -> QuerySet[Budget]:
    """Return the budgets whose evaluation is due."""
    return Budget.objects.filter(due_at__lte=now)


def claim_due(*, now: datetime) -> list[UUID]:
    """Claim a batch of due budgets, and return their organizations. A batch that then fails delays no other."""
    claimed = claim(query_due(now).order_by("due_at"), "due_at", CLAIM_TTL, limit=BATCH, now=now)
    return [budget.organization_id for budget in claimed]


@transaction.atomic
def evaluate_budgets(*, organization_ids: Collection[UUID], now: datetime) -> list[UUID]:
    """Evaluate budgets, and return the organizations whose armed budget now suspends clusters.

    A firing, its audit event and its mails are one transaction under the budget's lock, so they happen once.
    """
    rows = Budget.objects.filter(organization_id__in=organization_ids).order_by("pk").select_for_update()
    budgets = {row.organization_id: row for row in rows.prefetch_related("thresholds")}
    months = forecast_months(budgets, now)
    statements = {key: statement for key, (statement, _) in months.items()}
    forecasts = {key: forecast for key, (_, forecast) in months.items()}
    for key, budget in budgets.items():
        budget.due_at = min(now + INTERVAL, Period.at(now).until)
        budget.spent, budget.forecast = statements[key].net, forecasts[key].net
        # An amount means nothing in another currency.
        if statements[key].currency == budget.currency:
            budget.evaluated_at = now
            _fire_reached(budget, now)
        elif budget.evaluated_at:
            budget.evaluated_at = None
            _announce_outdated(budget, statements[key].currency)
    _save_evaluations(budgets.values())
    return [key for key, budget in budgets.items() if budget.armed_at and _has_fired_suspension(budget, now)]


def register_topics() -> None:
    """Tell the mail queue how to find the budget or threshold of these mails."""
    mail.TOPIC_FINDERS[MailKind.BUDGET_OUTDATED] = _find_outdated
    mail.TOPIC_FINDERS[MailKind.BUDGET_THRESHOLD] = _find_topic


def _save_evaluations(budgets: Collection[Budget]) -> None:
    # The rows exist. An upsert takes a fraction of the time that `bulk_update` needs to build its statement.
    fields = ["due_at", "spent", "forecast", "evaluated_at"]
    Budget.objects.bulk_create(budgets, update_conflicts=True, unique_fields=["pk"], update_fields=fields)


def _has_fired_suspension(budget: Budget, now: datetime) -> bool:
    return any(row.rule.action.needs_arming and row.find_firing(now) for row in budget.thresholds.all())


def _fire_reached(budget: Budget, now: datetime) -> None:
    for row in budget.thresholds.all():
        if not row.find_firing(now) and row.rule.is_reached(
            budget.amount, spent=budget.spent, forecast=budget.forecast
        ):
            _fire(budget, row, now)


def _fire(budget: Budget, row: BudgetThreshold, now: datetime) -> None:
    row.fired_at, row.answered_at = now, None
    row.save(update_fields=["fired_at", "answered_at"])
    changes = {name: (None, value) for name, value in {"threshold": str(row), **_format_amounts(budget)}.items()}
    audit.record(SYSTEM, action="budget.threshold_reached", target=budget, changes=changes)
    for address in _list_addresses(row):
        tenancy.queue_mail(kind=MailKind.BUDGET_THRESHOLD, address=address, subject_id=str(row.pk))


def _announce_outdated(budget: Budget, billed_currency: str) -> None:
    subject_id = f"{budget.organization_id} {billed_currency}"
    for address in list_recipients(budget.organization_id):
        tenancy.queue_mail(kind=MailKind.BUDGET_OUTDATED, address=address, subject_id=subject_id)


def _find_outdated(queued: OutgoingMail) -> mail.MailTopic | None:
    organization_id, billed_currency = queued.subject_id.split()
    rows = Budget.objects.filter(organization=UUID(organization_id)).exclude(currency=billed_currency)
    if (budget := rows.select_related("organization").first()) is None:
        return None
    details = {"currency": budget.currency, "billed_currency": billed_currency}
    return mail.MailTopic(budget.organization.name, f"/budget?organization={organization_id}", details)


def _list_addresses(row: BudgetThreshold) -> list[str]:
    """Return who gets mails about money. If clusters are concerned, add those who can decide about them."""
    addresses = set(list_recipients(row.organization_id))
    if row.action != BudgetAction.TELL:
        members = Membership.objects.for_organization(row.organization_id).filter(IS_UNLIMITED)
        addresses.update(list_addresses(members.filter(role__in=_DECIDERS, user__is_active=True)))
    return sorted(addresses)


def _format_amounts(budget: Budget) -> dict[str, str]:
    return {name: format_money(getattr(budget, name), budget.currency) for name in ("amount", "spent", "forecast")}


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    rows = BudgetThreshold.objects.filter(pk=UUID(queued.subject_id), answered_at=None)
    row = rows.select_related("budget", "organization").first()
    # After an outage of the mail server, the budget may have the figures of the next month.
    if row is None or row.budget.evaluated_at is None or not row.find_firing(row.budget.evaluated_at):
        return None
    page = "/budget/question" if row.action == BudgetAction.ASK else "/budget"
    details = {"threshold": row.rule, "budget": row.budget, **_format_amounts(row.budget)}
    path = f"{page}?organization={row.organization_id}"
    return mail.MailTopic(row.organization.name, path, details, account_of=row.organization_id)
