"""What an overdue invoice, or a draft that waits for billing details, means for its organization."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Value
from django.db.models.functions import Now

from billing.errors import InArrears
from billing.models import Invoice
from billing.providers import has_provider
from billing.selectors.balances import query_unpaid
from billing.selectors.holds import WAITS_FOR_BUYER


@dataclass(frozen=True, slots=True)
class ArrearsNotice:
    """What every member may know: from when the organization gets no new clusters."""

    restricted_from: datetime
    is_restricted: bool
    lacks_details: bool


def load_arrears_notice(organization_id: UUID) -> ArrearsNotice | None:
    """Return the earliest deadline that the organization was warned of. One query, and none without a provider."""
    if not has_provider():
        return None
    warned = query_unpaid().filter(receivable__organization=organization_id, receivable__warned_at__isnull=False)
    unpaid = warned.values_list("receivable__restricted_from", Now(), Value(False))
    held = Invoice.objects.for_organization(organization_id).filter(WAITS_FOR_BUYER)
    row = min(unpaid.union(held.values_list("details_due_at", Now(), Value(True)), all=True), default=None)
    return ArrearsNotice(row[0], is_restricted=row[0] <= row[1], lacks_details=row[2]) if row else None


def refuse_if_in_arrears(organization_id: UUID) -> None:
    """Raise `InArrears` if the organization may not create clusters."""
    notice = load_arrears_notice(organization_id)
    if notice and notice.is_restricted and notice.lacks_details:
        raise InArrears(
            "An invoice still waits for this organization’s billing details, so it cannot create clusters. Existing "
            "clusters keep working. An owner, an admin or a member with the billing role can see on the page "
            "“Invoices” what is missing."
        )
    if notice and notice.is_restricted:
        raise InArrears(
            "This organization has an overdue invoice, so it cannot create clusters. Existing clusters keep working. "
            "An owner, an admin or a member with the billing role can pay on the page “Payment”, which lifts this at "
            "once. An operator can grant more time."
        )
