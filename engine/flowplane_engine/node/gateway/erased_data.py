"""Holds back the calls that would show an erased instance's data after a restore (`node.view_host.erasure_hold`)."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.partitions.partition import Partition

READING_CALLS: Final = (
    "EvaluateExpression",
    "FindAttachment",
    "FollowAttachmentLink",
    "GetUserTask",
    "GetUserTaskForm",
    "GetVariable",
    "ReadTask",
    "RunCamunda7",
    "SearchUserTasks",
    "SearchUserTaskVariables",
)
_WAIT_SECONDS: Final = 10.0
_POLL_SECONDS: Final = 0.1
_NOT_ERASED: Final = "The cluster runs on older data, and first repeats its erasures. Nothing was done. Try again soon."


async def run_after_erasures(partition: Partition, handler: Callable[[Any], Any], request: Any) -> Any:
    """Return a handler's response. Raises `Refused` if the erasures take long."""
    deadline = time.monotonic() + _WAIT_SECONDS
    while partition.jobs.awaits_erasures():
        if time.monotonic() > deadline:
            raise Refused(_NOT_ERASED, RpcStatus.UNAVAILABLE)
        await asyncio.sleep(_POLL_SECONDS)
    return await handler(request)
