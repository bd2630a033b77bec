"""The progress of a move or recovery, and what it leaves behind.

Design: docs/design/backups.md#the-control-planes-part
"""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from provisioning.models.catalogue import Region
from provisioning.models.clusters import Backup, Cluster
from provisioning.models.operations import Operation, list_step_kinds
from tenants.models import OwnedByOrganization

HAS_REMAINS = Q(has_old_engine=True) | Q(needs_copy=True)


class Move(OwnedByOrganization):
    """Takes a cluster to another region. It is abandoned if its operation ends before the switch."""

    operation = models.OneToOneField(Operation, primary_key=True, on_delete=models.CASCADE, related_name="move")
    cluster = models.ForeignKey(Cluster, on_delete=models.CASCADE, related_name="moves")
    # The cluster's placement and timeline afterwards.
    number = models.PositiveIntegerField()
    is_recovery = models.BooleanField()
    target = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="+", db_index=False)
    step = models.CharField(max_length=16, choices=list_step_kinds)
    step_since = models.DateTimeField(db_default=Now())
    # When the move began to freeze the engine. Clients wait from then on.
    sealed_since = models.DateTimeField(null=True, editable=False)
    # Since when the current step has been failing without a break, while clients wait.
    failing_since = models.DateTimeField(null=True, editable=False)
    # What the target downloads first. A move's final backup has the next number.
    backup = models.ForeignKey(Backup, null=True, blank=True, on_delete=models.CASCADE, related_name="+")
    reads_second_site = models.BooleanField(default=False)
    switched_at = models.DateTimeField(null=True, blank=True)
    # What the cluster's host name is known to be an alias of. None: it must be published. Empty: it has no record.
    published_name = models.CharField(max_length=200, null=True, blank=True, default="")

    # Where remains are: in the target until the switch, and then in the source.
    old_region = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="+", db_index=False)
    has_old_engine = models.BooleanField(default=False)
    # The old region's store did not answer, so it cannot tell the old engine to stop yet.
    needs_owner = models.BooleanField(default=False)
    # The old region's store may have backups or restore points that the new one lacks.
    needs_copy = models.BooleanField(default=False)
    # A recovery keeps the old engine's data for a while after it has stopped.
    kept_until = models.DateTimeField(null=True, blank=True)
    due_at = models.DateTimeField(db_default=Now())
    error_message = models.TextField(blank=True)

    def __str__(self) -> str:
        return f"Move of cluster {self.cluster_id} to {self.target_id}"
