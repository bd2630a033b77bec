"""What billing still needs of an organization that is being closed."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta

from django.db.models import Q

from billing.enums import PaymentOutcome
from billing.models import DraftProgress, Invoice, Payment
from billing.pricing.periods import Period
from billing.selectors.balances import query_balances
from billing.selectors.holds import WAITS_FOR_BUYER
from billing.selectors.statements import compute_statements
from billing.services.invoicing.drafts import needs_invoice
from billing.services.invoicing.invoices import DRAFT_DELAY
from tenants.models import Organization
from tenants.services.closures import undo_window


def find_unsettled(
    organization: Organization, now: datetime, *, is_given_up: bool = False
) -> tuple[str, datetime] | None:
    """Return what must happen before its members and billing details go, and by when that is expected.

    A draft that lacks the buyer's details is not awaited if it is too small to charge, or the debt `is_given_up`.
    """
    invoices = Invoice.objects.for_organization(organization.pk)
    drafted = DraftProgress.objects.filter(is_finished=True)
    period = Period.at(now)
    while period.until > organization.created_at and not drafted.filter(month=period.month).exists():
        statement = compute_statements([organization.pk], period, now=min(now, period.until))[organization.pk]
        if needs_invoice(statement) and not invoices.filter(month=period.month).exists():
            return f"The invoice for {period.month:%B %Y} follows the end of that month.", period.until + DRAFT_DELAY
        period = period.previous
    is_lost = WAITS_FOR_BUYER if is_given_up else WAITS_FOR_BUYER & Q(details_due_at=None)
    if draft := invoices.filter(number="").exclude(is_lost).first():
        reasons = (reason.message for reason in draft.holds[:1])
        return " ".join(["The last invoice is still a draft.", *reasons]), draft.review_until
    if unpaid := query_balances().filter(organization=organization).exclude(balance=0).order_by("due_on").first():
        return "An invoice must be paid, refunded or written off.", _end_of(unpaid.due_on)
    if payment := Payment.objects.for_organization(organization.pk).filter(outcome=PaymentOutcome.PENDING).first():
        return "A payment is in progress.", payment.created_at
    last = invoices.order_by("-issued_on").values_list("issued_on", flat=True).first()
    if last and (until := _end_of(last) + undo_window()) > now:
        return f"Members can download the last invoice until {until:%Y-%m-%d %H:%M} UTC.", until
    return None


def _end_of(day: date) -> datetime:
    return datetime.combine(day + timedelta(days=1), time(), UTC)
