"""Models for clusters that sleep by a calendar, for a budget, or because they are unused."""

from __future__ import annotations

from django.contrib.postgres.fields import ArrayField
from django.db import models

from billing.enums import choices_of
from billing.pricing.hours import WeeklyHours
from provisioning.domain.enums import SleepReason
from provisioning.models.clusters import Cluster
from tenants.models import OwnedByOrganization


class SleepCalendar(OwnedByOrganization):
    """The hours in which a cluster runs. It sleeps at all other times."""

    cluster = models.OneToOneField(Cluster, primary_key=True, on_delete=models.CASCADE, related_name="+")
    weekdays = ArrayField(models.PositiveSmallIntegerField())
    starts = models.TimeField()
    ends = models.TimeField()
    time_zone = models.CharField(max_length=64)
    # The person who allowed it to suspend a cluster that is protected or not for development.
    confirmed_by = models.CharField(max_length=254, blank=True)
    saved_at = models.DateTimeField()

    def __str__(self) -> str:
        return str(self.hours)

    @property
    def hours(self) -> WeeklyHours:
        """When the cluster runs."""
        return WeeklyHours(frozenset(self.weekdays), self.starts, self.ends, self.time_zone)


class SleepState(OwnedByOrganization):
    """Why a cluster sleeps, and when the clock process checks it next. `reason` is "" unless it was put to sleep."""

    cluster = models.OneToOneField(Cluster, primary_key=True, on_delete=models.CASCADE, related_name="+")
    reason = models.CharField(max_length=16, choices=choices_of(SleepReason), blank=True)
    since = models.DateTimeField(null=True, blank=True)
    until = models.DateTimeField(null=True, blank=True)
    due_at = models.DateTimeField(null=True, blank=True)
    # The cluster's `spec_generation` at the last check. Any change to the cluster makes the next one due.
    checked_generation = models.PositiveIntegerField(default=0)

    def __str__(self) -> str:
        return f"Sleep of cluster {self.cluster_id}"


class SleptTime(OwnedByOrganization):
    """The running time that an unused cluster was not billed in a month. A trigger adds each sleep at its end."""

    cluster = models.ForeignKey(Cluster, on_delete=models.CASCADE, related_name="+", db_index=False)
    month = models.DateField()
    size = models.CharField(max_length=32)
    seconds = models.BigIntegerField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["cluster", "month", "size"], name="slept_time_once")]

    def __str__(self) -> str:
        return f"Sleep of cluster {self.cluster_id} in {self.month:%Y-%m}"
