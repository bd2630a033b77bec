"""Turns readings of an engine's counters into started instances.

Flowplane bills what exceeds each timeline's highest counts, so a reading may be repeated or late, and brings back the
instances that a restored database lacks. Counts from a wrong clock go to the nearest hour between two readings.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import F

from billing.models import ClosedPeriod, InstanceCount, InstanceCounter, InstanceGap, LateCount, Resource
from billing.pricing.counts import Counts, HighWaterMarks, Reading, clamp, hour_of, start_of_hour
from billing.pricing.periods import Period
from billing.services.usage.periods import lock_resource

# A reading may lack what started this long before it, because it comes from a follower.
MAX_LAG = timedelta(minutes=5)


@transaction.atomic
def record_reading(*, resource_id: UUID, reading: Reading, read_at: datetime, is_before_stop: bool = False) -> int:
    """Add the instances that no other reading has shown, and return their number. Readings may come in any order."""
    lock_resource(resource_id)
    resource = Resource.objects.get(pk=resource_id)
    counters = list(InstanceCounter.objects.filter(resource=resource).order_by("read_at", "id"))
    is_lost = _has_left_unread_timeline(counters, reading)
    counter = next((counter for counter in counters if counter.timeline == reading.timeline), None)
    if reading.is_partial:
        # Without a counter, nobody knows which counts came with a backup.
        return _record_partial(resource, counter, reading.counts, read_at) if counter else 0
    if counter is None:
        free = _find_free_counts(resource, reading)
        is_lost = is_lost or (free is None and bool(reading.counts))
        since = counters[-1].read_at if counters else resource.metered_since
        counter = _start_counter(resource, reading.timeline, reading.counts if free is None else free, since)
    started = _advance(counter, reading.counts, read_at)
    counter.is_complete = is_before_stop
    counter.save()
    _add_instances(resource, started, read_at)
    _end_gaps(resource, read_at.replace(microsecond=0), is_lost=is_lost)
    return sum(started.values())


def _record_partial(resource: Resource, counter: InstanceCounter, counts: Counts, read_at: datetime) -> int:
    """Add the instances that are certain. The time since the last whole reading stays unread, and no gap ends."""
    marks = HighWaterMarks(counter.first_hour, dict(counter.counts))
    started = clamp(marks.find_new(counts), hour_of(counter.read_at - MAX_LAG), hour_of(read_at))
    counter.counts = list(marks.raise_to(counts, first_hour=counter.first_hour).counts.items())
    counter.is_complete = False
    counter.save()
    _add_instances(resource, started, read_at)
    return sum(started.values())


def _has_left_unread_timeline(counters: Sequence[InstanceCounter], reading: Reading) -> bool:
    return bool(counters) and counters[-1].timeline != reading.timeline and not counters[-1].is_complete


def _find_free_counts(resource: Resource, reading: Reading) -> Counts | None:
    """Return the counts that a timeline had when its metering began, or None if nobody knows them."""
    if resource.unmetered_timeline is not None and reading.timeline <= resource.unmetered_timeline:
        return None
    return reading.inherited


def _start_counter(resource: Resource, timeline: int, free: Counts, since: datetime) -> InstanceCounter:
    return InstanceCounter(
        organization_id=resource.organization_id,
        resource=resource,
        timeline=timeline,
        first_hour=0,
        counts=list(free.items()),
        read_at=since,
    )


def _advance(counter: InstanceCounter, counts: Counts, read_at: datetime) -> Counts:
    """Raise the counter's marks, and return the new instances.

    Those started between the previous reading and this one, whatever the engine's clock says.
    """
    marks = HighWaterMarks(counter.first_hour, dict(counter.counts))
    started = clamp(marks.find_new(counts), hour_of(counter.read_at - MAX_LAG), hour_of(read_at))
    marks = marks.raise_to(counts, first_hour=hour_of(read_at - MAX_LAG))
    counter.first_hour, counter.counts, counter.read_at = marks.first_hour, list(marks.counts.items()), read_at
    return started


def _add_instances(resource: Resource, started: Counts, read_at: datetime) -> None:
    if not started:
        return
    closed = {Period(month) for month in ClosedPeriod.objects.values_list("month", flat=True)}
    # A trial that begins just before its first cluster must cover that cluster's first hour.
    earliest = min(resource.metered_since, read_at).replace(microsecond=0)
    for hour, instances in started.items():
        since = max(start_of_hour(hour), earliest)
        key = {"organization_id": resource.organization_id, "resource": resource, "hour": since}
        if Period.at(since) in closed:
            LateCount.objects.create(**key, instances=instances, read_at=max(read_at, max(closed).until))
        elif not InstanceCount.objects.filter(**key).update(instances=F("instances") + instances):
            InstanceCount.objects.create(**key, instances=instances)


def _end_gaps(resource: Resource, read_at: datetime, *, is_lost: bool) -> None:
    """Remove the time before `read_at` from the unread gaps. With `is_lost`, keep it as lost ones."""
    unread = InstanceGap.objects.filter(resource=resource, is_lost=False, since__lt=read_at)
    for gap in unread:
        until = min(gap.until or read_at, read_at)
        if is_lost:
            InstanceGap.objects.create(
                organization_id=gap.organization_id, resource=resource, since=gap.since, until=until, is_lost=True
            )
        if until == gap.until:
            gap.delete()
        else:
            gap.since = until
            gap.save(update_fields=["since"])
