"""Keeps a node that has fallen silent from holding up the polls for other nodes' jobs.

Its link is closed only after several seconds. A poll that waited so long would return jobs whose locks have expired.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from math import inf
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


PATIENCE_SECONDS: Final = 1.0
# A poll that has jobs may use up this share of their lock to look for more.
_LOCK_SHARE: Final = 0.25
_SILENT: Final = "A node that may have jobs does not answer. Try again soon."


def find_hold_seconds(lock_ms: int) -> float:
    """Return for how long a poll may keep locked jobs from their worker."""
    return max(lock_ms / 1000, PATIENCE_SECONDS) * _LOCK_SHARE


class PollPatience:
    """Limits the wait for each leader's node. A node that is only slow gets more time, or its jobs would starve."""

    def __init__(self) -> None:
        self._background = BackgroundTasks()
        self._last_seconds: dict[int | None, float] = {}
        self._overdue: Counter[int | None] = Counter()

    async def ask[T](
        self,
        node_id: int | None,
        call: Callable[[], Awaitable[T]],
        release: Callable[[T], None],
        max_seconds: float = inf,
        *,
        is_own: bool = False,
    ) -> T:
        """Return the result of a call to a node, which may be this one. `release` gets a result that comes too late.

        Raises:
            Unavailable: the node has not answered this call or an earlier one in time.
        """
        if self._overdue[node_id] or max_seconds <= 0:
            raise Unavailable(_SILENT)
        patience = inf if is_own else max(PATIENCE_SECONDS, 2 * self._last_seconds.get(node_id, 0))
        seconds = min(patience, max_seconds)
        # Once a leader is asked, its answer must be read even if the worker leaves, or the jobs would stay locked.
        asking = self._background.start(self._measure(node_id, call))
        try:
            await asyncio.wait([asking], timeout=None if seconds == inf else seconds)
        except asyncio.CancelledError:
            self._background.start(_release_later(asking, release))
            raise
        if not asking.done():
            self._background.start(_release_later(asking, release))
            # A poll that had little time left proves nothing about the node.
            if seconds >= patience / 2:
                self._overdue[node_id] += 1
                asking.add_done_callback(lambda _: self._overdue.subtract([node_id]))
            raise Unavailable(_SILENT)
        result = asking.result()
        if isinstance(result, Exception):
            raise result
        return result

    async def _measure[T](self, node_id: int | None, call: Callable[[], Awaitable[T]]) -> T | Exception:
        began = time.monotonic()
        try:
            result = await call()
        except Exception as error:  # noqa: BLE001 - the poll raises it, if it still waits
            return error
        self._last_seconds[node_id] = time.monotonic() - began
        return result


async def _release_later[T](asking: asyncio.Task[T | Exception], release: Callable[[T], None]) -> None:
    result = await asking
    if not isinstance(result, Exception):
        release(result)
