"""The outcome of a request, which a server can wait for without a task."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Generator


_RESULT_OF_WAIT: Final = object()


class Reply[T]:
    """A result or an error, and what it waits for.

    Most commands know their result at once, and wait only for the future of their batch. Any other waits for a
    coroutine. A reply must be either awaited or started, and only once.
    """

    __slots__ = ("_error", "_steps", "_value", "_wait")

    def __init__(
        self, wait: Awaitable[Any] | None, value: object = _RESULT_OF_WAIT, error: BaseException | None = None
    ) -> None:
        """The wait's own error replaces the value and the error. Without either, the result is that of the wait."""
        self._wait = wait
        self._value = value
        self._error = error
        self._steps: list[Callable[[Callable[[], Any]], Any]] = []

    def then[Next](self, step: Callable[[Callable[[], T]], Next]) -> Reply[Next]:
        """Add a step that gives the new result. Its argument returns the result so far, or raises the error."""
        self._steps.append(step)
        return cast("Reply[Next]", self)

    def convert[Next](self, convert: Callable[[T], Next]) -> Reply[Next]:
        """Add a step for a result, which lets an error pass."""
        return self.then(partial(_convert, convert))

    def start(self) -> asyncio.Future[Any]:
        """Return the future at whose end `finish` must be called. Only a coroutine needs a task for that."""
        if isinstance(self._wait, asyncio.Future):
            return self._wait
        if self._wait is not None:
            return asyncio.ensure_future(self._wait)
        future = asyncio.get_running_loop().create_future()
        future.set_result(None)
        return future

    def finish(self, future: asyncio.Future[Any]) -> T:
        """Return the result or raise the error, which is `CancelledError` if the future was cancelled."""
        try:
            self._take(future.result())
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - the steps get it
            self._error = error
        return self._run_steps()

    def __await__(self) -> Generator[Any, None, T]:
        if self._wait is not None:
            try:
                self._take((yield from self._wait.__await__()))
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - the steps get it
                self._error = error
        return self._run_steps()

    def _take(self, result: object) -> None:
        if self._value is _RESULT_OF_WAIT:
            self._value = result

    def _run_steps(self) -> T:
        read: Callable[[], Any] = self._read
        for step in self._steps:
            read = partial(step, read)
        return cast("T", read())

    def _read(self) -> object:
        if self._error is None:
            return self._value
        try:
            raise self._error
        finally:
            # The error's traceback leads back here, and such a cycle would keep the request in memory.
            self._error = None


def to_reply[Next](pending: Awaitable[Next]) -> Reply[Next]:
    """Return what a handler has returned as a reply."""
    if isinstance(pending, Reply):
        return pending
    return Reply(pending)


def begin_reply[Next](handle: Callable[[], Awaitable[Next]]) -> Reply[Next]:
    """Call a handler, and return its reply. That reply also raises an error that the handler has raised at once."""
    try:
        return to_reply(handle())
    except Exception as error:  # noqa: BLE001 - the reply raises it
        return Reply(None, error=error)


def _convert[Next](convert: Callable[[Any], Next], read: Callable[[], Any]) -> Next:
    return convert(read())
