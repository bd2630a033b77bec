"""How a node learns the sender keys from the active view."""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec

KEY_PREFIX: Final = "fpe_"


class ReadSenderKeys(msgspec.Struct, tag="ReadSenderKeys"):
    """Asks for the `KeyDigests`, without the keys of revoked token versions."""

    revoked_below_version: int = 0


class KeyDigests(msgspec.Struct, frozen=True):
    """Those of all sender keys."""

    active: frozenset[str] = frozenset()
    paused: frozenset[str] = frozenset()


def digest_key(key: str) -> str:
    """Return what is stored of a key. It is random and long, so it needs neither a salt nor a slow hash."""
    return hashlib.sha256(key.encode()).hexdigest()
