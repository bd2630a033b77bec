"""Timeouts that tell a slow machine from a side that has stopped."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

_MAX_EXTENSION_SECONDS: Final = 1.0
_CHECK_SECONDS: Final = 0.5


def expire_unless_stalled(timeout: asyncio.Timeout, seconds: float) -> asyncio.TimerHandle:
    """Let a running timeout expire after some seconds. Cancel the result before the timeout's block ends.

    If the event loop was busy at that time, the response may be waiting in its socket, or the request may not have
    left yet. So the timeout is extended by as long as the loop was late.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds

    def expire() -> None:
        now = loop.time()
        timeout.reschedule(now + min(now - deadline, _MAX_EXTENSION_SECONDS))

    return loop.call_later(seconds, expire)


@asynccontextmanager
async def timeout_unless(is_working: Callable[[], bool], seconds: float) -> AsyncIterator[None]:
    """Like `asyncio.timeout`, but go on waiting for as long as the other side works."""
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def check() -> None:
        nonlocal timer
        if is_working():
            timer = loop.call_later(_CHECK_SECONDS, check)
        else:
            timeout.reschedule(0)

    async with asyncio.timeout(None) as timeout:
        timer = loop.call_later(seconds, check)
        try:
            yield
        finally:
            timer.cancel()
