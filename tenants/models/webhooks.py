"""An organization's webhooks, and their deliveries."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from tenants.models.organizations import OwnedByOrganization
from tenants.naming import MAX_NAME_LENGTH


class Webhook(OwnedByOrganization):
    """A receiver of the organization's events. A URL's path is often a secret, so only its origin is readable."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=MAX_NAME_LENGTH)
    kind = models.CharField(max_length=20, default="webhook", db_default="webhook")
    origin = models.TextField()
    url_sealed = models.BinaryField()
    routing_key_sealed = models.BinaryField(null=True)
    # New with each routing key, so that resolving the incidents of the earlier one closes none of this one.
    series = models.UUIDField(null=True)
    # A hidden copy that only resolves incidents, after a deletion or a new routing key.
    is_retired = models.BooleanField(default=False, db_default=False)
    headers_sealed = models.BinaryField(null=True)
    header_names = ArrayField(models.TextField(), null=True)
    secret_sealed = models.BinaryField()
    previous_secret_sealed = models.BinaryField(null=True)
    overlap_ends_at = models.DateTimeField(null=True)
    events = ArrayField(models.CharField(max_length=40))
    is_paused = models.BooleanField(default=False)
    is_slow = models.BooleanField(default=False)
    # In the future during an attempt, and then the time of its end.
    lease_expires_at = models.DateTimeField(db_default=Now())
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization", "name"], name="webhook_name_once")]

    def __str__(self) -> str:
        return self.name


class WebhookDelivery(OwnedByOrganization):
    """One event for one webhook: an entry of the outbox while it has `due_at`, and of the log afterwards."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    webhook = models.ForeignKey(Webhook, on_delete=models.CASCADE, related_name="deliveries")
    event = models.CharField(max_length=40)
    data = models.JSONField(default=dict)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    due_at = models.DateTimeField(null=True, db_default=Now())
    attempts = models.PositiveSmallIntegerField(db_default=0)
    refusals = models.PositiveSmallIntegerField(db_default=0)
    error = models.TextField(db_default="")

    class Meta:
        indexes = [
            models.Index(fields=["webhook", "created_at"], condition=Q(due_at__isnull=False), name="delivery_pending")
        ]

    @property
    def state(self) -> str:
        """One of `pending`, `failed` and `delivered`."""
        return "pending" if self.due_at else "failed" if self.error else "delivered"
