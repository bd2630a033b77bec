"""Tells the view who has cancelled all of a process's instances. The view may lag, so no caller waits for it."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.cancellations import REPORT_ROUTE, CancellationReport
from flowplane_engine.protocol.messages import REST_TARGET, ClientRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import AskView

_MAX_WAITING: Final = 100
# The reports share a queue with the clients' searches.
_AT_ONCE: Final = 2
_PAUSE_SECONDS: Final = 5.0


class CancellationReporter:
    """Keeps the reports in memory while the view is unavailable."""

    def __init__(self, view: AskView | None) -> None:
        self._view = view
        self._tasks = BackgroundTasks()
        self._senders = asyncio.Semaphore(_AT_ONCE)
        self._waiting = 0

    def add(self, report: CancellationReport) -> None:
        """Send a report soon."""
        if self._view is not None and self._waiting < _MAX_WAITING:
            self._waiting += 1
            self._tasks.start(self._send(self._view, msgspec.json.encode(report)))

    async def _send(self, view: AskView, body: bytes) -> None:
        try:
            async with self._senders:
                while True:
                    with suppress(Refused):
                        call = ClientRequest("POST", f"{REST_TARGET}?", body, None, rest_route=REPORT_ROUTE)
                        if (await view(call)).status != HTTPStatus.SERVICE_UNAVAILABLE:
                            return
                    await asyncio.sleep(_PAUSE_SECONDS)
        finally:
            self._waiting -= 1
