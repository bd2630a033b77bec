"""Models for what Flowplane does to a cluster at a time that its team chooses."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from billing.pricing.hours import WeeklyHours
from provisioning.domain.releases import version_order
from provisioning.models.choices import choices_of
from provisioning.models.clusters import Cluster
from provisioning.models.operations import Operation
from provisioning.policy.maintenance import MAX_PER_REGION, UNFINISHED, MaintenanceKind, MaintenanceState
from tenants.models import OwnedByOrganization
from tenants.naming import MAX_REASON_LENGTH


class MaintenanceWindow(OwnedByOrganization):
    """The hours that a team has chosen. A cluster without a row has `default_window`."""

    cluster = models.OneToOneField(Cluster, primary_key=True, on_delete=models.CASCADE, related_name="window")
    weekdays = ArrayField(models.PositiveSmallIntegerField())
    starts = models.TimeField()
    ends = models.TimeField()
    time_zone = models.CharField(max_length=64)
    # It gets new releases in the first wave.
    is_volunteer = models.BooleanField(default=False)

    def __str__(self) -> str:
        return str(self.hours)

    @property
    def hours(self) -> WeeklyHours:
        """When maintenance may run."""
        return WeeklyHours(frozenset(self.weekdays), self.starts, self.ends, self.time_zone)


class PendingMaintenance(OwnedByOrganization):
    """An operation that Flowplane will request in a cluster's window, or at the deadline."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    cluster = models.ForeignKey(Cluster, on_delete=models.CASCADE, related_name="maintenance")
    kind = models.CharField(max_length=12, choices=choices_of(MaintenanceKind))
    state = models.CharField(
        max_length=12, choices=choices_of(MaintenanceState), default=MaintenanceState.WAITING.value
    )
    # Releases or regions. A cluster that has left the source needs this no longer. A move gets its target at its start.
    source = models.CharField(max_length=32)
    target = models.CharField(max_length=32, blank=True)
    # The team reads it.
    reason = models.CharField(max_length=MAX_REASON_LENGTH)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    not_before = models.DateTimeField()
    # None while it is only announced. Then nothing but its team starts it.
    deadline = models.DateTimeField(null=True, blank=True)
    # The next attempt to start it, if it has a deadline.
    due_at = models.DateTimeField(null=True, blank=True)
    # It waits while this much maintenance runs in its region.
    max_parallel = models.PositiveSmallIntegerField(default=MAX_PER_REGION)
    # Why the last attempt was refused.
    refusal = models.TextField(blank=True)
    mailed_at = models.DateTimeField(null=True, blank=True)
    is_reminded = models.BooleanField(default=False)
    operation = models.ForeignKey(Operation, null=True, blank=True, on_delete=models.CASCADE, related_name="+")

    class Meta:
        verbose_name_plural = "pending maintenance"
        constraints = [
            models.UniqueConstraint(
                fields=["cluster", "kind"],
                condition=Q(state__in=[state.value for state in UNFINISHED]),
                name="maintenance_one_unfinished",
            )
        ]
        indexes = [models.Index(fields=["state", "due_at"], name="maintenance_due")]

    def __str__(self) -> str:
        if self.kind == MaintenanceKind.MOVE:
            return f"Move from the region {self.source} to {self.target or 'another'}"
        return f"{'Downgrade' if self.is_downgrade else 'Upgrade'} from {self.source} to {self.target}"

    @property
    def is_downgrade(self) -> bool:
        """Whether it takes an upgrade back."""
        return self.kind == MaintenanceKind.UPGRADE and version_order(self.target) < version_order(self.source)
