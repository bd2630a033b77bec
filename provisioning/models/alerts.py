"""The members who get mail about a cluster's alerts, or about their tasks in it."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models.functions import Now

from provisioning.models.clusters import Cluster
from tenants.models import Membership, OwnedByOrganization


class AlertSubscription(OwnedByOrganization):
    """A member's request for a mail when a cluster needs attention, and when it is well again."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    cluster = models.ForeignKey(Cluster, on_delete=models.CASCADE, related_name="+", db_index=False)
    # Without a constraint, because the previous release deletes members and does not know this table.
    membership = models.ForeignKey(Membership, on_delete=models.CASCADE, related_name="+", db_constraint=False)
    # The cluster's `attention` at the last mail.
    mailed_attention = models.BigIntegerField(default=0, db_default=0)
    mailed_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["cluster", "membership"], name="alert_subscription_once")]

    def __str__(self) -> str:
        return f"Alerts of cluster {self.cluster_id}"


class TaskSubscription(OwnedByOrganization):
    """A member's request for a mail when a cluster has new work for them."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    cluster = models.ForeignKey(
        Cluster, on_delete=models.CASCADE, related_name="+", db_index=False, db_constraint=False
    )
    # Both are without a constraint, because the previous release deletes such rows and does not know this table.
    membership = models.ForeignKey(Membership, on_delete=models.CASCADE, related_name="+", db_constraint=False)
    # The cluster's number for this member. It is 0 while no task waits, and rises with new work.
    counter = models.BigIntegerField(default=0, db_default=0)
    mailed_counter = models.BigIntegerField(default=0, db_default=0)
    mailed_at = models.DateTimeField(null=True, blank=True)
    # When the counter is to be read again.
    check_at = models.DateTimeField(db_default=Now(), db_index=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["cluster", "membership"], name="task_subscription_once")]

    def __str__(self) -> str:
        return f"Task mails of cluster {self.cluster_id}"
