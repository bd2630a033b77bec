"""Tells the change log which request is changing a setting. The view's own changes have none, and are not logged."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.protocol.requests import Request

CHANGING_REQUEST: Final[ContextVar[Request | None]] = ContextVar("changing_request", default=None)


@contextmanager
def changing_for(request: Request | None) -> Iterator[None]:
    """Attribute the block's changes to a request, or to the view itself."""
    token = CHANGING_REQUEST.set(request)
    try:
        yield
    finally:
        CHANGING_REQUEST.reset(token)
