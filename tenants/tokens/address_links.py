"""The key in the link that proves a member's company address."""

from __future__ import annotations

from datetime import timedelta
from secrets import token_hex
from uuid import UUID

from django.core import signing

LIFETIME = timedelta(hours=1)
_SALT = "company-address"


def sign_address_link(membership_id: UUID | str) -> str:
    """Return a key that works for this membership only. No two are equal, because each can be used once."""
    return signing.dumps([str(membership_id), token_hex(8)], salt=_SALT)


def is_address_link_valid(key: str, membership_id: UUID) -> bool:
    """Return whether the key was signed for this membership within the `LIFETIME`."""
    try:
        return bool(signing.loads(key, salt=_SALT, max_age=LIFETIME)[0] == str(membership_id))
    except signing.BadSignature:
        return False
