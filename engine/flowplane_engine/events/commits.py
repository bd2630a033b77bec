"""Stores the events of simultaneous requests in one transaction, so that they share the wait for the disk."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.projection.database import transaction

if TYPE_CHECKING:
    from flowplane_engine.events.cloudevents import Event
    from flowplane_engine.events.store import EventStore

# After about this many, the rest of the view runs, so that a flood of events starves neither reads nor the log.
_EVENTS_AT_ONCE: Final = 1000


class _Request(NamedTuple):
    events: list[Event]
    added: asyncio.Future[int]


class GroupCommits:
    """A request never waits for others: it joins those that have arrived during the previous commit."""

    def __init__(self, store: EventStore) -> None:
        self._store = store
        self._waiting: deque[_Request] = deque()

    async def add(self, events: list[Event]) -> int:
        """Return how many of the events are new, once all are on the disk."""
        loop = asyncio.get_running_loop()
        if not self._waiting:
            loop.call_soon(self._commit)
        self._waiting.append(request := _Request(events, loop.create_future()))
        return await asyncio.shield(request.added)

    def _commit(self) -> None:
        group = self._take_group()
        if self._waiting:
            asyncio.get_running_loop().call_soon(self._commit)
        try:
            with transaction(self._store.database):
                counts = [self._store.add(request.events) for request in group]
        except Exception as error:  # noqa: BLE001 - each request raises it
            for request in group:
                request.added.set_exception(error)
        else:
            for request, count in zip(group, counts, strict=True):
                request.added.set_result(count)

    def _take_group(self) -> list[_Request]:
        group, size = [], 0
        while self._waiting and size < _EVENTS_AT_ONCE:
            group.append(self._waiting.popleft())
            size += len(group[-1].events)
        return group
