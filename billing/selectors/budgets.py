"""Reads budgets."""

from __future__ import annotations

from datetime import datetime

from django.db.models import F, Q, QuerySet

from billing.models import Budget
from billing.pricing.periods import Period
from tenants.actor import Actor
from tenants.roles import Permission


def find_budget(actor: Actor) -> Budget | None:
    """Return the organization's budget, if it has one."""
    actor.require(Permission.BILLING_READ)
    return Budget.objects.for_organization(actor.organization).first()


def list_organizations_over_budget(now: datetime) -> QuerySet[Budget]:
    """Return the budgets that this month's `spent` or `forecast` exceeded at their last evaluation, worst first."""
    over = Budget.objects.filter(Q(spent__gt=F("amount")) | Q(forecast__gt=F("amount")))
    current = over.filter(evaluated_at__gte=Period.at(now).since).select_related("organization")
    return current.order_by((F("spent") * 100 / F("amount")).desc(), "pk")
