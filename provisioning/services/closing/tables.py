"""What an export and a closure do with each table. A test fails for a table that is not listed here."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

from django.apps import apps
from django.db.models import QuerySet

from billing.models.accounts import NO_VAT_CHECK
from billing.services.accounts import DETAILS


@dataclass(frozen=True, slots=True)
class OwnedTable:
    """The rows of one model that belong to an organization or an account.

    Attributes:
        file: its name in the export, or "" for rows that the web role cannot read or that only Flowplane uses.
        owner: the lookup from a row to its owner.
        hidden: the columns that are not exported: secrets, and what only operators read.
        is_kept: its rows outlive the closure, with `cleared` written over them.
    """

    label: str
    file: str
    owner: str = "organization"
    hidden: tuple[str, ...] = ()
    is_kept: bool = False
    cleared: Mapping[str, Any] = field(default_factory=dict)

    def rows_of(self, owner_id: UUID) -> QuerySet[Any]:
        """Return one owner's rows."""
        rows: QuerySet[Any] = apps.get_model(self.label)._base_manager.filter(**{self.owner: owner_id})
        return rows


_LEAVER_DIGESTS = ("subject_digest", "object_digest")
_LINK_DIGESTS = (*_LEAVER_DIGESTS, "name_digest")
_LOGIN_DIGESTS = ("family_digest", "refresh_digest", "previous_digest", "subject_digest", "pepper_id")

# Deleted in this order, so a table precedes those through which it finds its owner.
ORGANIZATION_TABLES = (
    OwnedTable("tenants.OutgoingMail", "", "invitation__organization"),
    OwnedTable("tenants.IdempotencyRecord", ""),
    OwnedTable("tenants.Login", "logins", hidden=_LOGIN_DIGESTS),
    OwnedTable("tenants.TrustRule", "trust rules"),
    OwnedTable("tenants.WebhookDelivery", "webhook deliveries"),
    OwnedTable(
        "tenants.Webhook",
        "webhooks",
        hidden=("url_sealed", "routing_key_sealed", "headers_sealed", "secret_sealed", "previous_secret_sealed"),
    ),
    OwnedTable("tenants.Invitation", "invitations", hidden=("token_digest",)),
    OwnedTable("tenants.ScimToken", "directory tokens", hidden=("digest", "pepper_id")),
    OwnedTable("tenants.ScimUser", "directory users"),
    OwnedTable("tenants.GroupMember", "group members"),
    OwnedTable("tenants.MemberGroup", "groups"),
    OwnedTable("tenants.Domain", "domains"),
    OwnedTable("tenants.IdentityProvider", "identity provider", hidden=("secret_sealed",)),
    OwnedTable("tenants.FormerMember", ""),
    OwnedTable("tenants.FormerAddress", "former addresses", hidden=_LEAVER_DIGESTS),
    OwnedTable("tenants.Departure", "departures"),
    OwnedTable("tenants.Membership", "memberships", hidden=_LINK_DIGESTS),
    OwnedTable("tenants.Credential", "credentials"),
    OwnedTable("tenants.CredentialSecret", "credential secrets", hidden=("digest", "pepper_id")),
    OwnedTable("tenants.Audience", ""),
    OwnedTable("provisioning.StoredFolder", "", "cluster__organization"),
    OwnedTable("provisioning.ClusterKeys", "", "cluster__organization"),
    OwnedTable("provisioning.ClusterReading", "", "cluster__organization"),
    OwnedTable("provisioning.ClusterUse", "", "cluster__organization"),
    OwnedTable("provisioning.AlertSubscription", "alert subscriptions"),
    OwnedTable("provisioning.TaskSubscription", "task subscriptions"),
    OwnedTable("provisioning.WaveMember", "", "cluster__organization"),
    OwnedTable("provisioning.MaintenanceWindow", "maintenance windows"),
    OwnedTable("provisioning.PendingMaintenance", "pending maintenance"),
    OwnedTable("provisioning.Move", ""),
    # Programs may read an export, so these two files keep their names.
    OwnedTable("provisioning.SuspensionSchedule", "sleep calendars"),
    OwnedTable("provisioning.SuspensionState", "sleep states"),
    OwnedTable("provisioning.SleptTime", "times asleep"),
    OwnedTable("provisioning.OperationStep", "operation steps"),
    OwnedTable("provisioning.Operation", "operations"),
    OwnedTable("provisioning.Backup", "backups"),
    OwnedTable("provisioning.Orphan", ""),
    OwnedTable("provisioning.Cluster", "clusters", hidden=("cleanup_error",)),
    OwnedTable("billing.Budget", "budgets"),
    OwnedTable("billing.BudgetThreshold", "budget thresholds"),
    OwnedTable("billing.Approval", "approvals"),
    OwnedTable("billing.LimitException", "limit exceptions"),
    OwnedTable(
        "billing.Payer", "payment customers", hidden=("last_error", "card_id", "removed_card_id", "checkout_id")
    ),
    # A debt that was written off still restricts its owner. Other cases have ended by now.
    OwnedTable("provisioning.SanctionCase", "", is_kept=True, cleared={"hold_reason": ""}),
    # The books, unchanged.
    OwnedTable("billing.TermsAcceptance", "accepted terms", is_kept=True),
    OwnedTable("billing.Invoice", "invoices", is_kept=True),
    OwnedTable("billing.InvoiceLine", "invoice lines", is_kept=True),
    OwnedTable("billing.UnannouncedInvoice", "", "invoice__organization", is_kept=True),
    OwnedTable("billing.Adjustment", "adjustments", is_kept=True),
    OwnedTable("billing.Payment", "payments", is_kept=True),
    OwnedTable("billing.PaymentPosting", "", is_kept=True),
    OwnedTable("billing.Receivable", "receivables", is_kept=True),
    # The revenue of past months is computed from these.
    OwnedTable(
        "billing.BillingAccount",
        "billing details",
        hidden=("vat_error",),
        is_kept=True,
        cleared=dict.fromkeys(DETAILS, "") | {"cc_emails": []} | NO_VAT_CHECK,
    ),
    OwnedTable(
        "billing.Resource", "resources", is_kept=True, cleared={"name": "Deleted", "tags": {}, "measure_due_at": None}
    ),
    OwnedTable("billing.UsageSpan", "usage spans", is_kept=True),
    OwnedTable("billing.FoldedUsage", "daily usage", is_kept=True),
    OwnedTable("billing.InstanceCounter", "", is_kept=True),
    OwnedTable("billing.InstanceCount", "instance counts", is_kept=True),
    OwnedTable("billing.LateCount", "late instance counts", is_kept=True),
    OwnedTable("billing.InstanceGap", "instance gaps", is_kept=True),
    OwnedTable("billing.Subscription", "subscriptions", is_kept=True),
    OwnedTable("billing.PastSubscription", "past subscriptions", is_kept=True),
    OwnedTable("billing.Redemption", "coupon redemptions", is_kept=True),
    OwnedTable("billing.PriceBook", "price books", is_kept=True),
    OwnedTable("billing.Price", "prices", "book__organization", is_kept=True),
    # A function of the database pseudonymizes it.
    OwnedTable("tenants.AuditEvent", "audit events", is_kept=True),
    OwnedTable("tenants.Closure", "closures", is_kept=True, cleared={"reason": ""}),
    OwnedTable(
        "tenants.Organization",
        "organization",
        "pk",
        is_kept=True,
        cleared={"name": "Closed organization", "first_owner_id": None, "support_until": None},
    ),
)

