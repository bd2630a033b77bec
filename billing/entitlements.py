"""Checks of an organization's usage against its plan."""

from __future__ import annotations

from uuid import UUID

from billing.errors import LimitReached
from billing.models import Plan, Subscription
from billing.plans import FREE


def plan_of(organization_id: UUID) -> Plan:
    """Return the organization's plan, or the free plan if it has no subscription. One query."""
    subscription = Subscription.objects.for_organization(organization_id).select_related("plan").first()
    return subscription.plan if subscription else Plan.objects.get(slug=FREE.slug)


def require_below(limit: int, *, used: int, resource: str) -> None:
    """Raise `LimitReached` unless the limit allows one more resource.

    The caller must hold a lock that keeps `used` accurate until it has inserted its row.
    """
    if used >= limit:
        raise LimitReached(
            f"Your plan includes {limit} {resource}, and you have reached that limit. Delete one, or request a larger "
            "plan.",
            limit=limit,
            used=used,
        )
