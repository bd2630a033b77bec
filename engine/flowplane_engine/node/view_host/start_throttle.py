"""Slows down the calls that start instances while the view lags.

A lag in seconds makes reads wait, and `StartPace` keeps it short. A lag in bytes is far more serious, because the log
might have to be truncated without the view. It slows starts down further, and in the end refuses them.
"""

from __future__ import annotations

import asyncio
from asyncio import sleep
from contextlib import contextmanager
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.errors import Overloaded
from flowplane_engine.node.partitions.backpressure import MAX_YIELD_SECONDS
from flowplane_engine.node.partitions.view_lag import HARMLESS_LAG
from flowplane_engine.node.view_host.history_lag import STUCK_SECONDS
from flowplane_engine.node.view_host.start_pace import StartPace
from flowplane_engine.protocol.roles import Fitness

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Iterator

    from flowplane_engine.node.gateway.commands import Send
    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.partitions.node import Node

_CHECK_SECONDS: Final = 0.1
_LAG_FACT: Final = "view lag"
_SECONDS_FACT: Final = "view lag seconds"
# The time between two starts grows tenfold with each further tenth of lag, until it matches any view's speed.
_MIN_INTERVAL_SECONDS: Final = 0.0002
_TENFOLD_LAG: Final = 0.1
# At this lag, starts are refused. The rest of the log that is kept for the view is for the running instances.
_REFUSING_LAG: Final = 0.9
_MAX_WAIT_SECONDS: Final = 5.0
# This is longer than a view takes to count as stuck, and shorter than the usual timeout of clients.
_MAX_PACED_SECONDS: Final = 8.0
# From this lag on, slower starts are not enough. Other work then waits a little too, but is never refused.
_YIELDING_SECONDS: Final = 1.5
# At most half of a connection's calls wait, so that it can still complete jobs. A large request takes several places.
_MAX_WAITING: Final = 500
_PLACE_BYTES: Final = 32 * 1024
_REFUSAL: Final = "The history is far behind, so fewer instances can start. Nothing was done. Try again later."


def find_deciding_lag(node: Node) -> float:
    """Return the lag that endangers the history. The active view gives way only to a standby that is current."""
    lags = {member.node_id: member.view_lag for member in node.members if member.view_lag is not None}
    reports = {**node.list_peer_views(), node.layout.node_id: node.view_report}
    deciding_lags = []
    for node_id, report in reports.items():
        if node_id in lags and report and (report.is_active or report.fitness == Fitness.CURRENT):
            deciding_lags.append(lags[node_id])
    return min(deciding_lags or lags.values(), default=0.0)


def _find_remote_lag(node: Node, fact: str) -> float:
    """Return the worst lag of another cell. A message or an idempotency key may start an instance in any cell."""
    lags = [float(report.facts.get(fact, 0)) for report in node.cells.reports.values() if report.leads]
    return max(lags, default=0.0)


class StartThrottle:
    """Spaces out the starts of this node's clients. A fixed delay would not limit clients that call concurrently.

    Attributes:
        find_lag_seconds: returns how far this cell's active view is behind.
    """

    def __init__(self, node: Node) -> None:
        self.find_lag_seconds: Callable[[], float] = lambda: 0.0
        self._pace = StartPace(lambda: max(self.find_lag_seconds(), _find_remote_lag(node, _SECONDS_FACT)))
        self._node = node
        self._lag = 0.0
        self._next_check_at = 0.0
        self._next_start_at = 0.0
        self._waiting = 0
        node.backpressure.is_on = lambda: self._pace.measure_excess() > _YIELDING_SECONDS
        node.cells.share(_LAG_FACT, lambda: b"%.2f" % find_deciding_lag(node))
        node.cells.share(_SECONDS_FACT, lambda: b"%.2f" % self.find_lag_seconds())

    def delay(self, send: Send, command: Command[Any, Any], request: Any) -> Awaitable[Any] | None:
        """See `Throttle`. A start raises `Overloaded` if its turn is too far away."""
        handler = partial(send, command)
        if command.starts is not None and command.starts(self._node, request):
            return self._delay_start(handler, request)
        if not self._node.backpressure.holds_jobs():
            return None
        if command.yields_to_view:
            return self._call_after_view(handler, request)
        return self._respond_after_view(handler, request)

    async def yield_to_view(self, request: Any, job_types: Collection[str] = ()) -> None:
        """See `Throttle`."""
        should_yield = self._node.backpressure.holds_jobs
        if not should_yield(*job_types) or self._waiting >= _MAX_WAITING:
            return
        deadline = monotonic() + MAX_YIELD_SECONDS
        with self._taking_places(request):
            while should_yield(*job_types) and monotonic() < deadline:
                await sleep(_CHECK_SECONDS)

    async def _call_after_view(self, handler: Callable[[Any], Awaitable[Any]], request: Any) -> Any:
        await self.yield_to_view(request)
        return await handler(request)

    async def _respond_after_view(self, handler: Callable[[Any], Awaitable[Any]], request: Any) -> Any:
        """Only the response waits, because a message or signal that waited could miss a deadline."""
        response = await handler(request)
        await self.yield_to_view(request)
        return response

    def _delay_start(self, handler: Callable[[Any], Awaitable[Any]], request: Any) -> Awaitable[Any] | None:
        if (now := monotonic()) >= self._next_check_at:
            self._lag = max(find_deciding_lag(self._node), _find_remote_lag(self._node, _LAG_FACT))
            self._next_check_at = now + _CHECK_SECONDS
        if self._lag > HARMLESS_LAG:
            return self._call_later(handler, request)
        if not self._pace.take_turn():
            return self._call_in_turn(handler, request)
        self._pace.count_start()
        return None

    async def _call_in_turn(self, handler: Callable[[Any], Awaitable[Any]], request: Any) -> Any:
        if self._waiting < _MAX_WAITING:
            try:
                with self._taking_places(request):
                    await asyncio.wait_for(self._pace.wait_for_turn(), _MAX_PACED_SECONDS)
            except TimeoutError:
                raise Overloaded(_REFUSAL) from None
        # A view that may hang must stop no start.
        elif self._pace.measure_excess() > (_YIELDING_SECONDS if self._pace.is_view_working else STUCK_SECONDS):
            raise Overloaded(_REFUSAL)
        self._pace.count_start()
        return await handler(request)

    async def _call_later(self, handler: Callable[[Any], Awaitable[Any]], request: Any) -> Any:
        now = monotonic()
        seconds = max(self._next_start_at - now, 0)
        if self._lag >= _REFUSING_LAG or seconds > _MAX_WAIT_SECONDS or self._waiting >= _MAX_WAITING:
            raise Overloaded(_REFUSAL)
        self._next_start_at = now + seconds + _MIN_INTERVAL_SECONDS * 10 ** ((self._lag - HARMLESS_LAG) / _TENFOLD_LAG)
        with self._taking_places(request):
            await sleep(seconds)
        return await handler(request)

    @contextmanager
    def _taking_places(self, request: Any) -> Iterator[None]:
        places = 1 + len(getattr(request, "variables", "")) // _PLACE_BYTES
        self._waiting += places
        try:
            yield
        finally:
            self._waiting -= places
