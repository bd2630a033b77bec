"""Lets the caller of a command on a user task wait for the task's listeners."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.flow.job_results import PendingChange
    from flowplane_engine.node.partitions.partition import Partition


LISTENER_WAIT_SECONDS = 15.0
_CHECK_SECONDS: Final = 0.25


async def submit_change(
    partition: Partition, command: Callable[..., PendingChange | None], *args: Any, **kwargs: Any
) -> None:
    """Run a command like `Partition.submit`, and wait for the listeners that it has started."""
    engine = partition.engine
    if change := await partition.submit(command, *args, **kwargs):
        await wait_for_listeners(partition, engine, change)


def reply_after_listeners[T](partition: Partition, change: PendingChange | None, response: T) -> T | Reply[T]:
    """Return the response of a handler, which waits for the listeners if its change has started any."""
    if change is None:
        return response
    return Reply(wait_for_listeners(partition, partition.engine, change), response)


async def wait_for_listeners(partition: Partition, engine: Engine, change: PendingChange) -> None:
    """Return once the change has taken effect, and that is on disk. `engine` has begun it.

    Raises:
        CommandRejected: a listener has denied it, or the task was cancelled.
        Refused, Unavailable: the outcome is not known. The listeners continue.
    """
    ended = asyncio.Event()
    deadline = time.monotonic() + LISTENER_WAIT_SECONDS
    change.notify = ended.set
    while True:
        if partition.engine is not engine or not partition.is_leading:
            raise Unavailable("The node stopped leading while the task's listeners ran. The call may take effect.")
        if change.is_over:
            break
        if time.monotonic() > deadline:
            reason = (
                f"The task's listeners have not completed within {LISTENER_WAIT_SECONDS:.0f} s. Check their workers"
            )
            raise Refused(f"{reason}: the call takes effect once they agree.", RpcStatus.DEADLINE_EXCEEDED)
        # The step that has ended the change may have been rolled back.
        ended.clear()
        with suppress(TimeoutError):
            await asyncio.wait_for(ended.wait(), _CHECK_SECONDS)
    await partition.wait_for_disk()
    if change.rejection is not None:
        raise change.rejection
