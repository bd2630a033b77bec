"""Bills running time that has become known late."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import Max

from billing.enums import Meter
from billing.models import ClosedPeriod, UsageSpan
from billing.pricing.periods import Period
from billing.services.usage.periods import lock_resource


@transaction.atomic
def backdate_running_time(*, resource_id: UUID, since: datetime) -> tuple[datetime, datetime] | None:
    """Let a resource's open span begin earlier, and return the added time. Closed periods stay as they are."""
    lock_resource(resource_id)
    spans = UsageSpan.objects.filter(resource=resource_id, meter=Meter.RUNNING_TIME)
    since = max(since, spans.aggregate(at=Max("until"))["at"] or since).replace(microsecond=0)
    if closed := ClosedPeriod.objects.order_by("month").last():
        since = max(since, Period(closed.month).until)
    span = spans.filter(until=None, since__gt=since).first()
    if span is None:
        return None
    spans.filter(pk=span.pk).update(since=since)
    return since, span.since
