"""What an overdue invoice, or a draft that waits for billing details, means for its organization."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import QuerySet, Value
from django.db.models.functions import Now

from billing.errors import InArrears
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
    """What every member may know: from when the organization gets no new clusters.

    Attributes:
        bars_all_costs: the service rules are on, so whatever else raises its costs is refused too.
    """

    restricted_from: datetime
    is_restricted: bool
    lacks_details: bool
    bars_all_costs: bool = False
    leads_to_suspension: bool = False

    @property
    def barred(self) -> str:
        """What the organization cannot do, to follow the word “cannot”."""
        return "create clusters or raise its costs" if self.bars_all_costs else "create clusters"

    @property
    def outlook(self) -> str:
        """What happens to the existing clusters."""
        if self.leads_to_suspension:
            return "If that stays so, reminders and a suspension follow."
        return "Existing clusters keep working."


def load_arrears_notice(organization_id: UUID) -> ArrearsNotice | None:
    """Return the earliest deadline that the organization was warned of. One query, and none without a provider."""
    if not has_provider():
        return None
    warned = query_unpaid().filter(receivable__organization=organization_id, receivable__warned_at__isnull=False)
    unpaid = warned.values_list("receivable__restricted_from", Now(), Value(False))
    held = Invoice.objects.for_organization(organization_id).filter(WAITS_FOR_BUYER, details_due_at__isnull=False)
    row = min(unpaid.union(held.values_list("details_due_at", Now(), Value(True)), all=True), default=None)
    if row is None:
        return None
    rules = find_rules()
    return ArrearsNotice(
        row[0],
        is_restricted=row[0] <= row[1],
        lacks_details=row[2],
        bars_all_costs=rules is not None,
        leads_to_suspension=bool(rules and rules.suspends_debtors),
    )


def is_in_arrears(organization_id: UUID) -> bool:
    """Return whether the organization has let a deadline pass."""
    notice = load_arrears_notice(organization_id)
    return notice is not None and notice.is_restricted


def refuse_transfer_of_debt(organization_id: UUID, **_: Any) -> None:
    """Raise `Conflict` if a new owner, who is not asked, would answer for a debt under the service rules."""
    notice = load_arrears_notice(organization_id)
    if notice and notice.bars_all_costs:
        raise Conflict(
            "An invoice is overdue or waits for billing details, and that would restrict the new owner’s other "
            "organizations. Settle it first, on the page “Invoices”."
        )
    if find_rules() and is_uncovered(organization_id, database_now()):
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


def refuse_if_in_arrears(organization_id: UUID) -> None:
    """Raise `InArrears` if the organization may not create clusters."""
    notice = load_arrears_notice(organization_id)
    if notice and notice.is_restricted and notice.lacks_details:
        raise InArrears(
            f"An invoice still waits for this organization’s billing details, so it cannot {notice.barred}. "
            f"{notice.outlook} An owner, an admin or a member with the billing role can see on the page "
            "“Invoices” what is missing."
        )
    if notice and notice.is_restricted:
        raise InArrears(
            f"This organization has an overdue invoice, so it cannot {notice.barred}. {notice.outlook} "
            "An owner, an admin or a member with the billing role can pay on the page “Payment”, which lifts this at "
            "once. An operator can grant more time."
        )
