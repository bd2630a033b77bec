"""When a webhook's message is sent again, and how a receiver is probed. Each program has its own queue."""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

from flowplane_shared.backoff import Backoff

WEBHOOK_BACKOFF: Final = Backoff(5, 900)
# After these statuses the same request may succeed later, so they do not count as rejections.
TEMPORARY_STATUSES: Final = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS, *range(500, 600))
# Slack checks the URL before it parses the body, so broken JSON tests the URL and posts nothing.
SLACK_PROBE_BODY: Final = b"{"

_RETRY_SECONDS: Final = 24 * 3600
# A receiver that rejects one message may take the next, which waits behind it.
_MAX_REJECTIONS: Final = 5


def should_give_up(rejections: int, age_seconds: float) -> bool:
    """Return whether a message that has just failed gets no further attempt."""
    return rejections >= _MAX_REJECTIONS or age_seconds >= _RETRY_SECONDS


def rejects_only_probe_body(status: int, body: bytes) -> bool:
    """Return whether the response to `SLACK_PROBE_BODY` rejects the broken JSON, and says nothing against the URL."""
    return status == HTTPStatus.BAD_REQUEST and b"invalid_token" not in body
