"""Names for keys that can be stored and shown."""

from __future__ import annotations

import hashlib

from django.conf import settings

FINGERPRINT_LENGTH = 8


def fingerprint_of(key: str) -> str:
    """Return the beginning of what `printf %s KEY | sha256sum` prints."""
    return hashlib.sha256(key.encode()).hexdigest()[:FINGERPRINT_LENGTH]


def list_master_fingerprints() -> list[str]:
    """Return the fingerprints of the master keys, beginning with the one that encrypts."""
    return [fingerprint_of(key) for key in settings.MASTER_KEYS]
