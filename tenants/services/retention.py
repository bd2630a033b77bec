"""Deletes rows that have served their purpose. docs/retention.md lists the periods."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Coalesce, Now

from tenants.models import CacheEntry, Invitation, OutgoingMail

# An operator can still answer "why did I get no mail?", and an old link can still say why it does not work.
KEEP_FOR = timedelta(days=30)

# A large backlog goes over several calls, so that it does not hold up the clock's other tasks.
BATCH = 2000


def delete_expired() -> int:
    """Delete one batch of each kind and return the number of rows. Needs the system role; clocks may overlap."""
    cutoff = Now() - KEEP_FOR
    invitations = Invitation.objects.alias(ended_at=Coalesce("accepted_at", "revoked_at", "expires_at"))
    expired = (
        OutgoingMail.objects.filter(due_at=None, created_at__lt=cutoff),
        invitations.filter(ended_at__lt=cutoff),
        Session.objects.filter(expire_date__lt=Now()),
        UserSession.objects.filter(~Exists(Session.objects.filter(pk=OuterRef("session_key")))),
        CacheEntry.objects.filter(expires__lt=Now()),
    )
    return sum(_delete_batch(rows) for rows in expired)


@transaction.atomic
def _delete_batch(rows: QuerySet[Any]) -> int:
    # A request may be renewing a locked row.
    keys = list(rows.select_for_update(skip_locked=True).values_list("pk", flat=True)[:BATCH])
    return rows.filter(pk__in=keys).delete()[0]
