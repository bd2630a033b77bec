"""A queue in which a client that gives up and comes back gets its earlier place."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from itertools import count
from typing import Final

_MAX_PLACES: Final = 20_000


class Turns:
    """Like a semaphore. Only a caller that is present gets a turn, so abandoned guesses delay nobody."""

    def __init__(self, at_once: int) -> None:
        self._free = at_once
        self._numbers = count()
        self._places: OrderedDict[int, int] = OrderedDict()
        self._waiting: dict[asyncio.Future[None], int] = {}

    async def acquire(self, name: str) -> None:
        """Wait until all who have asked before this name's first try have had their turns, or have left."""
        if self._free:
            self._free -= 1
        else:
            await self._wait(hash(name))
        self._places.pop(hash(name), None)

    async def _wait(self, name: int) -> None:
        turn = asyncio.get_running_loop().create_future()
        self._waiting[turn] = self._places[name] = self._places.pop(name, next(self._numbers))
        if len(self._places) > _MAX_PLACES:
            self._places.popitem(last=False)
        try:
            await turn
        except asyncio.CancelledError:
            if not turn.cancelled():
                self.release()
            raise
        finally:
            del self._waiting[turn]

    def release(self) -> None:
        """End a turn."""
        if present := [turn for turn in self._waiting if not turn.done()]:
            min(present, key=self._waiting.__getitem__).set_result(None)
        else:
            self._free += 1
