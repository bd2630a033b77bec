"""Models for the suspension of clusters by a schedule or a budget."""

from __future__ import annotations

from django.contrib.postgres.fields import ArrayField
from django.db import models

from billing.enums import choices_of
from billing.pricing.hours import WeeklyHours
from provisioning.domain.enums import SuspensionReason
from provisioning.models.clusters import Cluster
from tenants.models import OwnedByOrganization


class SuspensionSchedule(OwnedByOrganization):
    """The hours in which a cluster runs. It is suspended at all other times."""

    cluster = models.OneToOneField(Cluster, primary_key=True, on_delete=models.CASCADE, related_name="+")
    weekdays = ArrayField(models.PositiveSmallIntegerField())
    starts = models.TimeField()
    ends = models.TimeField()
    time_zone = models.CharField(max_length=64)
    # The person who allowed it to suspend a cluster that is protected or not for development.
    confirmed_by = models.CharField(max_length=254, blank=True)
    saved_at = models.DateTimeField()

    class Meta:
        db_table = "provisioning_sleepcalendar"

    def __str__(self) -> str:
        return str(self.hours)

    @property
    def hours(self) -> WeeklyHours:
        """When the cluster runs."""
        return WeeklyHours(frozenset(self.weekdays), self.starts, self.ends, self.time_zone)


class SuspensionState(OwnedByOrganization):
    """Which schedule or budget has suspended a cluster, if any, and when the clock process checks it next."""

    cluster = models.OneToOneField(Cluster, primary_key=True, on_delete=models.CASCADE, related_name="+")
    reason = models.CharField(max_length=16, choices=choices_of(SuspensionReason), blank=True)
    since = models.DateTimeField(null=True, blank=True)
    until = models.DateTimeField(null=True, blank=True)
    due_at = models.DateTimeField(null=True, blank=True)
    # The cluster's `spec_generation` at the last check. Any change to the cluster makes the next one due.
    checked_generation = models.PositiveIntegerField(default=0)

    class Meta:
        db_table = "provisioning_sleepstate"

    def __str__(self) -> str:
        return f"Suspension of cluster {self.cluster_id}"
