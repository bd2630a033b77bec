"""The access tokens that a cluster has fetched for clients that use HTTP Basic.

Each token is kept under a hash of the client's id and secret, and is encrypted with them. So neither the file nor a
message to another node contains anything that opens the cluster. Secrets are long and random, so a fast hash is enough.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.encryption import Cipher
from flowplane_engine.support.files import write_privately

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

logger = logging.getLogger(__name__)

MAX_KEPT_TOKENS: Final = 1000


class KeptToken(msgspec.Struct, frozen=True):
    """An encrypted token, and the hash of the credentials that open it."""

    digest: str
    encrypted: bytes
    fetched_ms: int
    renew_ms: int


def hash_credentials(credentials: str) -> str:
    """Return the hash of `ID:SECRET`."""
    # Without the prefix, the hash of a long text would be the key that HMAC derives from that text.
    return hashlib.sha256(f"kept token {credentials}".encode()).hexdigest()


class KeptTokens:
    """The newest token of each secret. An expired one stays, as the proof that its secret was valid."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / "kept-tokens"
        self._writing = asyncio.Lock()
        self._decrypted: dict[KeptToken, str] = {}
        self.by_digest: dict[str, KeptToken] = {}
        try:
            self.by_digest = msgspec.json.decode(self._file.read_bytes(), type=dict[str, KeptToken])
        except FileNotFoundError:
            pass
        except OSError, msgspec.MsgspecError, UnicodeError:
            logger.error("kept_tokens_unreadable")

    def decrypt(self, kept: KeptToken, credentials: str) -> str:
        """Return the token that was found under the hash of these credentials, or "" if it is damaged."""
        if kept not in self._decrypted:
            self._decrypted[kept] = (Cipher([credentials]).decrypt(kept.digest, kept.encrypted) or b"").decode()
        return self._decrypted[kept]

    async def keep(self, credentials: str, token: str, lifetime_seconds: float) -> None:
        """Keep a new token, which is due for renewal after half of its lifetime."""
        digest = hash_credentials(credentials)
        fetched_ms = read_wall_ms()
        renew_ms = fetched_ms + int(lifetime_seconds * 1000 / 2)
        if earlier := self.by_digest.get(digest):
            # That token may come from a node whose clock is ahead.
            fetched_ms = max(fetched_ms, earlier.fetched_ms + 1)
        encrypted = Cipher([credentials]).encrypt(digest, token.encode())
        await self.merge([KeptToken(digest, encrypted, fetched_ms, renew_ms)])

    async def merge(self, tokens: Iterable[KeptToken]) -> None:
        """Add the tokens that are newer than this node's. They serve even if the disk does not take them."""
        own = self.by_digest
        news = {it.digest: it for it in tokens if it.digest not in own or own[it.digest].fetched_ms < it.fetched_ms}
        if not news:
            return
        newest = sorted((own | news).values(), key=lambda kept: kept.fetched_ms)[-MAX_KEPT_TOKENS:]
        self.by_digest = {kept.digest: kept for kept in newest}
        self._decrypted.clear()
        try:
            async with self._writing:
                await asyncio.to_thread(write_privately, self._file, msgspec.json.encode(self.by_digest))
        except OSError as error:
            logger.error("kept_tokens_not_stored reason=%s", error.strerror)
