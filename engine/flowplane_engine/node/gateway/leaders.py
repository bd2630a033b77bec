"""Runs a command on the leader of its partition: on this node, or on the node to which it is forwarded."""

from __future__ import annotations

import asyncio
import time
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

import msgspec

from flowplane_engine.node.errors import NotLeader
from flowplane_engine.node.gateway.execution import run_in_turn, try_at_once
from flowplane_engine.node.gateway.routing import Arrival, Router
from flowplane_engine.node.gateway.statuses import NODE_ERRORS, to_rpc_error
from flowplane_engine.node.server.dispatch import explain_error
from flowplane_engine.node.server.trace_context import AUTHOR_ID, IDEMPOTENCY_KEY, TRACEPARENT
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.replies import Reply, begin_reply

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.partitions.node import Node

CALL_TOPIC: Final = "call"
# A call waits this long for a leader, so that most clients never notice a change.
LEADER_WAIT_SECONDS: Final = 10.0
# Longer than a leader retries an append, plus its waits for results and other partitions.
_RESPONSE_SECONDS: Final = 45.0
_PAUSE_SECONDS: Final = 0.02


# Nodes of neighbouring releases exchange these, so new fields come last and have a default.
class _ForwardedCall(msgspec.Struct, array_like=True):
    partition: int
    method: str
    request: bytes
    traceparent: str = ""
    idempotency_key: str = ""
    author_id: str = ""


class _Outcome(msgspec.Struct, array_like=True):
    """`status` is None if the node does not lead the partition."""

    status: int | None
    response: bytes = b""
    message: str = ""


_encode = msgspec.msgpack.Encoder().encode
_decode_call = msgspec.msgpack.Decoder(_ForwardedCall).decode
_decode_outcome = msgspec.msgpack.Decoder(_Outcome).decode


class Leaders:
    """The partitions' leaders, as this node reaches them. A call is repeated only if no leader has received it."""

    def __init__(self, node: Node, commands: Mapping[str, Command[Any, Any]]) -> None:
        """`commands` are those that other nodes may forward, by their names."""
        self.node = node
        self._router = Router(node)
        self._commands = commands

    def send[Request, Response](self, command: Command[Request, Response], request: Request) -> Reply[Response]:
        """Run a command at its home. Raises `Refused`, and so may the reply."""
        if command.check is not None:
            return Reply(self._check_and_call(command, request))
        partition = command.home.choose(self._router, request)
        if reply := self._try_here(partition, command, request):
            return reply
        return Reply(self._call(partition, partial(command.home.choose, self._router, request), command, request))

    async def call_at[Request, Response](
        self, partition: int, command: Command[Request, Response], request: Request
    ) -> Response:
        """Return the response of one partition's leader, waiting for a leader if there is none."""
        return await self._call(partition, partial(int, partition), command, request)

    async def call_once[Request, Response](
        self, partition: int, command: Command[Request, Response], request: Request
    ) -> Response:
        """Like `call_at`, but raise `NotLeader` instead of waiting."""
        replica = self.node.replicas.get(partition)
        if replica is not None and replica.partition.accepts_commands:
            return await self._run_here(partition, command, request)
        content = cast("Any", request).SerializeToString()
        call = _encode(
            _ForwardedCall(partition, command.name, content, TRACEPARENT.get(), IDEMPOTENCY_KEY.get(), AUTHOR_ID.get())
        )
        seconds = _RESPONSE_SECONDS
        if command.waiting_ms is not None:
            seconds += command.waiting_ms(request) / 1000
        if replica is None:
            outcome = _decode_outcome(await self.node.cells.ask_leader(partition, CALL_TOPIC, call, seconds))
        else:
            outcome = _decode_outcome(await self.node.forward(partition, call, seconds))
        if outcome.status is None:
            raise NotLeader
        if outcome.status != RpcStatus.OK:
            raise Refused(outcome.message, RpcStatus(outcome.status))
        return cast("Response", cast("Any", command.response_type).FromString(outcome.response))

    def serve_forwarded(self, content: bytes) -> Reply[bytes]:
        """Answer a call that another node has authorized and forwarded."""
        call = _decode_call(content)
        if not self.node.replicas[call.partition].partition.accepts_commands:
            return Reply(None, _encode(_Outcome(None)))
        command = self._commands.get(call.method)
        if command is None:
            message = "The partition's leader runs an earlier release, which lacks this call. Try again soon."
            return Reply(None, _encode(_Outcome(RpcStatus.UNAVAILABLE, message=message)))
        TRACEPARENT.set(call.traceparent)
        IDEMPOTENCY_KEY.set(call.idempotency_key)
        if call.author_id:
            AUTHOR_ID.set(call.author_id)
        return begin_reply(partial(self._begin_forwarded, command, call)).then(partial(_encode_outcome, call.method))

    def _begin_forwarded(self, command: Command[Any, Any], call: _ForwardedCall) -> Reply[Any]:
        request = command.request_type.FromString(call.request)
        reply = self._try_here(call.partition, command, request)
        return reply or Reply(self._run_here(call.partition, command, request))

    def _try_here[Request, Response](
        self, partition: int, command: Command[Request, Response], request: Request
    ) -> Reply[Response] | None:
        """Run a command at once, if this node leads the partition and neither the command nor its home must wait."""
        replica = self.node.replicas.get(partition)
        if replica is None or not replica.partition.accepts_commands:
            return None
        if not command.home.is_direct(self._router, partition, request):
            return None
        return try_at_once(replica.partition, command, request)

    async def _check_and_call[Request, Response](
        self, command: Command[Request, Response], request: Request
    ) -> Response:
        assert command.check is not None
        await command.check(self, request)
        choose = partial(command.home.choose, self._router, request)
        return await self._call(choose(), choose, command, request)

    async def _call[Request, Response](
        self, partition: int, choose_again: Callable[[], int], command: Command[Request, Response], request: Request
    ) -> Response:
        deadline = time.monotonic() + LEADER_WAIT_SECONDS
        while True:
            try:
                return await self.call_once(partition, command, request)
            except NotLeader:
                if time.monotonic() > deadline:
                    layout = self.node.layout
                    place = f" in cell {layout.find_cell(partition)}" if layout.cells > 1 else ""
                    message = f"Partition {partition}{place} has no leader, and nothing was done. Try again soon."
                    raise Refused(message, RpcStatus.UNAVAILABLE) from None
                await asyncio.sleep(_PAUSE_SECONDS)
            partition = choose_again()

    async def _run_here[Request, Response](
        self, partition: int, command: Command[Request, Response], request: Request
    ) -> Response:
        own = self.node.replicas[partition].partition
        # The leadership may have ended before the task of a forwarded call has begun.
        if not own.accepts_commands:
            raise NotLeader
        try:
            if command.home.is_direct(self._router, partition, request):
                return await run_in_turn(own, command, request)
            run = partial(run_in_turn, own, command, request)
            pass_on = partial(self.call_at, command=command, request=request)
            return cast("Response", await command.home.serve(Arrival(self._router, partition, request, run, pass_on)))
        except NODE_ERRORS as error:
            raise to_rpc_error(error) from None


def _encode_outcome(method: str, read: Callable[[], Any]) -> bytes:
    try:
        response = read()
    except NotLeader:
        return _encode(_Outcome(None))
    except Exception as error:  # noqa: BLE001 - the client always gets a response
        status, message = explain_error(to_rpc_error(error) if isinstance(error, NODE_ERRORS) else error, method)
        return _encode(_Outcome(status, message=message))
    return _encode(_Outcome(RpcStatus.OK, response.SerializeToString()))