ACCOUNT_TABLES = (
    OwnedTable("tenants.Login", "logins", "membership__user", hidden=_LOGIN_DIGESTS),
    OwnedTable("provisioning.AlertSubscription", "alert subscriptions", "membership__user"),
    OwnedTable("provisioning.TaskSubscription", "task subscriptions", "membership__user"),
    OwnedTable("tenants.GroupMember", "group members", "membership__user"),
    OwnedTable("tenants.Membership", "memberships", "user", hidden=_LINK_DIGESTS),
    OwnedTable("tenants.ScimUser", "directory users", "user"),
    OwnedTable("tenants.FormerAddress", "former addresses", "account_id", hidden=_LEAVER_DIGESTS),
    OwnedTable("tenants.OutgoingMail", "", "user"),
    OwnedTable("tenants.OperatorToken", "", "owner"),
    OwnedTable("tenants.IdempotencyRecord", "", "principal_id"),
    OwnedTable("account.EmailConfirmation", "", "email_address__user"),
    OwnedTable("account.EmailAddress", "addresses", "user"),
    OwnedTable("mfa.Authenticator", "second factors", "user", hidden=("data",)),
    OwnedTable("socialaccount.SocialToken", "", "account__user"),
    OwnedTable("socialaccount.SocialAccount", "company sign-ins", "user"),
    OwnedTable("usersessions.UserSession", "sessions", "user", hidden=("session_key", "data")),
    OwnedTable("admin.LogEntry", "", "user"),
    OwnedTable("tenants.User_groups", "", "user"),
    OwnedTable("tenants.User_user_permissions", "", "user"),
    OwnedTable("tenants.User", "account", "pk", hidden=("password",)),
    OwnedTable("tenants.AuditEvent", "audit events", "actor_id", is_kept=True),
    OwnedTable("tenants.Closure", "closures", "account_id", is_kept=True, cleared={"reason": ""}),
)

# Columns in rows of others that may have a person's address. It becomes a pseudonym.
MENTIONS = (
    ("tenants.Invitation", "invited_by"),
    ("tenants.Credential", "created_by"),
    ("tenants.Departure", "email"),
    ("tenants.Organization", "suspension_reason"),
    ("tenants.Closure", "reason"),
    ("tenants.IdempotencyRecord", "body"),
    ("provisioning.Cluster", "suspension_reason"),
    ("provisioning.Operation", "actor_label"),
    ("provisioning.Orphan", "reason"),
    ("provisioning.SanctionCase", "hold_reason"),
    ("provisioning.SuspensionSchedule", "confirmed_by"),
    ("admin.LogEntry", "object_repr"),
)
