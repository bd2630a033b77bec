"""Keeps tenants' private keys sealed in a node's own files of settings.

They are opened as a file is read. Replicas and backups, which are sealed whole, therefore need no second rotation.
"""

from __future__ import annotations

import hmac
import os
import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.sealing import Sealer

if TYPE_CHECKING:
    from collections.abc import Sequence

# The node gives its view the result of `derive_secrets` in this variable.
VIEW_SECRETS: Final = "FLOWPLANE_VIEW_SECRETS"
_NAME: Final = "client_key"
_CLEAR: Final = re.compile(rb'(?<="client_key":")-----BEGIN PRIVATE KEY-----[\w+/=\\ -]+\\n(?=")')
# No header can have the line break, so no tenant can have a copied value opened and sent.
_SEALED: Final = re.compile(rb'"client_key":\s*"sealed\\n((?:[0-9a-f]{2})+)"')


def derive_secrets(sealing_keys: Sequence[str]) -> list[str]:
    """Return secrets that open neither the store nor a backup."""
    return [hmac.digest(os.fsencode(it), b"view's files", "sha256").hex() for it in sealing_keys]


def make_view_sealer() -> Sealer:
    """Return the sealer of this view process."""
    return Sealer(os.environ.get(VIEW_SECRETS, "").split(","))


def seal_keys(content: bytes) -> bytes:
    """Return a file's JSON as it is written."""
    return _CLEAR.sub(lambda it: rb"sealed\n" + make_view_sealer().seal(_NAME, it[0]).hex().encode(), content)


def open_keys(content: bytes) -> bytes:
    """Undo `seal_keys`. A key that no secret opens stays as it is, and works again when its secret returns."""

    def open_one(found: re.Match[bytes]) -> bytes:
        key = make_view_sealer().open(_NAME, bytes.fromhex(found[1].decode()))
        return b'"client_key":"%s"' % key if key else found[0]

    return _SEALED.sub(open_one, content)


def has_clear_key(content: bytes) -> bool:
    """Return whether something must not be written as it is."""
    return bool(_CLEAR.search(content))


def has_old_seal(content: bytes) -> bool:
    """Return whether a file depends on another secret than the first."""
    return not all(make_view_sealer().is_current(bytes.fromhex(it.decode())) for it in _SEALED.findall(content))


def is_sealed(key: str) -> bool:
    """Return whether a setting's key could not be opened."""
    return key.startswith("sealed\n")
