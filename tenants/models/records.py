"""What requests leave behind: audit events, first responses and counters."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models.functions import Now

from tenants.models.organizations import (
    Organization,
)
from tenants.scoping import OrganizationQuerySet

# The actions that can leave a person or a credential with fewer rights.
CHANGES_OF_RIGHTS = (
    "credential.changed",
    "group.deleted",
    "group.limits_changed",
    "group.member_added",
    "group.member_removed",
    "group.role_changed",
    "invitation.revoked",
    "member.limits_changed",
    "member.role_changed",
    "operator.operatortoken.removed",
    "operator.user.changed",
    "scim_token.revoked",
)


class AuditEvent(models.Model):
    """An audit event, written in the same transaction as its change. Never deleted; only a closure pseudonymizes it.

    `changes` maps a field name to `[before, after]`. It never contains secrets or workflow data.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    at = models.DateTimeField(db_default=Now(), editable=False)
    organization = models.ForeignKey(Organization, null=True, on_delete=models.PROTECT, related_name="+")
    actor_kind = models.CharField(max_length=12)
    actor_id = models.CharField(max_length=64, blank=True)
    actor_label = models.CharField(max_length=254)
    source_address = models.CharField(max_length=45, blank=True)
    request_id = models.CharField(max_length=64, blank=True)
    action = models.CharField(max_length=64)
    target_kind = models.CharField(max_length=32)
    target_id = models.CharField(max_length=64)
    changes = models.JSONField(default=dict)

    objects = OrganizationQuerySet.as_manager()

    class Meta:
        indexes = [
            models.Index(fields=["organization", "-at", "-id"], name="audit_newest_first"),
            models.Index(fields=["at"], name="audit_at"),
            models.Index(fields=["at"], condition=models.Q(action="member.removed"), name="audit_removals"),
            models.Index(fields=["at"], condition=models.Q(action__in=CHANGES_OF_RIGHTS), name="audit_rights"),
        ]

    def __str__(self) -> str:
        return f"{self.action} by {self.actor_label}"


class IdempotencyRecord(models.Model):
    """The first response to a request with an idempotency key. `body` omits secrets."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organization = models.ForeignKey(Organization, null=True, on_delete=models.CASCADE, related_name="+")
    principal_id = models.CharField(max_length=64)
    key = models.CharField(max_length=255)
    fingerprint = models.CharField(max_length=64)
    status = models.PositiveSmallIntegerField(null=True)
    body = models.JSONField(null=True)
    headers = models.JSONField(default=dict)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organization", "principal_id", "key"], nulls_distinct=False, name="idempotency_key_once"
            )
        ]
        indexes = [models.Index(fields=["created_at"], name="idempotency_oldest")]


class CacheEntry(models.Model):
    """The table of `tenants.cache`, where allauth keeps sign-in limits and used one-time codes.

    A request writes here in its own transaction. Requests that count against the same limit therefore wait for each
    other, in whichever process they run. A wrong password or code is a normal response, so its count is committed.
    """

    cache_key = models.CharField(max_length=255, primary_key=True)
    value = models.TextField()
    expires = models.DateTimeField()
