"""The queue of outgoing mail."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from tenants.models.organizations import (
    Invitation,
)
from tenants.models.users import User


class MailKind(models.TextChoices):
    """The type of a mail. Its text is rendered at send time."""

    CONFIRM_ADDRESS = "confirm_address"
    ALREADY_REGISTERED = "already_registered"
    RESET_PASSWORD = "reset_password"  # noqa: S105 - the kind of a mail
    UNKNOWN_ACCOUNT = "unknown_account"
    INVITATION = "invitation"
    SECURITY_NOTICE = "security_notice"
    NEEDS_ATTENTION = "needs_attention"
    WELL_AGAIN = "well_again"
    TASKS_WAITING = "tasks_waiting"
    MAINTENANCE = "maintenance"
    BUDGET_THRESHOLD = "budget_threshold"
    BUDGET_OUTDATED = "budget_outdated"
    DRAFTS_HELD = "drafts_held"
    INVOICE_HELD = "invoice_held"
    INVOICE_ISSUED = "invoice_issued"
    INVOICE_OVERDUE = "invoice_overdue"
    PLAN_CHANGED = "plan_changed"
    PRICES_RAISED = "prices_raised"
    SERVICE_NOTICE = "service_notice"
    CHARGE_FAILED = "charge_failed"
    OPERATOR_ACTION = "operator_action"
    CLOSURE = "closure"
    ADDRESS_CHANGED = "address_changed"
    COMPANY_ADDRESS = "company_address"
    DEPARTURE = "departure"
    DEBT_NOTICE = "debt_notice"
    DEBT_SETTLED = "debt_settled"
    UNUSED_CLUSTER = "unused_cluster"
    CLUSTER_GROWN = "cluster_grown"
    GROWTH_BLOCKED = "growth_blocked"


def list_mail_kinds() -> list[tuple[str, str]]:
    """Return the choices of `OutgoingMail.kind`. Migrations name this function, so a new kind needs no migration."""
    return MailKind.choices


class OutgoingMail(models.Model):
    """A queued mail. It stores only ids, so links and bodies never appear in the database or the broker.

    `due_at` is null once the mail is sent or abandoned. The clock process polls for due rows, so a lost task message
    does not lose the mail.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    kind = models.CharField(max_length=24, choices=list_mail_kinds)
    user = models.ForeignKey(User, null=True, on_delete=models.CASCADE, related_name="+")
    address = models.EmailField()
    invitation = models.ForeignKey(Invitation, null=True, on_delete=models.CASCADE, related_name="+")
    subject_id = models.CharField(max_length=64, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    due_at = models.DateTimeField(null=True, db_default=Now())
    attempts = models.PositiveSmallIntegerField(default=0)
    sent_at = models.DateTimeField(null=True, blank=True)
    # Set if the last attempt reached a working server that refused this one mail.
    refused_at = models.DateTimeField(null=True, blank=True)
    # Set if that refusal did not blame the recipient, and so may apply to all mail.
    suspected_at = models.DateTimeField(null=True, editable=False)
    # Its attachment could not be made, and nobody has asked for the mail again.
    lacks_file = models.BooleanField(default=False, db_default=False, editable=False)

    class Meta:
        indexes = [models.Index(fields=["due_at"], condition=Q(due_at__isnull=False), name="mail_due")]

    def __str__(self) -> str:
        return f"{self.get_kind_display()} to {self.address}"
