"""Deletes expired rows. docs/admin/retention.md lists the retention periods."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from allauth.socialaccount.models import SocialAccount
from allauth.usersessions.models import UserSession
from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX
from django.contrib.sessions.models import Session
from django.db import connection, transaction
from django.db.models import Case, Exists, OuterRef, QuerySet, UUIDField, When
from django.db.models.functions import Cast, Coalesce, Now

from tenants.models import (
    AuditEvent,
    CacheEntry,
    Credential,
    Invitation,
    Login,
    Membership,
    OutgoingMail,
    ScimToken,
    ScimUser,
    User,
    Webhook,
    WebhookDelivery,
)
from tenants.periodic import skip_locked
from tenants.services.departures import HANDED_OVER, REVEALING, REVEALING_SETTINGS

# Long enough for operators to investigate missing mail, and for old links to explain why they no longer work.
KEEP_FOR = timedelta(days=30)

# A large backlog is spread over several calls, so that each transaction stays short.
BATCH = 2000
EVENT_BATCH = 20_000


def delete_expired() -> int:
    """Delete one batch of each kind and return the row count. Needs the system role. Safe to run concurrently."""
    cutoff = Now() - KEEP_FOR
    invitations = Invitation.objects.alias(ended_at=Coalesce("accepted_at", "revoked_at", "expires_at"))
    expired = (
        OutgoingMail.objects.filter(due_at=None, created_at__lt=cutoff),
        invitations.filter(ended_at__lt=cutoff),
        Session.objects.filter(expire_date__lt=Now()),
        UserSession.objects.filter(~Exists(Session.objects.filter(pk=OuterRef("session_key")))),
        Login.objects.filter(expires_at__lt=Now()),
        WebhookDelivery.objects.filter(created_at__lt=cutoff),
        _unclaimed_accounts().filter(date_joined__lt=cutoff),
        CacheEntry.objects.filter(expires__lt=Now()),
    )
    return sum(delete_batch(rows) for rows in expired)


def delete_old_events(cutoff: datetime, clusters: QuerySet[Any]) -> int:
    """Delete one batch of the audit events before a time, except those that decisions still depend on.

    `clusters` are those that still exist.
    """
    events: QuerySet[Any] = AuditEvent.objects.filter(at__lt=cutoff)
    own_backups = AuditEvent.objects.filter(
        organization=None, action__in=("installation.backed_up", "installation.restored")
    )
    # A removal keeps a person from returning through company sign-in. A closure empties its changes.
    events = events.exclude(action="member.removed", changes__has_key="email")
    events = events.exclude(pk__in=own_backups.order_by("-at").values("pk")[:1])
    revealing = (*REVEALING, HANDED_OVER)
    # A departure finds a person's credentials through these, and a closure the account's earlier addresses.
    needed: list[tuple[QuerySet[Any], tuple[str, ...]]] = [
        (Credential.objects.filter(revoked_at=None), revealing),
        (Webhook.objects.all(), revealing),
        (ScimToken.objects.all(), revealing),
        (clusters, (*REVEALING_SETTINGS, HANDED_OVER)),
        (User.objects.all(), ("account.created", "account.address_confirmed", "account.address_released")),
    ]
    for targets, actions in needed:
        # Only these actions' targets are sure to be UUIDs.
        key = Case(When(action__in=actions, then=Cast("target_id", UUIDField())))
        events = events.alias(target_key=key).filter(~Exists(targets.filter(pk=OuterRef("target_key"))))
    with connection.cursor() as cursor:
        ids = list(events.values_list("pk", flat=True)[:EVENT_BATCH])
        cursor.execute("SELECT tenants_delete_old_events(%s::uuid[])", [ids])
        return int(cursor.fetchone()[0])


def _unclaimed_accounts() -> QuerySet[User]:
    """Select the accounts that a directory has created and forgotten. Nobody knows of them, so nobody closes them."""
    is_unrelated = (~Exists(it.objects.filter(user=OuterRef("pk"))) for it in (Membership, ScimUser, SocialAccount))
    unused = User.objects.filter(last_login=None, password__startswith=UNUSABLE_PASSWORD_PREFIX)
    return unused.filter(*is_unrelated, is_active=True, is_staff=False, closes_at=None)


@transaction.atomic
def delete_batch(rows: QuerySet[Any]) -> int:
    """Delete the first of these rows, and return how many rows that took with it."""
    # A request may be renewing a locked row.
    keys = list(skip_locked(rows, for_deletion=True).values_list("pk", flat=True)[:BATCH])
    return rows.filter(pk__in=keys).delete()[0]
