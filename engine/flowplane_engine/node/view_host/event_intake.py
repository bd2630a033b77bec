"""Takes outside events at any node. They are acknowledged once the event log has them, whatever the view does."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.event_log import refuse_flood
from flowplane_engine.protocol.event_log import Appended, Counted
from flowplane_engine.protocol.events.http_binding import read_request
from flowplane_engine.protocol.events.records import RECORD_BYTES, Batch, encode_record, split_events
from flowplane_engine.protocol.messages import Response
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.messages import ClientRequest

MAX_WAITING_REQUESTS: Final = 256
# The view needs about a second for this much.
MAX_WAITING_BYTES: Final = 4 * 1024 * 1024
# Only the view knows which events are repeated. Waiting for it also keeps senders at its pace.
COUNT_SECONDS: Final = 2.5
# The first events may have to start the view.
_FIRST_COUNT_SECONDS: Final = 9.0
_NOT_COUNTED: Final = Counted(None, {"state": "behind", "as_of": None, "age_ms": None})
SEND_AGAIN: Final = "Send the events again. Those that are stored already count once."


class _Waiting(NamedTuple):
    batch: Batch
    outcome: asyncio.Future[Counted | Refused]


class EventIntake:
    """Appends the events of requests to the event log.

    A request never waits for others: it shares a record with those that have arrived during the previous append.
    """

    def __init__(
        self, append: Callable[[bytes], Awaitable[Appended]], count: Callable[[Appended], Awaitable[Counted | None]]
    ) -> None:
        """`append` raises `Refused`. `count` asks the active view."""
        self._append = append
        self._count = count
        self._count_seconds = _FIRST_COUNT_SECONDS
        self._waiting: deque[_Waiting] = deque()
        self._tasks = BackgroundTasks()
        self._appending: asyncio.Task[None] | None = None
        self._requests = 0
        self._bytes = 0

    async def receive(self, call: ClientRequest, now: int, *, needs_view: bool = False) -> Response:
        """Answer a request with events. A flood gets a refusal at once.

        Raises:
            Unavailable: with `needs_view`, if the active view has not stored them in time.
        """
        if self._requests >= MAX_WAITING_REQUESTS or self._bytes + len(call.body) > MAX_WAITING_BYTES:
            return _describe(refuse_flood(), "Nothing was stored. Send these events again in a second.")
        try:
            batches = split_events(read_request(call, now), now)
        except Refused as refusal:
            return _describe(refusal)
        self._requests += 1
        self._bytes += len(call.body)
        try:
            return await self._store(batches, needs_view=needs_view)
        finally:
            self._requests -= 1
            self._bytes -= len(call.body)

    async def _store(self, batches: list[Batch], *, needs_view: bool) -> Response:
        waiting = [_Waiting(batch, asyncio.get_running_loop().create_future()) for batch in batches]
        self._waiting += waiting
        if self._appending is None or self._appending.done():
            self._appending = self._tasks.start(self._append_all())
        result = {"accepted_count": 0, "repeated_count": 0, "is_count_exact": True}
        if batches:
            freshness = {}
        else:
            freshness = (await self._ask_view(Appended())).freshness
        for batch, future in waiting:
            if isinstance(outcome := await future, Refused):
                return _describe(outcome, SEND_AGAIN)
            if needs_view and not outcome.counts:
                raise Unavailable("Only the event log has the events.")
            if outcome.counts:
                added = outcome.counts[0]
            else:
                added = len(batch.events)
            freshness = outcome.freshness
            result["accepted_count"] += added
            result["repeated_count"] += len(batch.events) - added
            result["is_count_exact"] &= bool(outcome.counts)
        return Response(HTTPStatus.OK, msgspec.json.encode({**result, "view": freshness}))

    async def _append_all(self) -> None:
        while self._waiting:
            group = []
            size = 0
            while self._waiting and size < RECORD_BYTES:
                group.append(self._waiting.popleft())
                size += group[-1].batch.size
            try:
                appended = await self._append(encode_record([waiting.batch for waiting in group]))
            except Refused as refusal:
                # The others have waited as long, and a later batch must not overtake a refused one.
                for _, outcome in (*group, *self._waiting):
                    _settle(outcome, refusal)
                self._waiting.clear()
            else:
                self._tasks.start(self._hand_out_counts(appended, group))

    async def _hand_out_counts(self, appended: Appended, group: list[_Waiting]) -> None:
        counted = await self._ask_view(appended)
        for index, (_, outcome) in enumerate(group):
            _settle(outcome, Counted(counted.counts and counted.counts[index : index + 1], counted.freshness))

    async def _ask_view(self, appended: Appended) -> Counted:
        counted = None
        with suppress(TimeoutError):
            async with asyncio.timeout(self._count_seconds):
                counted = await self._count(appended)
        self._count_seconds = COUNT_SECONDS
        return counted or _NOT_COUNTED


def _settle(future: asyncio.Future[Counted | Refused], outcome: Counted | Refused) -> None:
    """A client that has gone has cancelled its future."""
    if not future.done():
        future.set_result(outcome)


def _describe(refusal: Refused, advice: str = "") -> Response:
    return Response(refusal.status, detail=f"{refusal} {advice}".strip(), title=refusal.title)
