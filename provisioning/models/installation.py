"""What belongs to no organization: orphans, and the installation's own row."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from provisioning.domain.enums import (
    OrphanKind,
    OrphanState,
    label_of,
)
from provisioning.models.catalogue import Region
from provisioning.models.choices import choices_of
from tenants.models import Organization
from tenants.scoping import OrganizationQuerySet


class Orphan(models.Model):
    """A resource in a region that belongs to no known cluster, or a known cluster that is missing from its region.

    An orphan that an inventory finds waits for an operator. One left by a force delete is deleted as soon as the region
    allows. Rows are kept after the resource is gone.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    region = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="orphans")
    organization = models.ForeignKey(Organization, null=True, blank=True, on_delete=models.PROTECT, related_name="+")
    kind = models.CharField(max_length=12, choices=choices_of(OrphanKind))
    cluster_id = models.UUIDField()
    # A backup's number; "" for other kinds.
    reference = models.CharField(max_length=20, blank=True)
    state = models.CharField(max_length=12, choices=choices_of(OrphanState))
    reason = models.CharField(max_length=200)
    # The manifest stored next to the engine, and the resources found: processes, folders, ports, sizes.
    manifest = models.JSONField(default=dict, db_column="card")
    found = models.JSONField(default=list)
    found_at = models.DateTimeField(db_default=Now(), editable=False)
    since = models.DateTimeField(null=True, blank=True)
    due_at = models.DateTimeField(null=True, blank=True, verbose_name="next attempt")
    attempts = models.PositiveIntegerField(default=0)
    error_message = models.TextField(blank=True)
    ended_at = models.DateTimeField(null=True, blank=True)

    objects = OrganizationQuerySet.as_manager()

    class Meta:
        db_table = "provisioning_leftover"
        constraints = [
            models.UniqueConstraint(
                fields=["region", "kind", "cluster_id", "reference"],
                condition=Q(ended_at=None),
                name="leftover_once",
            )
        ]
        indexes = [models.Index(fields=["due_at"], condition=Q(due_at__isnull=False), name="leftover_due")]

    def __str__(self) -> str:
        return f"{label_of(self.kind)} {self.cluster_id} {self.reference}".strip()


class Installation(models.Model):
    """A single row that is used to detect a stale database.

    While anything changes, the clock process increments `sequence` and writes it to every region. If a region holds a
    higher number, this database was restored from an older copy.
    """

    id = models.PositiveSmallIntegerField(primary_key=True, default=1)
    sequence = models.PositiveBigIntegerField(default=0, db_column="beat")
    # In database time, which may have jumped backwards since.
    sequence_at = models.DateTimeField(null=True, blank=True, db_column="beat_at")
    # Whether a reconciliation has acted in a region since then.
    has_acted = models.BooleanField(default=False, db_default=False)
    stale_since = models.DateTimeField(null=True, blank=True, db_column="set_back_at")
    # Credentials that were issued or revoked after the copy was taken, according to the region records.
    report = models.JSONField(default=dict)

    def __str__(self) -> str:
        return "This installation"
