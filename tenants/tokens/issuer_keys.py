"""The public keys of the issuers that trust rules name."""

from __future__ import annotations

import json
import threading
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from time import monotonic
from typing import Any

from joserfc.errors import JoseError
from joserfc.jwk import import_key

from common import pools
from common.errors import Temporary
from tenants import outbound

MAX_KEYS = 20
MAX_KEY_BYTES = 2000
FRESH_SECONDS = 600
# Anybody can present an unknown key id.
RETRY_SECONDS = 30
# While the issuer does not respond.
STALE_SECONDS = 3600
_FETCH_SECONDS = 3
_MIN_MODULUS_LENGTH = 342  # 2,048 bits in Base64
_MEMBERS = ("kty", "kid", "n", "e", "crv", "x", "y")


@dataclass(slots=True)
class _Known:
    keys: list[dict[str, str]] = field(default_factory=list)
    fetched_at: float = float("-inf")
    tried_at: float = float("-inf")
    error: str = "Flowplane is still fetching them."
    lock: threading.Lock = field(default_factory=threading.Lock)

    @property
    def is_expired(self) -> bool:
        return monotonic() - self.fetched_at > STALE_SECONDS

    def needs_fetch(self, kid: object) -> bool:
        has_key = any(kid in (None, it.get("kid")) for it in self.keys)
        is_current = has_key and monotonic() - self.fetched_at < FRESH_SECONDS
        return not is_current and monotonic() - self.tried_at > RETRY_SECONDS


def read_key_set(document: Any) -> list[dict[str, str]]:
    """Return the usable keys of a JWK set. Raises `ValueError`."""
    entries = document.get("keys") if isinstance(document, dict) else None
    if not isinstance(entries, list) or not all(isinstance(it, dict) for it in entries):
        raise ValueError('A key set is a JSON object such as {"keys": […]}.')
    if len(entries) > MAX_KEYS:
        raise ValueError(f"A key set can have at most {MAX_KEYS} keys.")
    if any("d" in it or "k" in it for it in entries):
        raise ValueError("The key set contains a private key. Use only the public ones.")
    keys = [{name: it[name] for name in _MEMBERS if name in it} for it in entries if it.get("use", "sig") == "sig"]
    if usable := list(filter(_is_usable, keys)):
        return usable
    raise ValueError("The key set has no signing key that is EC, or RSA with at least 2,048 bits.")


def fetch_keys(issuer: str, kid: object) -> list[dict[str, str]]:
    """Return an issuer's keys, which each process remembers. Raises `Temporary`."""
    known = _known_of(issuer)
    if known.needs_fetch(kid):
        with suppress(pools.NoSlot):
            # The wait for another request's fetch needs a slot too.
            pools.enter(pools.OUTSIDE_SERVERS, is_read=True, may_wait=known.is_expired)
            with known.lock:
                if known.needs_fetch(kid):
                    _refresh(issuer, known)
    if known.is_expired:
        raise Temporary(f"The issuer's keys are not available. {known.error} A trust rule can also hold the key set.")
    return known.keys


@lru_cache(maxsize=256)
def _known_of(_issuer: str) -> _Known:
    return _Known()


def _refresh(issuer: str, known: _Known) -> None:
    try:
        metadata = outbound.fetch_json(f"{issuer}/.well-known/openid-configuration", seconds=_FETCH_SECONDS)
        url = str(metadata.get("jwks_uri"))
        if str(metadata.get("issuer")).rstrip("/") != issuer or not url.startswith("https://"):
            raise ValueError("Its metadata names another issuer, or no jwks_uri with https://.")
        known.keys, known.fetched_at = read_key_set(outbound.fetch_json(url, seconds=_FETCH_SECONDS)), monotonic()
    except (outbound.OutboundFailed, ValueError) as error:
        known.error = str(error)
    known.tried_at = monotonic()


def _is_usable(key: dict[str, Any]) -> bool:
    if not all(isinstance(it, str) and it.isprintable() for it in key.values()) or len(json.dumps(key)) > MAX_KEY_BYTES:
        return False
    if key.get("kty") == "EC" or (key.get("kty") == "RSA" and len(key.get("n", "")) >= _MIN_MODULUS_LENGTH):
        with suppress(JoseError, ValueError, KeyError):
            import_key(key)
            return True
    return False
