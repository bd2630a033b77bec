"""Models for upgrades of the whole fleet. Only the system role can read them."""

from __future__ import annotations

import uuid
from datetime import timedelta

from django.db import models
from django.db.models.functions import Now

from provisioning.models.catalogue import Release
from provisioning.models.choices import choices_of
from provisioning.models.clusters import Cluster
from provisioning.models.maintenance import PendingMaintenance
from provisioning.models.operations import Operation
from provisioning.policy.maintenance import MAX_PER_REGION, NOTICE
from provisioning.policy.waves import OPEN_FLEET_STATES, FleetState, MemberStatus, observation_of
from tenants.naming import MAX_REASON_LENGTH


class FleetUpgrade(models.Model):
    """A release on its way to the fleet, or back. `lock_starts` orders all changes, and at most one is open."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    release = models.ForeignKey(Release, on_delete=models.PROTECT, related_name="+")
    # Empty: every release that has a path.
    from_release = models.CharField(max_length=20, blank=True)
    # Set if Flowplane has started it for the end of that release's support.
    support_ends = models.DateField(null=True, blank=True)
    is_rollback = models.BooleanField(default=False)
    reason = models.CharField(max_length=MAX_REASON_LENGTH)
    is_urgent = models.BooleanField(default=False)
    notice_days = models.PositiveSmallIntegerField(default=NOTICE.days)
    observe_minutes = models.PositiveSmallIntegerField(null=True, blank=True)
    max_parallel = models.PositiveSmallIntegerField(default=MAX_PER_REGION)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    state = models.CharField(max_length=12, choices=choices_of(FleetState), default=FleetState.ACTIVE.value)
    wave = models.PositiveSmallIntegerField(default=0)
    # Each wave's `number`, `title` and `counts` by status, so that no page counts members.
    waves = models.JSONField(default=list)
    stop_reason = models.TextField(blank=True)
    # What keeps the wave from ending, other than time.
    waits_for = models.TextField(blank=True)
    waiting_since = models.DateTimeField(null=True, blank=True)
    # A failure could go unseen, so nothing starts.
    lacks_observations = models.BooleanField(default=False)

    def __str__(self) -> str:
        return f"{'Rollback of' if self.is_rollback else 'Fleet upgrade to'} {self.release_id}"

    @property
    def is_open(self) -> bool:
        """Whether it is active, or can be resumed."""
        return self.state in OPEN_FLEET_STATES

    @property
    def next_wave(self) -> int | None:
        """The next wave that has members."""
        return min((it["number"] for it in self.waves if it["number"] > self.wave), default=None)

    def observation_of(self, wave: int) -> timedelta:
        """Return how long the clusters of a wave are observed."""
        return observation_of(wave, is_urgent=self.is_urgent, minutes=self.observe_minutes)


class WaveMember(models.Model):
    """A cluster's place in a fleet upgrade. One whose backup is rehearsed has a second row for that."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    upgrade = models.ForeignKey(FleetUpgrade, on_delete=models.CASCADE, related_name="members", db_index=False)
    cluster = models.ForeignKey(Cluster, on_delete=models.CASCADE, related_name="+")
    wave = models.PositiveSmallIntegerField()
    source = models.CharField("from", max_length=20)
    target = models.CharField("to", max_length=20)
    status = models.CharField(max_length=12, choices=choices_of(MemberStatus), default=MemberStatus.WAITING.value)
    detail = models.TextField(blank=True)
    maintenance = models.OneToOneField(PendingMaintenance, null=True, on_delete=models.SET_NULL, related_name="member")
    # The backup that a rehearsal needs, and then the creation of its temporary copy.
    rehearsal = models.ForeignKey(Operation, null=True, on_delete=models.SET_NULL, related_name="+")
    # After a resume, earlier exits and this number of failed commands no longer count.
    resumed_at = models.DateTimeField(null=True)
    known_failures = models.BigIntegerField(default=0)
    # Time in which an upgraded cluster does not run is added to its observation.
    suspended_since = models.DateTimeField(null=True)
    suspended_for = models.DurationField(null=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["upgrade", "wave", "cluster"], name="wave_member_once")]
        indexes = [
            models.Index(fields=["upgrade", "status"], name="wave_member_status"),
            models.Index(fields=["-created_at", "-id"], name="wave_member_newest_first"),
        ]

    def __str__(self) -> str:
        return f"{self.cluster} in wave {self.wave}"
