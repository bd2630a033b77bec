"""Lets a request take effect once, also if a double click sends it twice."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from functools import wraps
from hashlib import blake2b
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.contract.requests import Refused
from flowplane_engine.queries.request import FeatureRequest, ReadSide

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.running.schemas import Repeatable

_REMEMBERED: Final = 1000
_UNKNOWN: Final = "This request was sent before, and may have taken effect. Check that before you make a new one."


@dataclass(slots=True)
class FirstAttempt:
    """What has become of a request. Its result holds only keys, so there is nothing to erase."""

    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    was_sent: bool = False
    result: object = None


class _View(ReadSide, Protocol):
    attempts: dict[str, FirstAttempt]


RunRequest: TypeAlias = FeatureRequest[_View]


def identify(body: Repeatable) -> str:
    """Return a digest of a request, or "" without an id. A form that is edited and sent again is a new request."""
    return body.request_id and blake2b(msgspec.json.encode(body), digest_size=16).hexdigest()


def once(handler: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    """Decorate a handler, so that a repeat gets the first result."""

    @wraps(handler)
    async def handle(request: RunRequest, body: Repeatable) -> Any:
        if not body.request_id:
            return await handler(request, body)
        attempts = request.view.attempts
        first = attempts.setdefault(f"{handler.__name__} {request.name[:20]} {identify(body)}", FirstAttempt())
        if len(attempts) > _REMEMBERED:
            del attempts[next(iter(attempts))]
        async with first.lock:
            if not first.was_sent:
                first.was_sent = True
                try:
                    first.result = await handler(request, body)
                except Refused as refusal:
                    first.was_sent = refusal.status >= HTTPStatus.INTERNAL_SERVER_ERROR
                    raise
            if first.result is None:
                raise Refused(_UNKNOWN, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
            return first.result

    return handle
