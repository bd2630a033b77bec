"""Measures usage, and lists the gaps in it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import connection
from django.db.models import Q, QuerySet

from billing.enums import Meter
from billing.models import InstanceGap, UsageSpan
from billing.pricing.periods import Period
from billing.pricing.usage import Usage, UsageWindow

# Idle engines are read hourly, so a shorter time without a reading is no gap.
OVERDUE_AFTER = timedelta(hours=2)

# An hour's instances belong to the window in which that hour begins, and so does a folded day. Days last 24 hours:
# an interval of one day would follow the daylight saving time of the session. The lateral join keeps the work in
# proportion to the windows, whatever the tables' statistics say.
_MEASURE = """
SELECT number, usage.*
FROM unnest(%(organizations)s::uuid[], %(since)s::timestamptz[], %(until)s::timestamptz[])
    WITH ORDINALITY AS asked (organization_id, since, until, number),
LATERAL (
    SELECT resource_id, meter, size, CASE WHEN %(by_day)s THEN (begins AT TIME ZONE 'UTC')::date END, sum(quantity)
    FROM (
        SELECT resource_id, meter, size, part.since AS begins, level * extract(
            epoch FROM least(span.until, part.until) - greatest(span.since, part.since)
        ) AS quantity
        FROM billing_usagespan AS span, LATERAL (
            SELECT asked.since, asked.until WHERE NOT %(by_day)s
            UNION ALL
            SELECT greatest(day, asked.since), least(day + interval '24 hours', asked.until)
            FROM generate_series(
                date_trunc('day', greatest(span.since, asked.since), 'UTC'),
                least(span.until, asked.until) - interval '1 second',
                '24 hours'
            ) AS day
            WHERE %(by_day)s
        ) AS part (since, until)
        WHERE organization_id = asked.organization_id
            AND span.since < asked.until AND (span.until IS NULL OR span.until > asked.since)
        UNION ALL
        SELECT resource_id, 'instances', '', min(hour), sum(instances)
        FROM billing_instancecount
        WHERE organization_id = asked.organization_id AND hour >= asked.since AND hour < asked.until
        GROUP BY resource_id, CASE WHEN %(by_day)s THEN (hour AT TIME ZONE 'UTC')::date END
        UNION ALL
        SELECT resource_id, meter, size, begins, quantity
        FROM billing_foldedusage AS folded, unnest(quantities) WITH ORDINALITY AS days (quantity, day),
            greatest(folded.since, date_trunc('day', folded.since, 'UTC') + (day - 1) * interval '24 hours') AS begins
        WHERE organization_id = asked.organization_id
            AND folded.since >= date_trunc('month', asked.since, 'UTC') AND folded.since < asked.until
            AND begins >= asked.since AND begins < asked.until
    ) AS parts
    GROUP BY 1, 2, 3, 4
) AS usage
"""


@dataclass(frozen=True, slots=True)
class Gap:
    """A time in which a resource ran, but its instances are not read yet. If it `is_lost`, they never can be."""

    resource_id: UUID
    since: datetime
    until: datetime
    is_lost: bool


def measure_usage(windows: Sequence[UsageWindow], *, by_day: bool = False) -> list[list[Usage]]:
    """Return the usage in each window. One statement.

    A final period is exact for windows that begin and end at midnight, or where the organization's terms change.
    """
    parameters: dict[str, Any] = {
        "organizations": [window.organization_id for window in windows],
        "since": [window.since for window in windows],
        "until": [window.until for window in windows],
        "by_day": by_day,
    }
    usage: list[list[Usage]] = [[] for _ in windows]
    with connection.cursor() as cursor:
        cursor.execute(_MEASURE, parameters)
        for number, resource_id, meter, size, day, quantity in cursor:
            if quantity:
                usage[number - 1].append(Usage(resource_id, Meter(meter), size, int(quantity), day))
    return usage


def list_gaps(organization_id: UUID, period: Period, now: datetime) -> list[Gap]:
    """Return the parts of an organization's gaps that lie in the period, oldest first. One query."""
    until = min(period.until, now.replace(microsecond=0))
    rows = InstanceGap.objects.filter(
        Q(is_lost=True) | Q(since__lte=now - OVERDUE_AFTER),
        Q(until=None) | Q(until__gt=period.since),
        organization_id=organization_id,
    )
    gaps = (
        Gap(row.resource_id, max(row.since, period.since), min(row.until or until, until), row.is_lost)
        for row in rows.order_by("since", "id")
    )
    return [gap for gap in gaps if gap.since < gap.until]


def query_open_spans(organization_ids: Collection[UUID]) -> QuerySet[UsageSpan]:
    """Return what these organizations are using now."""
    return UsageSpan.objects.filter(organization_id__in=organization_ids, until=None)


def group_levels(spans: Iterable[UsageSpan]) -> dict[UUID, list[Usage]]:
    """Return each organization's usage in one second of these spans."""
    levels = defaultdict(list)
    for span in spans:
        levels[span.organization_id].append(Usage(span.resource_id, Meter(span.meter), span.size, span.level))
    return levels
