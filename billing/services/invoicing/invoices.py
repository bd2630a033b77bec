"""The invoice run. Each batch is one transaction under one lock, so runs may overlap and may be killed anywhere."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from django.conf import settings
from django.db.models import Min, Q, QuerySet

from billing.enums import InvoiceKind
from billing.models import ClosedPeriod, DraftProgress, Invoice, NumberSeries, UsageSpan
from billing.pricing.periods import Period
from billing.selectors.holds import IS_ABANDONED
from billing.services.invoicing.drafts import write_drafts
from billing.services.invoicing.holds import hold_incomplete
from billing.services.invoicing.numbers import issue_drafts, lock_invoices
from billing.services.usage.periods import close_period
from common.errors import Conflict
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.models import Organization
from tenants.periodic import checkpoint

# The last readings of a month arrive in this time, even after a short outage.
DRAFT_DELAY = timedelta(hours=6)
BATCH = 250


def has_due(*, now: datetime) -> bool:
    """Return whether a run has something to do. Each run checks the held drafts again."""
    return bool(_list_due_periods(now)) or _select_reviewed(now).exists() or _select_completed().exists()


def list_due(*, now: datetime) -> list[object]:
    """Return the keys of the work that a run must finish. A held draft waits for a person, and has its own alert."""
    drafts = _select_reviewed(now).filter(hold_reasons=[]).order_by("month", "organization_id")
    return [
        *(("draft", period.month) for period in _list_due_periods(now)),
        *(("complete", month) for month in _select_completed().values_list("month", flat=True)),
        *drafts.values_list("pk", flat=True)[:BATCH],
    ]


def run_invoices(*, now: datetime) -> tuple[int, int]:
    """Draft what is due, and finalize what has been reviewed. Return both numbers."""
    return draft_due_invoices(now=now), finalize_invoices(now=now)


def draft_due_invoices(*, now: datetime) -> int:
    """Draft every month that is due, oldest first. Return how many drafts this call made."""
    return sum(draft_invoices(period=period, now=now) for period in _list_due_periods(now))


def draft_invoices(*, period: Period, now: datetime) -> int:
    """Close an ended period and draft its invoices. Return how many this call made. Raises `Conflict`."""
    if now < period.until:
        raise Conflict(f"{period.month:%B %Y} has not ended, so it cannot be invoiced yet.")
    close_period(period=period)
    drafted = 0
    while (count := _draft_batch(period, now)) is not None:
        drafted += count
        checkpoint()
    return drafted


def finalize_invoices(*, now: datetime) -> int:
    """Finalize the drafts whose review has ended, and mark the periods that have none left. Return how many."""
    finalized, rest = 0, Q()
    while batch := _finalize_batch(rest, now):
        finalized, last = finalized + sum(draft.is_final for draft in batch), batch[-1]
        rest = Q(month__gt=last.month) | Q(month=last.month, organization__gt=last.organization_id)
        checkpoint()
    _select_completed().update(final_at=now)
    return finalized


def finalize_drafts(*, actor: Actor, drafts: Sequence[Invoice], now: datetime) -> None:
    """Finalize these drafts with today's details, or hold them. Needs `lock_invoices`. Raises `NumbersHeld`."""
    if complete := hold_incomplete(drafts, now=now):
        issue_invoices(actor=actor, drafts=complete, now=now)


def issue_invoices(*, actor: Actor, drafts: Sequence[Invoice], now: datetime) -> None:
    """Make these drafts final as they are. Needs `lock_invoices`. Raises `NumbersHeld`."""
    issue_drafts(kind=InvoiceKind.INVOICE, drafts=drafts, now=now)
    # The events also let a restored database notice that it lacks invoices
    # (docs/design/own-backup.md#a-stale-database).
    audit.record_each(
        actor, action="invoice.finalized", changes={draft: {"number": (None, draft.number)} for draft in drafts}
    )


@lock_invoices()
def _draft_batch(period: Period, now: datetime) -> int | None:
    progress, _ = DraftProgress.objects.get_or_create(month=period.month)
    if progress.is_finished:
        return None
    waiting = Organization.objects.filter(pk__gt=progress.drafted_through).order_by("pk")
    batch = list(waiting.values_list("pk", flat=True)[:BATCH])
    progress.drafted_through, progress.is_finished = max(batch, default=progress.drafted_through), len(batch) < BATCH
    progress.save()
    review_until = now + timedelta(hours=settings.BILLING_REVIEW_HOURS)
    return len(write_drafts(organization_ids=batch, period=period, now=now, review_until=review_until))


@lock_invoices()
def _finalize_batch(rest: Q, now: datetime) -> list[Invoice]:
    # This order gives each invoice the same number however many runs share the work.
    drafts = list(_select_reviewed(now).filter(rest).order_by("month", "organization_id")[:BATCH])
    if drafts:
        finalize_drafts(actor=SYSTEM, drafts=drafts, now=now)
    return drafts


def _list_due_periods(now: datetime) -> list[Period]:
    periods, period = [], _find_next_period(now)
    while period.until + DRAFT_DELAY <= now:
        periods.append(period)
        period = period.next
    return periods


def _find_next_period(now: datetime) -> Period:
    if last := DraftProgress.objects.order_by("month").last():
        return Period(last.month).next if last.is_finished else Period(last.month)
    first_organization = Organization.objects.aggregate(at=Min("created_at", default=now))
    first_usage = UsageSpan.objects.aggregate(at=Min("since", default=now))
    return Period.at(min(first_organization["at"], first_usage["at"]))


def _select_reviewed(now: datetime) -> QuerySet[Invoice]:
    if NumberSeries.objects.filter(kind=InvoiceKind.INVOICE, is_held=True).exists():
        return Invoice.objects.none()
    return Invoice.objects.filter(~IS_ABANDONED, number="", review_until__lte=now)


def _select_completed() -> QuerySet[ClosedPeriod]:
    drafted = DraftProgress.objects.filter(is_finished=True).values("month")
    # One held draft must not keep everybody's usage from being folded. It can be computed again from folded usage.
    in_review = Invoice.objects.filter(number="", hold_reasons=[]).values("month")
    return ClosedPeriod.objects.filter(final_at=None, month__in=drafted).exclude(month__in=in_review)
