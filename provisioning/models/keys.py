"""What the clock process has found out about the clusters' keys. Only the system role can read it."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from provisioning.domain.key_uses import KeyHolder, KeyUse
from provisioning.models.clusters import Cluster


class ClusterKeys(models.Model):
    """The keys that a cluster's nodes and backups need. The row goes once nothing is left to restore."""

    cluster = models.OneToOneField(
        Cluster, primary_key=True, on_delete=models.DO_NOTHING, related_name="needed_keys", db_constraint=False
    )
    uses = models.JSONField(default=list)
    # Those of all uses, so that the database can compare them with the settings.
    fingerprints = models.JSONField(default=list)
    # The fingerprints in the settings at the last attempt, and when any key last changed.
    configured = models.JSONField(default=list)
    changed_at = models.DateTimeField(db_default=Now())
    attempted_at = models.DateTimeField(db_default=Now())
    # None until a check with those settings has succeeded.
    checked_at = models.DateTimeField(null=True)
    due_at = models.DateTimeField(db_default=Now())
    backup_count = models.PositiveIntegerField(default=0)
    # A node that reads its keys only at its start is known to encrypt with an earlier one.
    needs_restart = models.BooleanField(default=False)
    # The authority that has signed a running cluster's certificate, and the one in the settings at the last attempt.
    authority = models.CharField(max_length=8, default="")
    configured_authority = models.CharField(max_length=8, default="")

    def __str__(self) -> str:
        return f"Keys of cluster {self.pk}"

    def list_uses(self, holder: KeyHolder | None = None) -> list[KeyUse]:
        """Return all uses, or those of one kind of holder."""
        return [KeyUse(**use) for use in self.uses if holder in (None, use["holder"])]
