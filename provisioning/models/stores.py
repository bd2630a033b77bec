"""Which stores have a folder of a cluster. Only the system role can read this.

Design: docs/design/backups.md#stores-and-their-keys
"""

from __future__ import annotations

from enum import StrEnum

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from provisioning.models.clusters import Cluster


class FolderRole(StrEnum):
    """Why a store has a cluster's folder."""

    HOME = "home"
    SECOND_SITE = "second_site"
    SURPLUS = "surplus"


class StoredFolder(models.Model):
    """A cluster's folder in one store, and the clock process's work on it."""

    cluster = models.ForeignKey(
        Cluster, on_delete=models.DO_NOTHING, related_name="folders", db_index=False, db_constraint=False
    )
    # A `BackupStore.location`.
    location = models.TextField()
    role = models.CharField(max_length=12)
    # The cluster's region when the folder got its role, and the location that it is filled from.
    region_slug = models.CharField(max_length=32)
    source = models.TextField(default="")
    since = models.DateTimeField(db_default=Now())
    # When it last had all that its source had. A home's engine also writes to it by then.
    complete_at = models.DateTimeField(null=True)
    # A second site has the erasures, backups and newest restore point from before this time.
    # A new home had all of its source's objects then.
    current_at = models.DateTimeField(null=True)
    last_point = models.TextField(default="")
    # The encrypted erasures last copied: their tag in a second site's source, or their digest in a new home.
    last_erasures = models.TextField(default="", db_default="")
    # Short work: a second site's latest objects, or a home's key.
    poll_at = models.DateTimeField(null=True)
    poll_error = models.TextField(default="")
    # The store's key from which a home's engine last got its own, and since when it may still have an earlier one.
    key_fingerprint = models.TextField(default="", db_default="")
    key_changed_at = models.DateTimeField(null=True)
    # Long work: whole copies and deletions.
    due_at = models.DateTimeField(null=True)
    error = models.TextField(default="")
    claimed_until = models.DateTimeField(null=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["cluster", "location"], name="folder_once")]
        indexes = [
            models.Index(fields=["poll_at"], condition=Q(poll_at__isnull=False), name="folder_poll"),
            models.Index(fields=["due_at"], condition=Q(due_at__isnull=False), name="folder_due"),
        ]

    def __str__(self) -> str:
        return f"Folder of cluster {self.cluster_id} in {self.location}"
