"""A timeout that does not count this process's own stall against the other side."""

from __future__ import annotations

import asyncio
from typing import Final

_MAX_EXTENSION_SECONDS: Final = 1.0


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
