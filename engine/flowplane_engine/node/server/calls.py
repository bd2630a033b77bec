"""The calls of one connection: stream states and the lifecycle of each call."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Mapping
from contextvars import copy_context
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import Any, Final

from flowplane_engine.node.server import frames
from flowplane_engine.node.server.admission import Place
from flowplane_engine.node.server.call import Call
from flowplane_engine.node.server.dispatch import begin_call, explain_error
from flowplane_engine.node.server.frame_writer import FrameWriter
from flowplane_engine.node.server.frames import ConnectionFault, ErrorCode, StreamFault
from flowplane_engine.node.server.headers import HeaderReader, MalformedHeadersError
from flowplane_engine.node.server.http import FileResponder, HttpService, check_body_length, choose_budget, reserve_body
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.node.server.limits import ByteBudget, Limits
from flowplane_engine.node.server.messages import check_length
from flowplane_engine.node.server.method import Method
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.replies import Reply
from flowplane_shared.client_limits import ClientLimit

# How many closed streams are remembered, to distinguish late frames from invalid ones.
_REMEMBERED_STREAMS: Final = 1_000


class Calls:
    """Opens, dispatches and closes the calls of one connection."""

    def __init__(
        self,
        methods: Mapping[str, Method],
        service: HttpService,
        limits: Limits,
        writer: FrameWriter,
        budget: ByteBudget,
        place: Place,
        on_idle: Callable[[], None],
        on_refused: Callable[[], None],
    ) -> None:
        self.last_stream_id = 0
        # Whether new calls are refused, so that the client takes them to another connection.
        self.is_closed = False
        self._loop = asyncio.get_running_loop()
        self._methods = methods
        self._service = service
        self._limits = limits
        self._writer = writer
        self._budget = budget
        self._place = place
        self._on_idle = on_idle
        self._on_refused = on_refused
        self._headers = HeaderReader(limits.header_bytes)
        self._open: dict[int, Call] = {}
        # Ended streams, and whether the client ended them too.
        self._ended: OrderedDict[int, bool] = OrderedDict()
        # Handlers that run; for a moment also those whose calls have ended.
        self._handlers: set[asyncio.Future[Any]] = set()

    def __len__(self) -> int:
        return len(self._open)

    def is_busy(self) -> bool:
        """Return whether a call is arriving, running or being answered."""
        return bool(self._open or self._handlers)

    @property
    def has_handlers(self) -> bool:
        """Whether a handler runs, if only to clean up after its call."""
        return bool(self._handlers)

    # Frames from the client

    def receive_headers(self, stream_id: int, block: bytes, ends_request: bool) -> None:
        """Open a call, or end its request with trailers."""
        if stream_id <= self.last_stream_id:
            self._receive_trailers(stream_id, block, ends_request)
            return
        if not stream_id % 2:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "Client stream ids must be odd.")
        self.last_stream_id = stream_id
        try:
            head, timeout_seconds = self._headers.read_request(block)
        except MalformedHeadersError:
            raise StreamFault(stream_id, ErrorCode.PROTOCOL_ERROR) from None
        limit = self._limits.streams_per_connection
        # Handlers whose calls were cancelled count as well: a client could open and reset calls forever.
        if self.is_closed or len(self._open) >= limit or len(self._handlers) >= 2 * limit:
            if not self.is_closed:
                self._place.note_refusal(ClientLimit.CALLS_PER_CONNECTION)
            self._remember_end(stream_id, ends_request)
            self._writer.write(frames.encode_reset(stream_id, ErrorCode.REFUSED_STREAM))
            return
        if head.http is None:
            method = self._methods.get(head.path)
        else:
            method = None
        call = Call(stream_id, head, method, self._writer.initial_window)
        self._open[stream_id] = call
        call.has_request = ends_request
        if head.http is not None:
            self._admit_http(call, head.http)
        else:
            try:
                self._admit(call, timeout_seconds)
            except Exception as error:  # noqa: BLE001 - the client always gets a response
                self._end(call, *explain_error(error, head.path))
                return
        if ends_request:
            self._start(call)

    def receive_data(self, stream_id: int, data: bytes, padding_bytes: int, ends_request: bool) -> None:
        """Receive part of a request."""
        call = self._open.get(stream_id)
        if call is None:
            self._receive_late_data(stream_id, ends_request)
            return
        if call.has_request:
            raise StreamFault(stream_id, ErrorCode.STREAM_CLOSED)
        call.received_bytes += len(data)
        length = call.head.content_length
        if length is not None and (call.received_bytes > length or (ends_request and call.received_bytes < length)):
            raise StreamFault(stream_id, ErrorCode.PROTOCOL_ERROR)
        if call.method is not None or self._keeps_http_data(call, len(data)):
            call.add_data(data)
        else:
            padding_bytes += len(data)
        if padding_bytes and not ends_request:
            # A stream's window only covers the message, so replenish it for discarded bytes.
            self._writer.write(frames.encode_window_update(stream_id, padding_bytes))
        if ends_request:
            call.has_request = True
            self._start(call)
        elif call.method is not None:
            self._reserve(call, len(data))

    def receive_reset(self, stream_id: int) -> bool:
        """Cancel a call that the client reset. Return whether it existed."""
        if stream_id > self.last_stream_id:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "A stream was reset before it began.")
        if (call := self._open.get(stream_id)) is not None:
            call.has_request = True
            self._drop(call)
            return True
        if stream_id in self._ended:
            self._ended[stream_id] = True
        return False

    def receive_window_update(self, stream_id: int, increment: int) -> None:
        """Send more of a response."""
        if stream_id > self.last_stream_id:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "A stream's window was changed before it began.")
        if (call := self._open.get(stream_id)) is None:
            return
        if increment == 0:
            raise StreamFault(stream_id, ErrorCode.PROTOCOL_ERROR)
        if call.send_window + increment > frames.LARGEST_WINDOW:
            raise StreamFault(stream_id, ErrorCode.FLOW_CONTROL_ERROR)
        self._writer.adjust_call_window(call, increment)

    def change_initial_window(self, size: int) -> None:
        """Follow a client's setting, which changes the windows of all calls."""
        change = size - self._writer.initial_window
        self._writer.initial_window = size
        for call in self._open.values():
            if call.send_window + change > frames.LARGEST_WINDOW:
                raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, "A stream's window is too large.")
            self._writer.adjust_call_window(call, change)

    # Ending calls

    def reset(self, stream_id: int, code: ErrorCode) -> None:
        """Reset a stream on which the client violated the protocol."""
        self._writer.write(frames.encode_reset(stream_id, code))
        if (call := self._open.get(stream_id)) is not None:
            self._drop(call)
        elif stream_id not in self._ended:
            self._remember_end(stream_id, False)

    def end_slow_requests(self, now: float) -> None:
        """Time out calls with incomplete requests, counting from when this method first sees them."""
        for call in [call for call in self._open.values() if not call.has_request]:
            if call.awaited_since is None:
                call.awaited_since = now
            elif now - call.awaited_since >= self._limits.request_seconds:
                self._end(call, RpcStatus.DEADLINE_EXCEEDED, "The request took too long to arrive.")

    def end_all(self, status: RpcStatus, message: str) -> None:
        """Send a final status for all calls and cancel their handlers."""
        for call in list(self._open.values()):
            self._end(call, status, message)
            _cancel_handler(call)

    def recheck(self, explain_refusal: Callable[[str], str]) -> None:
        """See `RpcServer.recheck_calls`."""
        for call in list(self._open.values()):
            if reason := explain_refusal((call.head.http or call.head).authorization):
                self._end(call, RpcStatus.UNAUTHENTICATED, reason)
                _cancel_handler(call)

    def drop_all(self) -> None:
        """Drop all calls of a disconnected client and cancel their handlers."""
        for call in list(self._open.values()):
            self._drop(call)

    def _end(self, call: Call, status: RpcStatus, message: str = "") -> None:
        """Send a call's status, unless it has ended already."""
        if call.has_ended:
            return
        if call.is_truncated or call.head.http is not None:
            # The client would report the truncated message instead of reading a status, or knows no gRPC status.
            self._writer.write(frames.encode_reset(call.stream_id, ErrorCode.CANCEL))
        else:
            self._writer.send_status(call, status, message)
            if not call.has_request:
                # The client need not send the rest.
                self._writer.write(frames.encode_reset(call.stream_id, ErrorCode.NO_ERROR))
        self._close(call)

    def _drop(self, call: Call) -> None:
        self._close(call)
        _cancel_handler(call)

    def _close(self, call: Call) -> None:
        call.has_ended = True
        del self._open[call.stream_id]
        self._remember_end(call.stream_id, call.has_request)
        if call.reserved_bytes:
            choose_budget(call.responder, self._budget).release(call.reserved_bytes)
        call.body = b""
        call.unsent = None
        if call.deadline is not None:
            call.deadline.cancel()
        if not self._open:
            self._on_idle()

    def _remember_end(self, stream_id: int, by_client: bool) -> None:
        self._ended[stream_id] = by_client
        if len(self._ended) > _REMEMBERED_STREAMS:
            self._ended.popitem(last=False)

    # Requests

    def _receive_trailers(self, stream_id: int, block: bytes, ends_request: bool) -> None:
        are_valid = self._headers.read_trailers(block)
        if (call := self._open.get(stream_id)) is not None:
            if not call.has_request and not (ends_request and are_valid):
                raise StreamFault(stream_id, ErrorCode.PROTOCOL_ERROR)
            self.receive_data(stream_id, b"", 0, True)
        elif stream_id not in self._ended:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "Client stream ids must increase.")
        elif self._ended[stream_id]:
            raise ConnectionFault(ErrorCode.STREAM_CLOSED, "Headers came on a closed stream.")
        elif ends_request:
            self._ended[stream_id] = True

    def _receive_late_data(self, stream_id: int, ends_request: bool) -> None:
        """Ignore data that was in flight when its call ended. Any other data has no stream."""
        if stream_id > self.last_stream_id:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "Data came before its stream began.")
        if self._ended.get(stream_id, True):
            raise StreamFault(stream_id, ErrorCode.STREAM_CLOSED)
        if ends_request:
            self._ended[stream_id] = True

    def _admit(self, call: Call, timeout_seconds: float | None) -> None:
        """Reject a call based on its headers, or start its deadline timer."""
        if call.head.authorization != self._place.header:
            self._admit_holder(call.head.authorization)
        if call.head.refusal is not None:
            status, detail = call.head.refusal
            raise Refused(detail, status)
        if call.method is None:
            raise Refused(f"The server has no method {call.head.path[:200]}.", RpcStatus.UNIMPLEMENTED)
        if call.method.authorize is not None:
            own_handler = call.method.authorize(call.head.authorization)
            if own_handler is not None:
                handler = partial(own_handler, call.head.user_agent)
                call.method = replace(call.method, handler=handler, handle_with_header=None)
        if timeout_seconds is not None:
            call.deadline = self._loop.call_later(timeout_seconds, self._expire, call)

    def _admit_holder(self, header: str) -> None:
        try:
            self._place.admit(header)
        except Refused:
            self._on_refused()
            raise

    def _admit_http(self, call: Call, head: HttpHead) -> None:
        """Find the responder of a request that is not a gRPC call. A refusal is sent when the request has ended."""
        try:
            if head.authorization != self._place.header:
                self._admit_holder(head.authorization)
            if call.head.refusal is not None:
                raise Refused(call.head.refusal[1], HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
            call.responder = self._service(head)
            if type(call.responder) is FileResponder and call.responder.max_body_bytes and not call.has_request:
                self._writer.write(frames.encode_window_update(call.stream_id, call.responder.max_body_bytes))
        except Refused as error:
            call.refusal = error

    def _keeps_http_data(self, call: Call, size: int) -> bool:
        """Reserve buffer space for part of a body, unless its request is refused."""
        if call.refusal is None:
            try:
                check_body_length(call.responder, call.received_bytes, self._limits.message_bytes)
                reserve_body(call.responder, choose_budget(call.responder, self._budget), size)
                call.reserved_bytes += size
            except Refused as error:
                choose_budget(call.responder, self._budget).release(call.reserved_bytes)
                call.refusal = error
                call.body = b""
                call.reserved_bytes = 0
        return call.refusal is None

    def _expire(self, call: Call) -> None:
        self._end(call, RpcStatus.DEADLINE_EXCEEDED, "The call took longer than its client allowed.")
        _cancel_handler(call)

    def _reserve(self, call: Call, size: int) -> None:
        """Reserve buffer space for part of a long request, until the call ends, because its handler keeps the data."""
        try:
            check_length(call.body, self._limits.message_bytes)
            if not self._budget.reserve(size):
                raise Refused(
                    "The server has no room for another long request now. Try again later.",
                    RpcStatus.RESOURCE_EXHAUSTED,
                )
            call.reserved_bytes += size
        except Refused as error:
            self._end(call, *explain_error(error, call.head.path))

    # Responses

    def _start(self, call: Call) -> None:
        """Start the handler of a call whose request is complete."""
        context = copy_context()
        try:
            reply = context.run(begin_call, call, self._writer, self._limits.message_bytes)
        except Exception as error:  # noqa: BLE001 - the client always gets a response
            self._fail(call, error)
            return
        self._watch(call, reply, context.run(reply.start))

    def _watch(self, call: Call, reply: Reply[Any], future: asyncio.Future[Any]) -> None:
        call.handler = future
        self._handlers.add(future)
        future.add_done_callback(partial(self._finish, call, reply))

    def _finish(self, call: Call, reply: Reply[Any], future: asyncio.Future[Any]) -> None:
        try:
            unsent = reply.finish(future)
        except asyncio.CancelledError:
            # Usually the call has already ended and this does nothing, but a handler can also be cancelled internally.
            self._end(call, RpcStatus.CANCELLED, "The server cancelled the call.")
        except Exception as error:  # noqa: BLE001 - the client always gets a response
            self._fail(call, error)
        else:
            if unsent is not None:
                rest: Reply[None] = Reply(unsent)
                self._watch(call, rest, rest.start())
            elif not call.has_ended:
                self._close(call)
        self._handlers.discard(future)
        if not self._handlers:
            self._on_idle()

    def _fail(self, call: Call, error: Exception) -> None:
        # An HTTP request's address may have a sender key, a signed link or a business key.
        name = call.head.path if call.head.http is None else "An HTTP request"
        self._end(call, *explain_error(error, name))


def _cancel_handler(call: Call) -> None:
    if call.handler is not None:
        call.handler.cancel()
