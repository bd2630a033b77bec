"""Bills running time that has become known late."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import Max

from billing.enums import Meter
from billing.models import ClosedPeriod, LateCount, Resource, UsageSpan
from billing.pricing.periods import Period
from billing.services.usage.periods import lock_resource
from tenants.db_time import database_now


@transaction.atomic
def add_running_time(*, resource_id: UUID, size: str, since: datetime, until: datetime) -> dict[Period, int]:
    """Bill a past time between whole seconds, and return the added seconds. Those of a closed period are late."""
    lock_resource(resource_id)
    resource = Resource.objects.filter(pk=resource_id).first()
    if resource is None:
        return {}
    owned = {"organization_id": resource.organization_id, "resource": resource, "size": size}
    spans = UsageSpan.objects.filter(resource=resource, meter=Meter.RUNNING_TIME)
    since = max(since, spans.filter(since__lt=until).aggregate(at=Max("until"))["at"] or since)
    closed = ClosedPeriod.objects.order_by("month").last()
    open_since = max(since, Period(closed.month).until) if closed else since
    if open_since < until and not spans.filter(size=size, since=until).update(since=open_since):
        UsageSpan.objects.create(**owned, meter=Meter.RUNNING_TIME, level=1, since=open_since, until=until)
    added = {}
    while since < until:
        period = Period.at(since)
        added[period] = int((min(until, period.until) - since).total_seconds())
        if since < open_since:
            read_at = max(database_now(), open_since)
            LateCount.objects.create(**owned, hour=since, instances=0, seconds=added[period], read_at=read_at)
        since = period.until
    return added
