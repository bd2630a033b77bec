"""Finds held drafts, and the exchange rates that drafts need."""

from __future__ import annotations

from django.db.models import Exists, Q, QuerySet
from django.db.models.functions import Now

from billing.models import ExchangeRate, Invoice, ServiceRules
from billing.pricing.holds import BUYER_REASONS
from billing.pricing.periods import Period
from tenants.models import Closure

IS_HELD = Q(number="") & ~Q(hold_reasons=[])
WAITS_FOR_BUYER = Q(number="", hold_reasons__overlap=BUYER_REASONS)
# Nobody is left who could complete these drafts. They stay as a record of what was never collected.
IS_ABANDONED = Q(
    organization__in=Closure.objects.exclude(completed_at=None).exclude(organization=None).values("organization")
)


def select_for_operators(rows: QuerySet[Invoice]) -> QuerySet[Invoice]:
    """Select the held drafts that need an operator, also because their buyer has let the deadline pass."""
    # Under the service rules, a case deals with that buyer.
    is_late = Q(~Exists(ServiceRules.objects.filter(suspends_debtors=True)), details_due_at__lte=Now())
    return rows.filter(IS_HELD, ~IS_ABANDONED, ~Q(hold_reasons__contained_by=BUYER_REASONS) | is_late)


def query_rates(one: str, other: str) -> QuerySet[ExchangeRate]:
    """Return the rates between two currencies, in either direction."""
    return ExchangeRate.objects.filter(Q(base=one, quote=other) | Q(base=other, quote=one))


def find_rate(one: str, other: str, period: Period) -> ExchangeRate | None:
    """Return the month's last rate, because the tax becomes chargeable at its end (Article 91 of the VAT directive)."""
    return query_rates(one, other).filter(day__range=(period.month, period.days[-1])).order_by("day", "pk").last()
