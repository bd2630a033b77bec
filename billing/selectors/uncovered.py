"""Charges that no check can refuse in advance, of organizations that lack the card or approval for them.

Instances are started at the engine, and backups grow by themselves.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from django.db.models import F, Q, QuerySet

from billing.enums import Meter, PaymentMethod, PaymentOutcome, PlanRequirement
from billing.models import Approval, Payer, Payment, Plan
from billing.pricing.periods import Period
from billing.providers import has_provider, is_worth_collecting
from billing.selectors.price_changes import query_organizations_on
from billing.selectors.statements import compute_statements
from tenants.models import Organization

_METERS = (Meter.INSTANCES, Meter.BACKUP_STORAGE)
_BATCH = 500


def list_uncovered(now: datetime) -> list[UUID]:
    """Return the organizations that have such charges in the running month."""
    keys = list(_query_strangers().values_list("pk", flat=True))
    batches = (keys[start : start + _BATCH] for start in range(0, len(keys), _BATCH))
    return [key for batch in batches for key in _list_charged(batch, Period.at(now), now)]


def is_uncovered(organization_id: UUID, now: datetime) -> bool:
    """Return whether an organization has such charges that may be too recent to have put it in arrears."""
    if not _query_strangers().filter(pk=organization_id).exists():
        return False
    running = Period.at(now)
    periods = (running, running.previous, running.previous.previous)
    return any(_list_charged([organization_id], period, now) for period in periods)


def _query_strangers() -> QuerySet[Organization]:
    """Select those that lack what their plan requires. One that has settled an invoice before gets the usual time."""
    if not has_provider():
        return Organization.objects.none()
    with_card = Payer.objects.exclude(card_id="").exclude(card_id=F("removed_card_id")).values("organization")
    is_lacking = Q(pk__in=())
    for slug, requirement in Plan.objects.exclude(requirement="").values_list("slug", "requirement"):
        on_plan = query_organizations_on(slug)
        is_lacking |= Q(pk__in=on_plan.exclude(pk__in=with_card) if requirement == PlanRequirement.CARD else on_plan)
    settled = Payment.objects.filter(outcome=PaymentOutcome.SUCCEEDED).exclude(method=PaymentMethod.WRITE_OFF)
    rows = Organization.objects.filter(is_lacking, closes_at=None)
    return rows.exclude(pk__in=Approval.objects.values("organization")).exclude(pk__in=settled.values("organization"))


def _list_charged(organization_ids: Collection[UUID], period: Period, now: datetime) -> list[UUID]:
    found = []
    for key, statement in compute_statements(organization_ids, period, now=now).items():
        metered = sum(charge.amount for charge in statement.charges if charge.meter in _METERS)
        if is_worth_collecting(min(metered, statement.net), statement.currency):
            found.append(key)
    return found
