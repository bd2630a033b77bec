"""Finds held drafts, and the exchange rates that drafts need."""

from __future__ import annotations

from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from billing.models import ExchangeRate, Invoice
from billing.pricing.holds import BUYER_REASONS
from billing.pricing.periods import Period

IS_HELD = Q(number="") & ~Q(hold_reasons=[])
WAITS_FOR_BUYER = Q(number="", hold_reasons__overlap=BUYER_REASONS)


def select_for_operators(rows: QuerySet[Invoice]) -> QuerySet[Invoice]:
    """Select the held drafts that need an operator, also because their buyer has let the deadline pass."""
    return rows.filter(IS_HELD, ~Q(hold_reasons__contained_by=BUYER_REASONS) | Q(details_due_at__lte=Now()))


def query_rates(one: str, other: str) -> QuerySet[ExchangeRate]:
    """Return the rates between two currencies, in either direction."""
    return ExchangeRate.objects.filter(Q(base=one, quote=other) | Q(base=other, quote=one))


def find_rate(one: str, other: str, period: Period) -> ExchangeRate | None:
    """Return the month's last rate, because the tax becomes chargeable at its end (Article 91 of the VAT directive)."""
    return query_rates(one, other).filter(day__range=(period.month, period.days[-1])).order_by("day", "pk").last()
