"""Replaces the spans and hourly counts of a final period with its quantities by day."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from datetime import UTC, date
from itertools import pairwise
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from billing.enums import Meter
from billing.models import ClosedPeriod, FoldedUsage, InstanceCount, Resource, UsageSpan
from billing.pricing.periods import Period
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import load_currencies
from billing.selectors.terms import load_terms
from billing.selectors.usage import measure_usage
from tenants.periodic import checkpoint, skip_locked

# Changes to these resources wait for their batch.
BATCH = 50


def query_due() -> QuerySet[ClosedPeriod]:
    """Return the final periods that are not folded yet."""
    return ClosedPeriod.objects.filter(final_at__isnull=False, folded_at=None)


def roll_up_final_periods() -> None:
    """Fold every final period. Several processes may do this at once, and each may be cut off at any point."""
    for month in query_due().order_by("month").values_list("month", flat=True):
        roll_up_period(period=Period(month))


def roll_up_period(*, period: Period) -> None:
    """Fold a final period, and mark it if no resource was left out."""
    unfolded = _select_unfolded(period)
    resource_ids = list(unfolded.order_by("organization_id").values_list("pk", flat=True))
    for start in range(0, len(resource_ids), BATCH):
        checkpoint()
        _roll_up_batch(period, resource_ids[start : start + BATCH])
    if not unfolded.exists():
        query_due().filter(month=period.month).update(folded_at=Now())


def _select_spans(period: Period) -> QuerySet[UsageSpan]:
    return UsageSpan.objects.filter(Q(until=None) | Q(until__gt=period.since), since__lt=period.until)


def _select_counts(period: Period) -> QuerySet[InstanceCount]:
    return InstanceCount.objects.filter(hour__gte=period.since, hour__lt=period.until)


def _select_unfolded(period: Period) -> QuerySet[Resource]:
    own = {"organization": OuterRef("organization"), "resource": OuterRef("pk")}
    has_spans, has_counts = Exists(_select_spans(period).filter(**own)), Exists(_select_counts(period).filter(**own))
    return Resource.objects.filter(has_spans | has_counts)


@transaction.atomic
def _roll_up_batch(period: Period, resource_ids: Sequence[UUID]) -> None:
    """Fold these resources. One that is being written is left to the next run, because waiting could deadlock."""
    locked = skip_locked(Resource.objects.filter(pk__in=resource_ids))
    # A second query, because another process may have folded them just before the lock.
    unfolded = _select_unfolded(period).filter(pk__in=list(locked.values_list("pk", flat=True)))
    owners = dict(unfolded.values_list("pk", "organization_id"))
    windows = list(_split_by_terms(set(owners.values()), period))
    FoldedUsage.objects.bulk_create(
        row
        for window, usage in zip(windows, measure_usage(windows, by_day=True), strict=True)
        for row in _fold(window, usage)
        if row.resource_id in owners
    )
    _select_counts(period).filter(organization__in=owners.values(), resource__in=owners).delete()
    _cut_out(_select_spans(period).filter(resource__in=owners), period)


def _split_by_terms(organization_ids: Collection[UUID], period: Period) -> Iterator[UsageWindow]:
    """Yield the windows that statements measure, so that a day with a change of plan keeps both its parts."""
    all_terms = load_terms(load_currencies(organization_ids, period), period)
    for organization_id in organization_ids:
        changes = {moment for terms in all_terms[organization_id] for moment in (terms.since, terms.until)}
        for since, until in pairwise(sorted({period.since, *changes, period.until})):
            yield UsageWindow(organization_id, since, until)


def _fold(window: UsageWindow, usage: Sequence[Usage]) -> Iterator[FoldedUsage]:
    by_day: defaultdict[tuple[UUID, Meter, str], dict[date, int]] = defaultdict(dict)
    for item in usage:
        assert item.day is not None
        by_day[item.resource_id, item.meter, item.size][item.day] = item.quantity
    days = [day for day in Period.at(window.since).days if day >= window.since.astimezone(UTC).date()]
    for (resource_id, meter, size), quantities in by_day.items():
        last_day = max(quantities)
        yield FoldedUsage(
            organization_id=window.organization_id,
            resource_id=resource_id,
            meter=meter.value,
            size=size,
            since=window.since,
            quantities=[quantities.get(day, 0) for day in days if day <= last_day],
        )


def _cut_out(spans: QuerySet[UsageSpan], period: Period) -> None:
    """Remove the period from these spans, and keep what they have before and after it."""
    earlier = list(spans.filter(since__lt=period.since))
    spans.filter(until__lte=period.until).delete()
    spans.update(since=period.until)
    for span in earlier:
        span.pk, span.until = None, period.since
    UsageSpan.objects.bulk_create(earlier)
