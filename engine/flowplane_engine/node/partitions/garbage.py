"""Frees what reference cycles hold, such as closed connections and the tracebacks of refused calls.

Python starts a collection only when the number of objects has grown. A node under a steady load hardly ever gets there,
although a single closed connection can hold hundreds of kilobytes.
"""

from __future__ import annotations

import asyncio
import gc
import sys
import time
from collections.abc import Callable
from typing import Final

from flowplane_engine.node.partitions.capacity import return_free_memory

INTERVAL_SECONDS: Final = 60.0
# With more objects, a full collection would stall the node long enough to endanger its leadership. Once memory is
# tight, the node moves instances to disk, and so gets below this number again.
_MAX_OBJECTS: Final = 2_000_000
# Full collections take at most this share of the time.
_MAX_SHARE: Final = 0.001
_YOUNG_GENERATIONS: Final = 1
_DOZING_DELAY_SECONDS: Final = 1800


async def collect_regularly(is_dozing: Callable[[], bool] = bool) -> None:
    """Collect garbage until this is cancelled."""
    full_due_at = 0.0
    while True:
        await asyncio.sleep(INTERVAL_SECONDS)
        # Collection is off while a partition loads.
        if not gc.isenabled():
            continue
        began_at = time.monotonic()
        # A dozing node makes little garbage, and a collection each minute would be most of its CPU time.
        delay = _DOZING_DELAY_SECONDS if is_dozing() else 0
        if began_at >= full_due_at + delay and sys.getallocatedblocks() <= _MAX_OBJECTS:
            gc.collect()
            full_due_at = began_at + (time.monotonic() - began_at) / _MAX_SHARE
        else:
            gc.collect(_YOUNG_GENERATIONS)
        return_free_memory()
