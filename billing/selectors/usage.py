"""Measures usage."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.db import connection

from billing.enums import Meter
from billing.pricing.usage import Usage, UsageWindow

# An hour's instances belong to the window in which that hour begins.
_MEASURE = """
WITH windows AS (
    SELECT * FROM unnest(%(organizations)s::uuid[], %(since)s::timestamptz[], %(until)s::timestamptz[])
    WITH ORDINALITY AS windows (organization_id, since, until, number)
), parts AS (
    SELECT * , NULL::date AS day FROM windows WHERE NOT %(by_day)s
    UNION ALL
    SELECT organization_id, greatest(since, day), least(until, day + interval '24 hours'), number,
        (day AT TIME ZONE 'UTC')::date
    FROM windows, generate_series(date_trunc('day', since, 'UTC'), until - interval '1 second', '24 hours') AS day
    WHERE %(by_day)s
)
SELECT number, resource_id, meter, size, day,
    sum(level * extract(epoch FROM least(span.until, parts.until) - greatest(span.since, parts.since)))
FROM parts JOIN billing_usagespan AS span USING (organization_id)
WHERE span.since < parts.until AND (span.until IS NULL OR span.until > parts.since)
GROUP BY 1, 2, 3, 4, 5
UNION ALL
SELECT number, resource_id, 'instances', '', day, sum(instances)
FROM parts JOIN billing_instancecount USING (organization_id)
WHERE hour >= since AND hour < until
GROUP BY 1, 2, 5
"""


def measure_usage(windows: Sequence[UsageWindow], *, by_day: bool = False) -> list[list[Usage]]:
    """Return the usage in each window. One statement."""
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
