"""Measures how long this node's clients wait for their commands, and how many a limit refuses."""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.gateway.statuses import NODE_ERRORS, to_rpc_error
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.durations import Durations

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.gateway.handlers import Handlers

_TIMED: Final = (
    *("CreateProcessInstance", "CancelProcessInstance", "SetVariables", "ResolveIncident", "EvaluateDecision"),
    *("PublishMessage", "CorrelateMessage", "BroadcastSignal", "CompleteJob", "FailJob", "ThrowError"),
    *("StartCamunda7", "RunCamunda7"),
)
# These may wait for a worker, so their duration says nothing about the engine.
_UNTIMED: Final = ("CreateProcessInstanceWithResult", "CompleteUserTask", "ChangeUserTask", "WorkOnTask")


class CommandTimes:
    """Sums since the node started. A duration includes the waits for a turn, for another node and for the disk."""

    def __init__(self) -> None:
        self.durations = Durations()
        self.count = 0
        self.refusals = 0

    def wrap(self, handlers: Handlers) -> Handlers:
        """Return handlers that are measured."""
        timed = {name: partial(self._call, handlers[name], self.durations) for name in _TIMED}
        untimed = {name: partial(self._call, handlers[name], Durations()) for name in _UNTIMED}
        return handlers | timed | untimed

    async def _call(self, handler: Callable[[Any], Awaitable[Any]], durations: Durations, request: Any) -> Any:
        began_at = time.monotonic()
        self.count += 1
        try:
            return await handler(request)
        except (Refused, *NODE_ERRORS) as error:
            refusal = error if isinstance(error, Refused) else to_rpc_error(error)
            self.refusals += refusal.rpc_status is RpcStatus.RESOURCE_EXHAUSTED
            raise
        finally:
            durations.add(time.monotonic() - began_at)
