"""What was used. Whoever writes a resource's rows calls `services.usage.periods.lock_resource` first."""

from __future__ import annotations

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from billing.enums import Meter, choices_of
from tenants.models import OwnedByOrganization
from tenants.naming import MAX_NAME_LENGTH


class Resource(OwnedByOrganization):
    """Something that costs money, such as a cluster. It has that thing's id, and outlives it."""

    id = models.UUIDField(primary_key=True, editable=False)
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    kind = models.CharField(max_length=16)
    region = models.CharField(max_length=32)
    tags = models.JSONField(default=dict, db_default={}, blank=True)
    metered_since = models.DateTimeField(db_default=Now())
    # Set if it ran before that: its timeline then. What it had counted on this timeline and earlier ones is free.
    unmetered_timeline = models.PositiveIntegerField(null=True, blank=True)
    # When its backup storage is measured next. Empty while that cannot have changed.
    measure_due_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        indexes = [
            models.Index(fields=["measure_due_at"], condition=Q(measure_due_at__isnull=False), name="resource_measure")
        ]

    def __str__(self) -> str:
        return self.name


class UsageSpan(OwnedByOrganization):
    """A time in which a resource used `level` of a meter in each second. It begins and ends at whole seconds."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+")
    meter = models.CharField(max_length=16, choices=choices_of(Meter))
    size = models.CharField(max_length=32, blank=True)
    level = models.BigIntegerField()
    since = models.DateTimeField()
    until = models.DateTimeField(null=True, blank=True)


class InstanceCounter(OwnedByOrganization):
    """The highest counts that a resource has reported on one timeline. Only what exceeds them is new."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+", db_index=False)
    timeline = models.PositiveIntegerField()
    # `pricing.counts.HighWaterMarks`, with the counts as pairs.
    first_hour = models.IntegerField()
    counts = models.JSONField()
    read_at = models.DateTimeField()
    # The last reading came just before a stop, so nothing is lost if this timeline never runs again.
    is_complete = models.BooleanField(default=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["resource", "timeline"], name="counter_once")]


class InstanceCount(OwnedByOrganization):
    """The instances that a resource started in one hour. Its first hour begins when its metering does."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+", db_index=False)
    hour = models.DateTimeField()
    instances = models.BigIntegerField()

    class Meta:
        # Rows arrive hour by hour, so an organization's month is spread over the table. The index has it together.
        indexes = [models.Index(fields=["organization", "hour"], include=["resource", "instances"], name="count_hour")]


class LateCount(OwnedByOrganization):
    """Usage that was read after its period had been closed. It is billed with the period of `read_at`."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+", db_index=False)
    hour = models.DateTimeField()
    instances = models.BigIntegerField()
    # Running time that begins at `hour`, which is then any whole second, and ends within that period.
    seconds = models.BigIntegerField(default=0, db_default=0)
    size = models.CharField(max_length=32, blank=True, default="", db_default="")
    read_at = models.DateTimeField(db_default=Now())


class InstanceGap(OwnedByOrganization):
    """A time in which a resource ran, and whose instances are not read. A running resource has one without an end."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+")
    since = models.DateTimeField()
    until = models.DateTimeField(null=True, blank=True)
    is_lost = models.BooleanField(default=False, db_default=False)


class FoldedUsage(OwnedByOrganization):
    """A resource's use of one meter under one set of terms of a final period. It replaces spans and counts."""

    resource = models.ForeignKey(Resource, on_delete=models.PROTECT, related_name="+", db_index=False)
    meter = models.CharField(max_length=16, choices=choices_of(Meter))
    size = models.CharField(max_length=32, blank=True)
    since = models.DateTimeField()
    # One for each day of UTC, from the day of `since`.
    quantities = ArrayField(models.BigIntegerField())


class ClosedPeriod(models.Model):
    """A month whose usage no longer changes. `final_at` is set when all its invoices are final or held."""

    month = models.DateField(primary_key=True)
    closed_at = models.DateTimeField(db_default=Now())
    final_at = models.DateTimeField(null=True, blank=True)
    folded_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"{self.month:%Y-%m}"
