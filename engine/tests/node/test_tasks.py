import asyncio
from contextlib import suppress

from flowplane_engine.support.tasks import cancel_all


def test_a_task_that_swallows_a_cancellation_is_cancelled_again():
    async def keep_connecting():
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    async def stop():
        task = asyncio.create_task(keep_connecting())
        await asyncio.sleep(0)
        await cancel_all([task])
        return task.cancelled()

    assert asyncio.run(stop())
