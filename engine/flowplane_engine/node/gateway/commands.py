"""The one way into a node's commands, for gRPC, `/v2`, `/engine-rest` and the view.

A command passes the throttle, goes to its home, and takes its turn there. If none of these makes it wait, its handler
has run when `Commands.run` returns, and its reply only waits for the disk. Every error of the node becomes `Refused`.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias

from flowplane_engine.node.gateway.calls.activation import PartitionJobs
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.command_times import CommandTimes
from flowplane_engine.node.gateway.declaration import Timing
from flowplane_engine.node.gateway.execution import run_on
from flowplane_engine.node.gateway.leaders import CALL_TOPIC, Leaders
from flowplane_engine.node.gateway.limited_callers import LimitedCaller, limit_call
from flowplane_engine.node.gateway.routed_jobs import RoutedJobs
from flowplane_engine.node.gateway.statuses import NODE_ERRORS, to_rpc_error
from flowplane_engine.node.gateway.workers import serve_limited_worker, serve_worker
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.replies import Reply, to_reply

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Iterable
    from contextlib import AbstractContextManager

    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.gateway.grpc_messages.activations import (
        ActivatedJob,
        ActivatedJobs,
        JobPoll,
        JobSubscription,
    )
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.partition import Partition

    Send: TypeAlias = Callable[[Command[Any, Any], Any], Reply[Any]]
    # Gets a function that runs the command itself, and the request. Only a coroutine that it returns needs a task.
    Wrapper: TypeAlias = Callable[[Callable[[Any], Reply[Any]], Any], Awaitable[Any]]


class Throttle(Protocol):
    """Slows clients down while the view lags."""

    def delay(self, send: Send, command: Command[Any, Any], request: Any) -> Awaitable[Any] | None:
        """Return None if a request may be sent now. Otherwise return what sends it later, and gives its response."""

    async def yield_to_view(self, request: Any, job_types: Collection[str] = ()) -> None:
        """Wait briefly while the view is far behind."""


def _note_no_worker(_job_types: Iterable[str], _name: str) -> AbstractContextManager[None]:
    return nullcontext()


@dataclass(frozen=True, slots=True)
class Commands:
    """Runs commands, wherever their partitions are led.

    Attributes:
        note_worker: counts a worker with a name as waiting for some job types, while its block runs.
        wrappers: what the node's other parts add to single commands.
        caller: set if all commands come from a credential that is limited to some job types.
    """

    send: Send
    jobs: PartitionJobs | RoutedJobs
    throttle: Throttle | None = None
    times: CommandTimes = field(default_factory=CommandTimes)
    note_worker: Callable[[Iterable[str], str], AbstractContextManager[None]] = _note_no_worker
    wrappers: Mapping[Command[Any, Any], Wrapper] = field(default_factory=dict)
    caller: LimitedCaller | None = None

    def wrap(self, wrappers: Mapping[Command[Any, Any], Wrapper]) -> Commands:
        """Return the same commands with further wrappers. A command can have only one."""
        assert not wrappers.keys() & self.wrappers.keys()
        return replace(self, wrappers={**self.wrappers, **wrappers})

    def limit_to(self, caller: LimitedCaller | None) -> Commands:
        """Return the same commands for a limited caller, or with None for the node itself."""
        return replace(self, caller=caller)

    def run[Request, Response](self, command: Command[Request, Response], request: Request) -> Reply[Response]:
        """Begin a command, and return its reply, which raises `Refused`."""
        if self.caller is not None:
            try:
                command, request = limit_call(command, request, self.caller)
            except Refused as refusal:
                return Reply(None, error=refusal)
        if command in self.wrappers:
            return to_reply(self.wrappers[command](partial(self._run, command), request))
        return self._run(command, request)

    def activate_jobs(self, request: JobPoll) -> AsyncGenerator[ActivatedJobs]:
        """Respond with jobs as soon as there are any, or with none when the request times out."""
        yield_to_view = None if self.throttle is None else self.throttle.yield_to_view
        return self._limit(serve_worker(self.jobs.activate, request, self.note_worker, yield_to_view), request.type)

    def stream_jobs(self, request: JobSubscription) -> AsyncGenerator[ActivatedJob]:
        """Stream jobs as they appear, until the worker disconnects."""
        return self._limit(serve_worker(self.jobs.stream, request, self.note_worker, None), request.type)

    async def select_job_types(self, wanted: Collection[str]) -> list[str]:
        """Return those of some job types for which the caller may wait. Raises `Refused`."""
        if self.caller is None:
            return list(wanted)
        try:
            listed = await self.jobs.find_job_types(self.caller, wanted)
        except NODE_ERRORS as error:
            raise to_rpc_error(error) from None
        return [job_type for job_type in wanted if job_type in listed]

    def _limit(self, responses: AsyncGenerator[Any], job_type: str) -> AsyncGenerator[Any]:
        if self.caller is None:
            return responses
        return serve_limited_worker(responses, partial(self.select_job_types, (job_type,)), job_type)

    async def yield_to_view(self, job_types: Collection[str] = ()) -> None:
        """Wait briefly while the view is far behind, before work that is no command."""
        if self.throttle is not None:
            await self.throttle.yield_to_view(None, job_types)

    def _run[Request, Response](self, command: Command[Request, Response], request: Request) -> Reply[Response]:
        began_at = time.monotonic()
        if command.timing is not Timing.NONE:
            self.times.count += 1
        reply: Reply[Response]
        try:
            delayed = None
            if self.throttle is not None and (command.starts is not None or command.yields_to_view):
                delayed = self.throttle.delay(self.send, command, request)
            reply = self.send(command, request) if delayed is None else Reply(delayed)
        except Exception as error:  # noqa: BLE001 - the reply raises it
            reply = Reply(None, error=error)
        return reply.then(partial(self._finish, command.timing, began_at))

    def _finish(self, timing: Timing, began_at: float, read: Callable[[], Any]) -> Any:
        try:
            return read()
        except Refused as refusal:
            self._count_refusal(timing, refusal)
            raise
        except NODE_ERRORS as error:
            raise self._count_refusal(timing, to_rpc_error(error)) from None
        finally:
            if timing is Timing.DURATION:
                self.times.durations.add(time.monotonic() - began_at)

    def _count_refusal(self, timing: Timing, refusal: Refused) -> Refused:
        if timing is not Timing.NONE and refusal.rpc_status is RpcStatus.RESOURCE_EXHAUSTED:
            self.times.refusals += 1
        return refusal


def serve_partition(partition: Partition, throttle: Throttle | None = None) -> Commands:
    """Return the commands of a node that has only this partition."""
    return Commands(partial(run_on, partition), PartitionJobs(partition), throttle)


def serve_node(node: Node, throttle: Throttle | None = None) -> Commands:
    """Return a node's commands, and let it answer those that other nodes forward."""
    if node.layout.partitions == 1 and not node.layout.is_cluster:
        return serve_partition(node.first_replica.partition, throttle)
    leaders = Leaders(node, load_commands())
    node.serve_forwarded = leaders.serve_forwarded
    node.cells.serve(CALL_TOPIC, leaders.serve_forwarded)
    return Commands(leaders.send, RoutedJobs(node, leaders), throttle)
