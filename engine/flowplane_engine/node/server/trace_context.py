"""Passes a request's headers `traceparent` and `Idempotency-Key` to its handler, which gets only its message."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

# This is the value that the client has sent, so it may be invalid.
TRACEPARENT: Final = ContextVar("traceparent", default="")
IDEMPOTENCY_KEY: Final = ContextVar("idempotency_key", default="")
