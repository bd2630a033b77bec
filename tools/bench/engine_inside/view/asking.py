"""Asks a view as its process does, so that routes which wait work too."""

from __future__ import annotations

import asyncio
import json
import time
from typing import TYPE_CHECKING, Any, NamedTuple

from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.view.dispatch import respond_later

if TYPE_CHECKING:
    from flowplane_engine.view.app import View


class TimedAnswer(NamedTuple):
    """A view's answer. The times leave out the start of the event loop and the parsing."""

    content: Any
    wall_ms: float
    cpu_ms: float


def ask(view: View, target: str, scopes: frozenset[str] | None = None) -> TimedAnswer:
    """Send a GET request. Raises `RuntimeError` if the view refuses it."""
    return asyncio.run(_ask(view, ClientRequest("GET", target, b"", scopes)))


async def _ask(view: View, request: ClientRequest) -> TimedAnswer:
    wall_before = time.perf_counter()
    cpu_before = time.process_time()
    response = await respond_later(view, request)
    cpu_ms = (time.process_time() - cpu_before) * 1000
    wall_ms = (time.perf_counter() - wall_before) * 1000
    if response.detail:
        raise RuntimeError(f"{request.target} has failed. {response.detail}")
    return TimedAnswer(json.loads(response.body), wall_ms, cpu_ms)
