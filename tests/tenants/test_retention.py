"""Retention deletes expired rows and keeps all others."""

from __future__ import annotations

from datetime import timedelta

import pytest
from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from django.db.models import Model
from django.utils import timezone

from tenants.models import AuditEvent, CacheEntry, OutgoingMail
from tenants.services import retention
from tests.factories import Person, make_invitation


def make_rows(person: Person, key: str, margin: timedelta) -> list[Model]:
    expiry = timezone.now() + margin
    ended = expiry - timedelta(days=30)
    return [
        *(OutgoingMail.objects.create(created_at=ended, due_at=None, sent_at=at) for at in (ended, None)),
        *(
            make_invitation(person.organization, **{end: ended})[0]
            for end in ("accepted_at", "revoked_at", "expires_at")
        ),
        Session.objects.create(session_key=key, expire_date=expiry),
        UserSession.objects.create(user=person.user, session_key=key, ip="192.0.2.1"),
        CacheEntry.objects.create(cache_key=key, expires=expiry),
    ]


def test_only_expired_rows_are_deleted_in_batches(alice: Person, monkeypatch: pytest.MonkeyPatch) -> None:
    long_ago = timezone.now() - timedelta(days=4000)
    expired, kept = make_rows(alice, "old", -timedelta(hours=1)), make_rows(alice, "new", timedelta(hours=1))
    kept += [OutgoingMail.objects.create(created_at=long_ago), AuditEvent.objects.create(at=long_ago)]
    monkeypatch.setattr(retention, "BATCH", 2)
    assert [retention.delete_expired() for _ in range(3)] == [7, 1, 0]
    assert [row for row in expired + kept if type(row)._default_manager.filter(pk=row.pk).exists()] == kept
