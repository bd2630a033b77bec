"""Signs requests as Standard Webhooks defines."""

from __future__ import annotations

import base64
import hmac
import secrets
from typing import Final

_SECRET_PREFIX: Final = "whsec_"  # noqa: S105 - not a secret
_SECRET_BYTES: Final = 32


def make_secret() -> str:
    """Return a new secret."""
    return _SECRET_PREFIX + base64.b64encode(secrets.token_bytes(_SECRET_BYTES)).decode()


def sign(secret: str, message_id: str, seconds: int, body: bytes, *, previous_secret: str = "") -> dict[str, str]:
    """Return a request's headers. During a rotation, `previous_secret` adds a second signature."""
    content = f"{message_id}.{seconds}.".encode() + body
    signatures = _make_signature(secret, content)
    if previous_secret:
        signatures += f" {_make_signature(previous_secret, content)}"
    return {"webhook-id": message_id, "webhook-timestamp": str(seconds), "webhook-signature": signatures}


def _make_signature(secret: str, content: bytes) -> str:
    key = base64.b64decode(secret.removeprefix(_SECRET_PREFIX))
    digest = hmac.digest(key, content, "sha256")
    return f"v1,{base64.b64encode(digest).decode()}"
