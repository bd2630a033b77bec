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


def sign(secret: str, message_id: str, seconds: int, body: bytes) -> dict[str, str]:
    """Return a request's headers."""
    key = base64.b64decode(secret.removeprefix(_SECRET_PREFIX))
    signature = base64.b64encode(hmac.digest(key, f"{message_id}.{seconds}.".encode() + body, "sha256"))
    return {
        "webhook-id": message_id,
        "webhook-timestamp": str(seconds),
        "webhook-signature": f"v1,{signature.decode()}",
    }
