"""Passes a request's `traceparent`, `Idempotency-Key` and author to its handler, which gets only its message."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

# This is the value that the client has sent, so it may be invalid.
TRACEPARENT: Final = ContextVar("traceparent", default="")
IDEMPOTENCY_KEY: Final = ContextVar("idempotency_key", default="")
# The subject of the token, for the change log. Only a request that deploys or changes a setting has it.
AUTHOR_ID: Final = ContextVar("author_id", default="")
