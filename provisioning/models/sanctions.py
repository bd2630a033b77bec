"""Cases against unpaid debts and unused free clusters.

Keys to clusters have no constraints, because the previous release erases clusters and does not know these tables.
"""

from __future__ import annotations

import uuid
from datetime import datetime, timedelta

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from provisioning.models.clusters import Cluster
from tenants.models import OwnedByOrganization
from tenants.naming import MAX_REASON_LENGTH


class CaseStage(models.TextChoices):
    """What has happened last, in the order of the stages. An unused cluster's case ends with `DELETED`."""

    ANNOUNCED = "announced", "First notice"
    WARNED = "warned", "Second notice"
    SUSPENDED = "suspended"
    LAST_NOTICE = "last_notice", "Deletion announced"
    DELETED = "deleted", "Deleted, backups kept"
    CLOSING = "closing", "Closure announced"
    CLOSED = "closed"


class SanctionCase(OwnedByOrganization):
    """An organization's debt, or with a `cluster` its lack of use. The row is deleted when its cause has gone."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    cluster = models.ForeignKey(Cluster, null=True, on_delete=models.DO_NOTHING, related_name="+", db_constraint=False)
    # Who owned the debtor when the case began. Handing the organization over does not free their other ones.
    owner_id = models.UUIDField(null=True, db_index=True)
    stage = models.CharField(max_length=12, choices=CaseStage.choices, default=CaseStage.ANNOUNCED)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    # The `subject_id` of this stage's mails.
    notice_key = models.CharField(max_length=64, blank=True)
    noticed_at = models.DateTimeField(null=True, verbose_name="notice delivered")
    # The time that the notice promises. Later changes to the rules do not shorten it.
    wait = models.DurationField(default=timedelta(0))
    due_at = models.DateTimeField(null=True, db_default=Now(), db_index=True, verbose_name="next check")
    waits_for = models.TextField(blank=True)
    waiting_since = models.DateTimeField(null=True)
    hold_reason = models.CharField(max_length=MAX_REASON_LENGTH, blank=True, verbose_name="held because")

    class Meta:
        verbose_name = "case"
        constraints = [
            models.UniqueConstraint(fields=["organization"], condition=Q(cluster=None), name="debt_case_once"),
            models.UniqueConstraint(fields=["cluster"], name="cluster_case_once"),
        ]

    def __str__(self) -> str:
        return f"Unused cluster {self.cluster}" if self.cluster_id else f"Debt of {self.organization}"

    @property
    def kind(self) -> str:
        """What it is about."""
        return "unused" if self.cluster_id else "debt"

    @property
    def next_step_at(self) -> datetime | None:
        """The earliest time of the next stage, or None while no clock runs."""
        if self.noticed_at is None or self.hold_reason:
            return None
        return self.noticed_at + self.wait

    @property
    def has_suspended(self) -> bool:
        """Whether it is past its first two notices."""
        return self.stage not in (CaseStage.ANNOUNCED, CaseStage.WARNED)


class ClusterUse(models.Model):
    """When a cluster was last seen in use. Only the system role reads it."""

    cluster = models.OneToOneField(
        Cluster, primary_key=True, on_delete=models.DO_NOTHING, related_name="use", db_constraint=False
    )
    used_at = models.DateTimeField(db_default=Now())
    checked_at = models.DateTimeField(db_default=Now())
    # The engine's last `ObservedActivity`.
    has_work = models.BooleanField(default=False)
    issued_keys = models.BigIntegerField(null=True)

    def __str__(self) -> str:
        return f"Use of cluster {self.pk}"
