"""The disk space of a cluster's usage, for a year whose periods are final. It needs a set-up Django."""

from __future__ import annotations

import random
from datetime import date, timedelta
from uuid import uuid4

from django.db import connection, transaction
from django.db.models import Model
from django.db.models.functions import Now

from billing.enums import Meter
from billing.models import ClosedPeriod, FoldedUsage, InstanceCount, InstanceCounter, Resource, UsageSpan
from billing.pricing.counts import HighWaterMarks, hour_of
from billing.pricing.periods import Period
from billing.services.usage.rollup import roll_up_period
from tenants.models import Organization

# Long ago, so that no other rows lie in these periods.
PERIODS = [Period(date(2004, month, 1)) for month in range(1, 13)]
SINCE, UNTIL = PERIODS[0].since, PERIODS[-1].until
HOUR = timedelta(hours=1)
KEPT = (Resource, InstanceCounter, FoldedUsage)
FOLDED = (UsageSpan, InstanceCount)

_COUNTS = """
INSERT INTO billing_instancecount (organization_id, resource_id, hour, instances)
SELECT %s, %s, hour, 1 + random() * 100000 FROM generate_series(%s, %s, interval '1 hour') AS hour
"""


def measure_cluster_year_bytes(clusters: int = 20) -> int:
    """Return by how much a cluster-year grows the tables and their indexes. Everything is rolled back.

    Each cluster starts instances in every hour, sleeps every night, is resized once, and has a log archive. The space
    of the rows that folding deletes does not count, because the following months reuse it.
    """
    with transaction.atomic():
        before = _measure_bytes(*KEPT)
        resources = [_use_for_a_year() for _ in range(clusters)]
        for period in PERIODS:
            ClosedPeriod.objects.create(month=period.month, final_at=Now())
            roll_up_period(period=period)
        if any(model.objects.filter(resource__in=resources).exists() for model in FOLDED):
            raise RuntimeError("Folding has left spans or counts behind.")
        grown = _measure_bytes(*KEPT) - before
        transaction.set_rollback(True)
    return grown // clusters


def _measure_bytes(*models: type[Model]) -> int:
    with connection.cursor() as cursor:
        tables = [model._meta.db_table for model in models]
        cursor.execute("SELECT sum(pg_total_relation_size(name)) FROM unnest(%s::regclass[]) AS name", [tables])
        return int(cursor.fetchone()[0])


def _use_for_a_year() -> Resource:
    organization = Organization.objects.create(name="A year of usage")
    resource = Resource.objects.create(
        id=uuid4(), organization=organization, name="orders", kind="cluster", region="eu"
    )
    own = {"organization": organization, "resource": resource}
    UsageSpan.objects.bulk_create(
        UsageSpan(
            **own, meter=meter.value, size=size, level=level, since=SINCE + since * HOUR, until=SINCE + until * HOUR
        )
        for meter, size, level, since, until in _list_spans()
    )
    with connection.cursor() as cursor:
        cursor.execute(_COUNTS, [organization.pk, resource.pk, SINCE, UNTIL - HOUR])
    counts = dict.fromkeys(range(hour_of(SINCE), hour_of(UNTIL)), 50_000)
    marks = HighWaterMarks(0, {}).raise_to(counts, first_hour=hour_of(UNTIL) - 1)
    InstanceCounter.objects.create(
        **own, timeline=0, first_hour=marks.first_hour, counts=list(marks.counts.items()), read_at=UNTIL
    )
    return resource


def _list_spans() -> list[tuple[Meter, str, int, int, int]]:
    """Return a year's spans: meter, size, level, and the hours at which each begins and ends."""
    hours = (UNTIL - SINCE) // HOUR
    days = range(0, hours, 24)
    return [
        (Meter.STORAGE, "", 1024, 0, hours),
        *((Meter.RUNNING_TIME, "small" if day < hours * 0.55 else "medium", 1, day + 6, day + 22) for day in days),
        *((Meter.BACKUP_STORAGE, "", random.randint(1, 9000), hour, hour + 6) for hour in range(0, hours, 6)),
    ]
