"""A client connection that speaks HTTP/1.1: one request at a time, parsed by h11."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, cast

import h11

from flowplane_engine.node.server.http import (
    HttpHead,
    check_body_length,
    choose_budget,
    describe_refusal,
    fit_response,
    reserve_body,
)
from flowplane_engine.protocol.refusals import Refused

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
        self, service: HttpService, limits: Limits, budget: ByteBudget, on_lost: Callable[[Http1Connection], None]
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._service = service
        self._limits = limits
        self._server_budget = budget
        self._budget = budget
        self._on_lost = on_lost
        self._parser = h11.Connection(h11.SERVER, max_incomplete_event_size=limits.header_bytes)
        self._timer: asyncio.TimerHandle | None = None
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
        self._body = bytearray()
        self._reserved_bytes = 0
        self._task: asyncio.Task[None] | None = None

    # Event loop callbacks

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Take over a connection on which a request has begun."""
        self._transport = cast("asyncio.Transport", transport)
        if transport.get_extra_info("ssl_object"):
            self._scheme = b"https"
        else:
            self._scheme = b"http"

    def connection_lost(self, error: Exception | None) -> None:
        """Cancel the request of a client that has left."""
        self._is_lost = True
        self._is_closing = True
        self._cancel_timer()
        self._release()
        if self._task is None:
            self._on_lost(self)
        else:
            self._task.cancel()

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
        self._parser.receive_data(data)
        if self._task is None and not self._is_writing_paused:
            self._advance()
            return
        # Reading goes on up to a limit, because only a read shows that a waiting client has left.
        self._early_bytes += len(data)
        if self._early_bytes > self._limits.header_bytes:
            self._transport.pause_reading()

    # Shutdown

    def shut_down(self) -> None:
        """Close the connection once the request in progress has its response."""
        self._is_draining = True
        if self._is_idle:
            self._close()

    def close_now(self) -> None:
        """Cancel the request in progress and close the connection."""
        self._fail(Refused("The server is stopping.", HTTPStatus.SERVICE_UNAVAILABLE, title="UNAVAILABLE"))
        if self._task is not None:
            self._task.cancel()

    def recheck_calls(self, explain_refusal: Callable[[str], str]) -> None:
        """See `RpcServer`."""
        if reason := explain_refusal(self._head.authorization):
            headers = (("www-authenticate", "Bearer"),)
            self._fail(Refused(reason, HTTPStatus.UNAUTHORIZED, title="UNAUTHENTICATED", headers=headers))
            if self._task is not None:
                self._task.cancel()

    def _fail(self, error: Refused) -> None:
        self._is_draining = True
        if self._parser.our_state in (h11.IDLE, h11.SEND_RESPONSE):
            self._send(describe_refusal(error, self._head.target))
        self._close()

    def _close(self) -> None:
        if not self._is_closing:
            self._is_closing = True
            self._transport.close()
            self._set_timer(_CLOSE_TIMEOUT_SECONDS, self._transport.abort)

    def _set_timer(self, seconds: float, action: Callable[[], None]) -> None:
        self._cancel_timer()
        self._timer = self._loop.call_later(seconds, action)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _time_out(self) -> None:
        self._fail(Refused("The request took too long to arrive.", HTTPStatus.REQUEST_TIMEOUT))

    # Requests

    def _advance(self) -> None:
        """Work through what has arrived, until more is needed or a request is being answered."""
        try:
            while self._task is None and not self._is_writing_paused and not self._is_closing:
                if self._parser.our_state in (h11.DONE, h11.MUST_CLOSE) and self._parser.their_state != h11.SEND_BODY:
                    self._finish_request()
                elif not self._read_event():
                    return
        except h11.RemoteProtocolError as error:
            # The parser's message may quote a token.
            status = HTTPStatus(error.error_status_hint)
            self._fail(
                Refused("The request is not valid HTTP/1.1, or its headers are too long.", status, status.phrase)
            )

    def _read_event(self) -> bool:
        """Handle the next part of a request, and return whether there was one."""
        if self._is_idle:
            if not self._parser.trailing_data[0]:
                return False
            self._is_idle = False
            self._set_timer(self._limits.request_seconds, self._time_out)
        event = self._parser.next_event()
        try:
            if isinstance(event, h11.Request):
                self._admit(event)
            elif isinstance(event, h11.Data):
                self._add_data(event.data)
            elif isinstance(event, h11.EndOfMessage):
                self._start()
            else:
                return False
        except Refused as error:
            self._refuse(error)
        return True

    def _admit(self, request: h11.Request) -> None:
        fields = dict(request.headers)
        fields[b":scheme"] = self._scheme
        self._head = HttpHead.read(request.method, request.target, fields)
        responder = self._service(self._head)
        check_body_length(responder, int(fields.get(b"content-length", 0)), self._limits.message_bytes)
        self._responder = responder
        self._budget = choose_budget(responder, self._server_budget)
        if self._parser.they_are_waiting_for_100_continue:
            self._transport.write(self._parser.send(h11.InformationalResponse(status_code=100, headers=[])))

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
        self._is_draining |= self._parser.they_are_waiting_for_100_continue
        self._send(describe_refusal(error, self._head.target))

    def _start(self) -> None:
        if self._responder is not None:
            self._cancel_timer()
            self._task = self._loop.create_task(self._respond(self._responder, bytes(self._body)))
            self._task.add_done_callback(self._end_task)
            self._body.clear()

    async def _respond(self, responder: Responder, body: bytes) -> None:
        self._send(fit_response(responder, self._budget, self._head, await responder(body)))

    def _end_task(self, task: asyncio.Task[None]) -> None:
        self._task = None
        if self._is_lost:
            self._on_lost(self)
        elif task.cancelled() or task.exception() is not None:
            self._fail(Refused("The server has dropped the request.", HTTPStatus.INTERNAL_SERVER_ERROR))
        else:
            self._advance()

    def _send(self, response: HttpResponse) -> None:
        if self._is_closing:
            return
        status = response.status
        headers = response.list_headers()
        if self._is_draining:
            headers.append(("connection", "close"))
        send = self._parser.send
        head = send(h11.Response(status_code=status.value, reason=status.phrase, headers=headers))
        if response.body and self._head.method != "HEAD":
            body = send(h11.Data(response.body))
        else:
            body = b""
        self._transport.write(b"".join((head, body, send(h11.EndOfMessage()))))
        if self._is_writing_paused:
            self._wait_for_reader(len(body))

    def _wait_for_reader(self, size: int) -> None:
        if self._budget.reserve(size):
            self._reserved_bytes += size
            self._set_timer(self._limits.request_seconds, self._transport.abort)
        else:
            self._transport.abort()

    def _finish_request(self) -> None:
        self._release()
        if self._is_draining or h11.MUST_CLOSE in self._parser.states.values():
            self._close()
            return
        self._parser.start_next_cycle()
        self._head = _NO_REQUEST
        self._responder = None
        self._is_idle = True
        self._set_timer(self._limits.idle_seconds, self._close)
        self._early_bytes = len(self._parser.trailing_data[0])
        self._transport.resume_reading()

    def _release(self) -> None:
        self._budget.release(self._reserved_bytes)
        self._reserved_bytes = 0
        self._body.clear()
