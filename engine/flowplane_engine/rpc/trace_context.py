"""Passes a request's header `traceparent` to its handler, which gets only the request's message."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

# As the client has sent it, so it may be invalid.
TRACEPARENT: Final = ContextVar("traceparent", default="")
