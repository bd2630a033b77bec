"""Closures of organizations and accounts."""

from __future__ import annotations

import uuid
from typing import cast

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from tenants.models.organizations import (
    Organization,
)
from tenants.naming import MAX_REASON_LENGTH
from tenants.scoping import OrganizationQuerySet


class ClosureState(models.TextChoices):
    """How far a closure is. Only a scheduled one can be undone, which deletes its row."""

    SCHEDULED = "scheduled"
    DELETING = "deleting", "Deleting clusters and backups"
    SETTLING = "settling", "Settling invoices"
    COMPLETED = "completed"


class Closure(models.Model):
    """The closing of an organization or an account, and then its report. The id opens that report without sign-in."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organization = models.OneToOneField(Organization, null=True, on_delete=models.PROTECT, related_name="+")
    # No foreign key, because the report outlives the user's row.
    account_id = models.UUIDField(null=True, unique=True)
    state = models.CharField(max_length=12, choices=ClosureState.choices, default=ClosureState.SCHEDULED)
    requester_id = models.CharField(max_length=64)
    is_by_operator = models.BooleanField(verbose_name="by an operator")
    reason = models.CharField(max_length=MAX_REASON_LENGTH, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False, db_index=True)
    undo_until = models.DateTimeField()
    due_at = models.DateTimeField(null=True, db_index=True, verbose_name="next check")
    waits_for = models.TextField(blank=True)
    expected_at = models.DateTimeField(null=True, verbose_name="should go on by")
    completed_at = models.DateTimeField(null=True)
    # `removed` and `kept`: sentences with counts, and never a name.
    report = models.JSONField(default=dict)

    objects = OrganizationQuerySet.as_manager()

    class Meta:
        constraints = [
            models.CheckConstraint(
                condition=Q(organization=None, account_id__isnull=False)
                | Q(organization__isnull=False, account_id=None),
                name="closure_of_one",
            )
        ]

    def __str__(self) -> str:
        return f"Closure of {self.kind} {str(self.subject_id)[:6]}"

    @property
    def kind(self) -> str:
        """What it closes."""
        return "organization" if self.organization_id else "account"

    @property
    def is_for_debt(self) -> bool:
        """Whether Flowplane itself has begun it. No person has, so it has no requester."""
        return self.is_by_operator and not self.requester_id

    @property
    def subject_id(self) -> uuid.UUID:
        """The id of the organization or the user."""
        return cast(uuid.UUID, self.organization_id or self.account_id)

    @property
    def report_path(self) -> str:
        """The page with its progress and its report."""
        return f"/closures/{self.pk}"
