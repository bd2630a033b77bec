"""Deletes expired rows. docs/admin/retention.md lists the retention periods."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from allauth.socialaccount.models import SocialAccount
from allauth.usersessions.models import UserSession
from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX
from django.contrib.sessions.models import Session
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Coalesce, Now

from tenants.models import CacheEntry, Invitation, Login, Membership, OutgoingMail, ScimUser, User, WebhookDelivery

# Long enough for operators to investigate missing mail, and for old links to explain why they no longer work.
KEEP_FOR = timedelta(days=30)

# A large backlog is spread over several calls, so that it does not delay other periodic tasks.
BATCH = 2000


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
    return sum(_delete_batch(rows) for rows in expired)


def _unclaimed_accounts() -> QuerySet[User]:
    """Select the accounts that a directory has created and forgotten. Nobody knows of them, so nobody closes them."""
    is_unrelated = (~Exists(it.objects.filter(user=OuterRef("pk"))) for it in (Membership, ScimUser, SocialAccount))
    unused = User.objects.filter(last_login=None, password__startswith=UNUSABLE_PASSWORD_PREFIX)
    return unused.filter(*is_unrelated, is_active=True, is_staff=False, closes_at=None)


@transaction.atomic
def _delete_batch(rows: QuerySet[Any]) -> int:
    # A request may be renewing a locked row.
    keys = list(rows.select_for_update(skip_locked=True).values_list("pk", flat=True)[:BATCH])
    return rows.filter(pk__in=keys).delete()[0]
