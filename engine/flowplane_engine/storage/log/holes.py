"""Reads a stream of which one replica has dropped damaged records. Each request goes to a random replica."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

_ATTEMPTS: Final = 30
_PAUSE_SECONDS: Final = 0.05


async def read_consecutive(
    read: Callable[[], Awaitable[list[tuple[int, bytes]]]], position: int
) -> list[tuple[int, bytes]]:
    """Return records without a hole among them. They begin after a position only if no replica has returned it."""
    records = await read()
    for _ in range(_ATTEMPTS):
        if not records or records[0][0] <= position:
            break
        await asyncio.sleep(_PAUSE_SECONDS)
        if (others := await read()) and others[0][0] < records[0][0]:
            records = others
    return [record for index, record in enumerate(records) if record[0] == records[0][0] + index]
