"""A lock at which many waiters of one kind hold up another kind only once."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Hashable


class FairLock:
    """Each kind has its own line, and only the first of each line waits for the lock itself."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._lines: dict[Hashable, asyncio.Lock] = {}
        self._counts: Counter[Hashable] = Counter()

    @asynccontextmanager
    async def holding(self, kind: Hashable) -> AsyncIterator[None]:
        """Hold the lock during the block."""
        self._counts[kind] += 1
        try:
            async with self._lines.setdefault(kind, asyncio.Lock()), self._lock:
                yield
        finally:
            self._counts[kind] -= 1
            if not self._counts[kind]:
                del self._counts[kind], self._lines[kind]
