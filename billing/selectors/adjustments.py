"""Finds what a month bills besides its own usage: late usage, and an operator's charges and credits."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Exists, F, Q, QuerySet, Sum

from billing.enums import Meter
from billing.models import Adjustment, DraftProgress, Invoice, LateCount
from billing.pricing.adjustments import OpenAdjustment, rate_late_usage
from billing.pricing.periods import Period
from billing.pricing.rating import Charge, Terms
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import load_currencies
from billing.selectors.terms import load_terms
from billing.selectors.usage import measure_usage


def find_month_to_adjust(organization_id: UUID, *, now: datetime) -> tuple[Period, str]:
    """Return the month that a new adjustment belongs to, and its currency: the latest draft's, or the running one."""
    if draft := Invoice.objects.for_organization(organization_id).filter(number="").order_by("month").last():
        return draft.period, draft.currency
    return Period.at(now), load_currencies([organization_id], Period.at(now))[organization_id]


def query_open_adjustments(organization_ids: Collection[UUID], period: Period) -> QuerySet[Adjustment]:
    """Return the adjustments that the invoices of other months have not used up, oldest first, with their `rest`."""
    # What an earlier month leaves over is unknown until it has been drafted.
    is_rest_known = Exists(DraftProgress.objects.filter(month=period.previous.month, is_finished=True))
    rows = Adjustment.objects.filter(
        Q(month=period.month) | Q(is_rest_known, month__lt=period.month), organization_id__in=organization_ids
    )
    used = Sum("lines__amount", filter=~Q(lines__invoice__month=period.month), default=0)
    return rows.annotate(rest=F("amount") - used).exclude(rest=0).order_by("created_at", "pk")


def group_adjustments(currencies: Mapping[UUID, str], rows: Iterable[Any]) -> dict[UUID, list[OpenAdjustment]]:
    """Return those rows of `query_open_adjustments` that are in their organization's currency."""
    adjustments = defaultdict(list)
    for row in rows:
        if row.currency == currencies[row.organization_id]:
            adjustments[row.organization_id].append(OpenAdjustment(row.pk, row.reason, int(row.rest)))
    return adjustments


def load_late_charges(
    currencies: Mapping[UUID, str], period: Period, late: Iterable[LateCount]
) -> dict[UUID, list[Charge]]:
    """Return the charges for late usage that was read in this period. No query if there are none."""
    counts: dict[Period, dict[UUID, list[LateCount]]] = defaultdict(lambda: defaultdict(list))
    for row in late:
        counts[Period.at(row.hour)][row.organization_id].append(row)
    charges = defaultdict(list)
    for own_period, by_organization in sorted(counts.items()):
        waiting = {key: rows for key, rows in by_organization.items() if any(_is_new(row, period) for row in rows)}
        for organization_id, charge in _rate_counts(currencies, own_period, period, waiting):
            charges[organization_id].append(charge)
    return charges


def _rate_counts(
    currencies: Mapping[UUID, str], own_period: Period, period: Period, counts: Mapping[UUID, list[LateCount]]
) -> Iterator[tuple[UUID, Charge]]:
    if not counts:
        return
    all_terms = load_terms({key: currencies[key] for key in counts}, own_period)
    priced = [(key, terms) for key in counts for terms in all_terms[key] if terms.prices]
    windows = [UsageWindow(key, terms.since, terms.until) for key, terms in priced]
    parts = defaultdict(list)
    for (key, terms), billed in zip(priced, measure_usage(windows), strict=True):
        billed_late = _to_usage(terms, (row for row in counts[key] if not _is_new(row, period)))
        parts[key].append((terms, billed + billed_late))
    for key, month in parts.items():
        for terms, billed in month:
            new = _to_usage(terms, (row for row in counts[key] if _is_new(row, period)))
            for meter in Meter:
                if late := [used for used in new if used.meter is meter]:
                    yield key, rate_late_usage(terms, billed, late, [part for part in month if part[0] is not terms])
                    billed.extend(late)


def _is_new(count: LateCount, period: Period) -> bool:
    return count.read_at >= period.since


def _to_usage(terms: Terms, counts: Iterable[LateCount]) -> list[Usage]:
    usage = []
    for count in counts:
        if count.instances and terms.since <= count.hour < terms.until:
            usage.append(Usage(count.resource_id, Meter.INSTANCES, "", count.instances))
        until = min(count.hour + timedelta(seconds=count.seconds), terms.until)
        seconds = int((until - max(count.hour, terms.since)).total_seconds())
        if seconds > 0:
            usage.append(Usage(count.resource_id, Meter.RUNNING_TIME, count.size, seconds))
    return usage
