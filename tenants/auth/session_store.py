"""Sessions that keep their id when the key that signs them changes.

Django would give such a session a new id. That signs out parallel requests, and detaches the session from the row
through which its user or organization can end it.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import Any

from django.conf import settings
from django.contrib.auth import HASH_SESSION_KEY, SESSION_KEY
from django.contrib.sessions.backends import db
from django.contrib.sessions.models import Session
from django.core import signing
from django.db.models.functions import Now
from django.utils.crypto import constant_time_compare

from tenants.models import User


class SessionStore(db.SessionStore):
    """Django requires this name, and signs it with each session."""

    def load(self) -> dict[str, Any]:
        """Return the session as the current key would have signed it. During a rotation, that takes a further query."""
        content: dict[str, Any] = super().load()
        if not settings.SECRET_KEY_FALLBACKS or HASH_SESSION_KEY not in content:
            return content
        user = User.objects.filter(pk=content[SESSION_KEY]).first()
        stored = content[HASH_SESSION_KEY]
        if user and any(constant_time_compare(stored, earlier) for earlier in user.get_session_auth_fallback_hash()):
            content[HASH_SESSION_KEY] = user.get_session_auth_hash()
            self.modified = True
        return content


def count_earlier_sessions() -> Counter[str]:
    """Count the unexpired sessions that each earlier key has signed."""
    counts: Counter[str] = Counter()
    sessions = Session.objects.filter(expire_date__gt=Now()).values_list("session_data", flat=True)
    for key in settings.SECRET_KEY_FALLBACKS:
        signer = signing.TimestampSigner(key=key, salt=SessionStore().key_salt, fallback_keys=[])
        for signed in sessions:
            with suppress(signing.BadSignature):
                signer.unsign(signed)
                counts[key] += 1
    return counts
