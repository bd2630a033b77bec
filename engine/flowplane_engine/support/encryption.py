"""Encrypts settings, because their secrets reach other nodes and the backup store."""

from __future__ import annotations

import hmac
import os
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

_ID_BYTES: Final = 8
_HEADER_BYTES: Final = _ID_BYTES + 12


class Cipher:
    """An encrypted value is its key's id, a nonce, and the output of AES-256-GCM. The library is loaded at first use.

    Attributes:
        key_id: the id of the first key, which encrypts. All keys can decrypt.
        key_ids: the ids of all keys.
    """

    def __init__(self, secrets: Sequence[str]) -> None:
        self.replace_keys(secrets)

    def replace_keys(self, secrets: Sequence[str]) -> None:
        """Use these keys from now on."""
        self._keys = {_derive(it, b"key id")[:_ID_BYTES]: _derive(it, b"sealing key") for it in secrets}
        self.key_id = next(iter(self._keys))
        self.key_ids = frozenset(self._keys)

    def encrypt(self, name: str, content: bytes) -> bytes:
        """Return a value that can be decrypted only under this name."""
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: PLC0415

        nonce = os.urandom(_HEADER_BYTES - _ID_BYTES)
        return self.key_id + nonce + AESGCM(self._keys[self.key_id]).encrypt(nonce, content, name.encode())

    def decrypt(self, name: str, value: bytes) -> bytes | None:
        """Return a value's content, or None if it was changed or another key has encrypted it."""
        from cryptography.exceptions import InvalidTag  # noqa: PLC0415
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: PLC0415

        try:
            cipher = AESGCM(self._keys[key_id_of(value)])
            return cipher.decrypt(value[_ID_BYTES:_HEADER_BYTES], value[_HEADER_BYTES:], name.encode())
        except KeyError, InvalidTag, ValueError:
            return None

    def is_current(self, value: bytes) -> bool:
        """Return whether the first key has encrypted a value."""
        return value.startswith(self.key_id)


def key_id_of(value: bytes) -> bytes:
    """Return the id of the key that has encrypted a value. It reveals nothing about the key."""
    return value[:_ID_BYTES]


def _derive(secret: str, purpose: bytes) -> bytes:
    return hmac.digest(os.fsencode(secret), purpose, "sha256")
