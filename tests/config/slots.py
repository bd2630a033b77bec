"""Observes the pools of `config.asgi`."""

import asyncio

from config import asgi


async def wait_for_slots(pool, running, queued):
    """Wait until exactly so many requests have a slot of the pool, and so many wait for one."""
    slots = asgi._dispatcher._scheduler
    while True:
        with slots._lock:
            waiters = [it for queue in slots._queues.values() for it in queue if pool.total in it.wanted]
            if (slots._used[pool.total], len(waiters)) == (running, queued):
                return
        await asyncio.sleep(0.005)
