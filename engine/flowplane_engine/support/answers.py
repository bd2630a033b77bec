"""The answers that a process prepares for other processes. Only a handler that is a coroutine gets a task."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from typing import TYPE_CHECKING, Any

from flowplane_engine.support.replies import Reply, begin_reply

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Hashable


class Answers:
    """Keeps the answers that are being prepared, by the keys of their requests."""

    def __init__(self) -> None:
        self._futures: set[asyncio.Future[Any]] = set()
        self._by_key: dict[Hashable, asyncio.Future[Any]] = {}

    def start(
        self, key: Hashable, handle: Callable[[], Awaitable[bytes]], deliver: Callable[[Callable[[], bytes]], None]
    ) -> None:
        """Begin an answer now. The argument of `deliver` later returns that answer, or raises the handler's error."""
        # What a handler sets, such as the author or an idempotency key, must not reach the next request.
        context = copy_context()
        reply = context.run(begin_reply, handle)
        future = context.run(reply.start)
        self._futures.add(future)
        self._by_key[key] = future
        future.add_done_callback(partial(self._finish, key, reply.then(deliver)))

    def withdraw(self, key: Hashable) -> None:
        """Give up an answer for which nobody waits any more."""
        if future := self._by_key.get(key):
            future.cancel()

    def cancel(self) -> None:
        """Give up all answers."""
        for future in self._futures:
            future.cancel()

    async def wait(self, seconds: float) -> None:
        """Wait until the answers that are being prepared now have been delivered."""
        if self._futures:
            await asyncio.wait(self._futures, timeout=seconds)

    def _finish(self, key: Hashable, reply: Reply[None], future: asyncio.Future[Any]) -> None:
        self._futures.discard(future)
        if self._by_key.get(key) is future:
            del self._by_key[key]
        with suppress(asyncio.CancelledError):
            reply.finish(future)
