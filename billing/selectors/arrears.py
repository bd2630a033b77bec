"""What an overdue invoice means for its organization."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models.functions import Now

from billing.errors import InArrears
from billing.providers import has_provider
from billing.selectors.balances import query_unpaid


@dataclass(frozen=True, slots=True)
class ArrearsNotice:
    """What every member may know: from when the organization gets no new clusters."""

    restricted_from: datetime
    is_restricted: bool


def load_arrears_notice(organization_id: UUID) -> ArrearsNotice | None:
    """Return the earliest deadline of the unpaid invoices with a warning. One query, and none without a provider."""
    if not has_provider():
        return None
    warned = query_unpaid().filter(receivable__organization=organization_id, receivable__warned_at__isnull=False)
    row = warned.order_by("receivable__restricted_from").values_list("receivable__restricted_from", Now()).first()
    return ArrearsNotice(row[0], is_restricted=row[0] <= row[1]) if row else None


def refuse_if_in_arrears(organization_id: UUID) -> None:
    """Raise `InArrears` if the organization may not create clusters."""
    notice = load_arrears_notice(organization_id)
    if notice and notice.is_restricted:
        raise InArrears(
            "This organization has an overdue invoice, so it cannot create clusters. Existing clusters keep working. "
            "An owner, an admin or a member with the billing role can pay on the page “Payment”, which lifts this at "
            "once. An operator can grant more time."
        )
