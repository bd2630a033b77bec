"""A client connection that speaks HTTP/1.1: one request at a time."""

from __future__ import annotations

import asyncio
from contextvars import copy_context
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, cast

import h11

from flowplane_engine.node.server.admission import Place
from flowplane_engine.node.server.deadline import Deadline
from flowplane_engine.node.server.holding import FindWait
from flowplane_engine.node.server.http import (
    check_body_length,
    choose_budget,
    describe_refusal,
    fit_response,
    reserve_body,
)
from flowplane_engine.node.server.http1_messages import CONTINUE, RequestReader, encode_response
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.replies import Reply, to_reply

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.server.http import HttpResponse, HttpService, Responder
    from flowplane_engine.node.server.limits import ByteBudget, Limits

# How long a client has to read the last response.
_CLOSE_TIMEOUT_SECONDS: Final = 1.0
_NO_REQUEST: Final = HttpHead("", "")


class Http1Connection(asyncio.Protocol):
    """Serves the requests of one client in their order."""

    def __init__(
        self,
        service: HttpService,
        limits: Limits,
        budget: ByteBudget,
        on_lost: Callable[[Http1Connection], None],
        find_wait: FindWait,
        place: Place,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._service = service
        self._limits = limits
        self._server_budget = budget
        self._budget = budget
        self._on_lost = on_lost
        self._find_wait = find_wait
        self._place = place
        place.is_busy = self._is_busy
        self._is_waiting = False
        self._held_head: HttpHead | None = None
        self._deadline = Deadline(self._loop)
        self._is_idle = True
        self._is_draining = False
        self._is_closing = False
        self._is_lost = False
        self._is_writing_paused = False
        # What the client has sent while its previous request is unfinished.
        self._early_bytes = 0
        # The current request. Without a responder it is refused, and the rest of its body is discarded.
        self._head = _NO_REQUEST
        self._responder: Responder | None = None
        self._has_responded = False
        self._body = bytearray()
        self._reserved_bytes = 0
        self._handler: asyncio.Future[Any] | None = None

    # Event loop callbacks

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Take over a connection on which a request has begun."""
        self._transport = cast("asyncio.Transport", transport)
        scheme = b"https" if transport.get_extra_info("ssl_object") else b"http"
        self._reader = RequestReader(scheme, self._limits.header_bytes)

    def connection_lost(self, error: Exception | None) -> None:
        """Cancel the request of a client that has left."""
        self._is_lost = True
        self._is_closing = True
        self._deadline.close()
        self._release()
        if self._handler is None:
            self._on_lost(self)
        else:
            self._handler.cancel()

    def pause_writing(self) -> None:
        """Take no further request until the client has read its response."""
        self._is_writing_paused = True

    def resume_writing(self) -> None:
        """Take requests again."""
        self._is_writing_paused = False
        self._loop.call_soon(self._advance)

    def data_received(self, data: bytes) -> None:
        """Process bytes from the client."""
        if self._is_closing:
            return
        self._reader.receive(data)
        if self._handler is None and not self._is_writing_paused:
            self._advance()
            return
        # Reading goes on up to a limit, because only a read shows that a waiting client has left.
        self._early_bytes += len(data)
        if self._early_bytes > self._limits.header_bytes:
            self._transport.pause_reading()

    # Shutdown

    def _is_busy(self) -> bool:
        return not self._is_idle

    def shut_down(self) -> None:
        """Close the connection once the request in progress has its response."""
        self._is_draining = True
        if self._is_idle:
            self._close()

    def close_now(self) -> None:
        """Cancel the request in progress and close the connection."""
        self._fail(Refused("The server is stopping.", HTTPStatus.SERVICE_UNAVAILABLE, title="UNAVAILABLE"))
        if self._handler is not None:
            self._handler.cancel()

    def recheck_calls(self, explain_refusal: Callable[[str], str]) -> None:
        """See `RpcServer`."""
        if reason := explain_refusal(self._head.authorization):
            headers = (("www-authenticate", "Bearer"),)
            self._fail(Refused(reason, HTTPStatus.UNAUTHORIZED, title="UNAUTHENTICATED", headers=headers))
            if self._handler is not None:
                self._handler.cancel()

    def _fail(self, error: Refused) -> None:
        self._is_draining = True
        if not self._has_responded:
            self._send(describe_refusal(error, self._head.target))
        self._close()

    def _close(self) -> None:
        if not self._is_closing:
            self._is_closing = True
            self._transport.close()
            self._deadline.set(_CLOSE_TIMEOUT_SECONDS, self._transport.abort)

    def _time_out(self) -> None:
        self._fail(Refused("The request took too long to arrive.", HTTPStatus.REQUEST_TIMEOUT))

    # Requests

    def _advance(self) -> None:
        """Work through what has arrived, until more is needed or a request is being answered."""
        try:
            while (
                self._handler is None and not self._is_writing_paused and not self._is_closing and not self._is_waiting
            ):
                if self._has_responded and not self._reader.is_in_body:
                    self._finish_request()
                elif not self._read_part():
                    return
        except h11.RemoteProtocolError as error:
            # The parser's message may quote a token.
            status = HTTPStatus(error.error_status_hint)
            self._fail(
                Refused("The request is not valid HTTP/1.1, or its headers are too long.", status, status.phrase)
            )

    def _read_part(self) -> bool:
        """Handle the next part of a request, and return whether there was one."""
        reader = self._reader
        if self._is_idle:
            if not reader.unread_bytes:
                return False
            self._is_idle = False
            self._deadline.set(self._limits.request_seconds, self._time_out)
        try:
            if self._held_head is not None or not reader.is_in_body:
                head = self._take_head()
                if head is None:
                    return False
                self._admit(head)
            if data := reader.read_body():
                self._add_data(data)
            if reader.is_in_body:
                return bool(data)
            self._start()
        except Refused as error:
            self._refuse(error)
        return True

    def _take_head(self) -> HttpHead | None:
        """Return the next request's head, unless it is incomplete or must wait."""
        if (head := self._held_head) is not None:
            self._held_head = None
            return head
        head = self._reader.read_head()
        if head is None or (wait := self._find_wait()) is None:
            return head
        self._held_head = head
        self._is_waiting = True
        self._transport.pause_reading()
        wait.add_done_callback(self._end_wait)
        return None

    def _end_wait(self, _: asyncio.Future[None]) -> None:
        self._is_waiting = False
        if not self._is_closing:
            self._transport.resume_reading()
            self._advance()

    def _admit(self, head: HttpHead) -> None:
        self._head = head
        self._is_draining |= self._reader.is_last
        if head.authorization != self._place.header:
            try:
                self._place.admit(head.authorization)
            except Refused:
                self._is_draining = True
                raise
        responder = self._service(head)
        check_body_length(responder, self._reader.declared_length, self._limits.message_bytes)
        self._responder = responder
        self._budget = choose_budget(responder, self._server_budget)
        if self._reader.expects_continue:
            self._transport.write(CONTINUE)

    def _add_data(self, data: bytes | bytearray) -> None:
        if self._responder is not None:
            check_body_length(self._responder, len(self._body) + len(data), self._limits.message_bytes)
            reserve_body(self._responder, self._budget, len(data))
            self._reserved_bytes += len(data)
            self._body += data

    def _refuse(self, error: Refused) -> None:
        """Respond at once, but keep reading: many clients look for a response only after sending everything."""
        self._responder = None
        self._release()
        # Such a client may send its body or its next request now, and nothing tells which.
        self._is_draining |= self._reader.expects_continue
        self._send(describe_refusal(error, self._head.target))

    def _start(self) -> None:
        responder = self._responder
        if responder is None:
            return
        self._deadline.clear()
        body = bytes(self._body)
        self._body.clear()
        # A responder may set context variables.
        context = copy_context()
        try:
            reply = to_reply(context.run(responder, body))
        except Exception as error:  # noqa: BLE001 - the reply raises it
            reply = Reply(None, error=error)
        self._handler = context.run(reply.start)
        self._handler.add_done_callback(partial(self._finish, responder, reply))

    def _finish(self, responder: Responder, reply: Reply[HttpResponse], future: asyncio.Future[Any]) -> None:
        self._handler = None
        try:
            self._send(fit_response(responder, self._budget, self._head, reply.finish(future)))
        except Exception, asyncio.CancelledError:  # noqa: BLE001 - a responder answers its own errors
            self._fail(Refused("The server has dropped the request.", HTTPStatus.INTERNAL_SERVER_ERROR))
        if self._is_lost:
            self._on_lost(self)
        else:
            self._advance()

    def _send(self, response: HttpResponse) -> None:
        if self._is_closing:
            return
        self._transport.write(encode_response(response, self._head.method, is_last=self._is_draining))
        self._has_responded = True
        if self._is_writing_paused:
            self._wait_for_reader(len(response.body))

    def _wait_for_reader(self, size: int) -> None:
        if self._budget.reserve(size):
            self._reserved_bytes += size
            self._deadline.set(self._limits.request_seconds, self._transport.abort)
        else:
            self._transport.abort()

    def _finish_request(self) -> None:
        self._release()
        if self._is_draining:
            self._close()
            return
        self._has_responded = False
        self._head = _NO_REQUEST
        self._responder = None
        self._is_idle = True
        self._deadline.set(self._limits.idle_seconds, self._close)
        if self._early_bytes > self._limits.header_bytes:
            self._transport.resume_reading()
        self._early_bytes = self._reader.unread_bytes

    def _release(self) -> None:
        self._budget.release(self._reserved_bytes)
        self._reserved_bytes = 0
        self._body.clear()
