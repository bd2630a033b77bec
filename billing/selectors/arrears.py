"""The deadlines of overdue invoices, and of drafts that wait for billing details."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import QuerySet, Value
from django.db.models.functions import Now

from billing.models import Invoice
from billing.providers import has_provider
from billing.selectors.balances import query_unpaid
from billing.selectors.holds import WAITS_FOR_BUYER
from billing.selectors.service import find_rules
from billing.selectors.uncovered import is_uncovered
from common.errors import Conflict
from tenants.db_time import database_now


@dataclass(frozen=True, slots=True)
class ArrearsNotice:
    """The earliest deadline that an organization was warned of, and the time at which it was read."""

    restricted_from: datetime
    now: datetime
    lacks_details: bool

    @property
    def is_restricted(self) -> bool:
        """Whether the deadline has passed."""
        return self.restricted_from <= self.now


def query_warned(organization_id: UUID) -> QuerySet[Any]:
    """Select the unpaid invoices that the organization was warned of."""
    return query_unpaid().filter(receivable__organization=organization_id, receivable__warned_at__isnull=False)


def query_awaiting_details(organization_id: UUID) -> QuerySet[Invoice]:
    """Select the drafts for which the organization has a deadline to complete its billing details."""
    return Invoice.objects.for_organization(organization_id).filter(WAITS_FOR_BUYER, details_due_at__isnull=False)


def load_arrears_notice(organization_id: UUID) -> ArrearsNotice | None:
    """Return the earliest deadline that the organization was warned of. One query, and none without a provider."""
    if not has_provider():
        return None
    unpaid = query_warned(organization_id).values_list("receivable__restricted_from", Now(), Value(False))
    held = query_awaiting_details(organization_id).values_list("details_due_at", Now(), Value(True))
    row = min(unpaid.union(held, all=True), default=None)
    return ArrearsNotice(*row) if row else None


def is_in_arrears(organization_id: UUID) -> bool:
    """Return whether the organization has let a deadline pass."""
    notice = load_arrears_notice(organization_id)
    return notice is not None and notice.is_restricted


def refuse_transfer_of_debt(organization_id: UUID, **_: Any) -> None:
    """Raise `Conflict` if a new owner, who is not asked, would answer for a debt under the service rules."""
    if find_rules() is None:
        return
    if load_arrears_notice(organization_id):
        raise Conflict(
            "An invoice is overdue or waits for billing details, and that would restrict the new owner’s other "
            "organizations. Settle it first, on the page “Invoices”."
        )
    if is_uncovered(organization_id, database_now()):
        raise Conflict(
            "The organization uses more than its plan includes, and the new owner would answer for that. First add "
            "the card or get the approval that the plan requires."
        )


def query_debtors() -> QuerySet[Any]:
    """Select the ids of the organizations whose `ArrearsNotice` restricts them now."""
    if not has_provider():
        return Invoice.objects.none().values_list("organization", flat=True)
    unpaid = query_unpaid().filter(receivable__warned_at__isnull=False, receivable__restricted_from__lte=Now())
    held = Invoice.objects.filter(WAITS_FOR_BUYER, details_due_at__lte=Now())
    return unpaid.values_list("organization", flat=True).union(held.values_list("organization", flat=True))
