"""Reads what an OAuth token endpoint returns."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Final

from flowplane_engine.view.outbound.errors import RemoteFailed

_MAX_TOKEN_LENGTH: Final = 16_000
_TOKEN_SECONDS: Final = 300.0
_USED_SHARE_OF_LIFETIME: Final = 0.8


def read_token(answer: object) -> tuple[str, float]:
    """Return the token in a decoded body, and the monotonic time at which to renew it. Raises `RemoteFailed`."""
    members = answer if isinstance(answer, dict) else {}
    seconds = _TOKEN_SECONDS
    value = members.get("access_token")
    if not isinstance(value, str) or not 0 < len(value) <= _MAX_TOKEN_LENGTH:
        raise RemoteFailed("Its response has no access_token.")
    with suppress(ValueError):
        seconds = float(str(members.get("expires_in")))
    return value, time.monotonic() + max(0, seconds) * _USED_SHARE_OF_LIFETIME
