"""The operator site's read-only pages: invitations, credentials, closures, audit events, keys and mails."""

from __future__ import annotations

from django.contrib import admin
from django.utils.html import format_html_join

from tenants.admin.base import OperatorAdmin, ReadOnlyInline
from tenants.admin.display import link, page_of
from tenants.admin.lists import RecentValuesFilter
from tenants.models import AuditEvent, Closure, Credential, CredentialSecret, Invitation, OutgoingMail, SigningKey, User


@admin.register(Invitation)
class InvitationAdmin(OperatorAdmin):
    """Invitations, without their token digests."""

    list_display = ("email", "organization", "role", "created_at", "expires_at", "accepted_at", "revoked_at")
    list_filter = ("role",)
    search_fields = ("email", "organization__name")
    list_select_related = ("organization",)
    exclude = ("token_digest",)


class SecretInline(ReadOnlyInline):
    """A credential's secrets. Only their prefixes can be shown."""

    model = CredentialSecret
    fields = readonly_fields = ("prefix", "created_at", "last_used_at", "revoked_at")


@admin.register(Credential)
class CredentialAdmin(OperatorAdmin):
    """Cluster and API credentials."""

    list_display = ("name", "client_id", "organization", "audience", "last_used_at", "disabled_at", "revoked_at")
    list_filter = (("audience", admin.EmptyFieldListFilter), ("revoked_at", admin.EmptyFieldListFilter))
    search_fields = ("name", "client_id", "organization__name")
    list_select_related = ("organization", "audience")
    inlines = (SecretInline,)


@admin.register(Closure)
class ClosureAdmin(OperatorAdmin):
    """Closures. They begin and are undone on the page of their organization or user."""

    list_display = ("__str__", "organization", "state", "undo_until", "waits_for", "completed_at")
    list_filter = ("state",)
    search_fields = ("organization__name", "organization__id", "account_id")
    list_select_related = ("organization",)
    ordering = ("-created_at",)
    exclude = ("report", "is_by_operator")
    readonly_fields = ("requested_by", "links")

    def requested_by(self, row: Closure) -> str:
        """Say who can undo it."""
        if row.is_for_debt:
            return "The service rules, for an unpaid debt"
        return "An operator" if row.is_by_operator else "The customer"

    @admin.display(description="see also")
    def links(self, row: Closure) -> str:
        """Link to the page that the customer sees, and to an account that still exists."""
        user = User.objects.filter(pk=row.subject_id).first()
        links = [link(row.report_path, "Report"), *([link(page_of(user), user)] if user else [])]
        return format_html_join(" · ", "{}", zip(links))


@admin.register(AuditEvent)
class AuditEventAdmin(OperatorAdmin):
    """The audit trail, which is read-only even for operators."""

    list_display = ("at", "organization", "actor_kind", "actor_label", "action", "target_kind", "target_id")
    list_filter = ("at", *((name, RecentValuesFilter) for name in ("actor_kind", "target_kind", "action")))
    search_fields = ("actor_label", "action", "target_id", "request_id", "organization__name")
    list_select_related = ("organization",)
    ordering = ("-at", "-id")


@admin.register(SigningKey)
class SigningKeyAdmin(OperatorAdmin):
    """Ids and dates of signing keys. The encrypted private key is never rendered."""

    list_display = fields = ("kid", "created_at", "activates_at", "retires_at")
    ordering = ("-activates_at",)


@admin.register(OutgoingMail)
class OutgoingMailAdmin(OperatorAdmin):
    """Kind and recipient of sent and unsent mails, never their content."""

    list_display = ("kind", "address", "created_at", "due_at", "attempts", "sent_at", "refused_at")
    list_filter = ("kind", ("sent_at", admin.EmptyFieldListFilter))
    search_fields = ("address",)
    ordering = ("-created_at",)
