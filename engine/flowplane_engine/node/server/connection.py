"""A client connection: receives frames, enforces the protocol and checks liveness."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import Final, cast

from flowplane_engine.node.server import frames
from flowplane_engine.node.server.admission import Place
from flowplane_engine.node.server.calls import Calls
from flowplane_engine.node.server.frame_writer import FrameWriter
from flowplane_engine.node.server.frames import ConnectionFault, ErrorCode, FrameReader, StreamFault, encode_frame
from flowplane_engine.node.server.headers import DECODED_LISTS
from flowplane_engine.node.server.holding import FindWait
from flowplane_engine.node.server.http import HttpService
from flowplane_engine.node.server.limits import MEGABYTE, ByteBudget, Limits, RateLimit
from flowplane_engine.node.server.method import Method
from flowplane_engine.protocol.refusals import RpcStatus
from flowplane_shared.client_limits import ClientLimit

LOG = logging.getLogger(__name__)

# The connection's receive window. It is replenished when half is used.
_RECEIVE_WINDOW: Final = 16 * MEGABYTE
# Extra stream window beyond the largest message, so that an oversized message gets a proper error.
_STREAM_RESERVE: Final = 64 * 1024
# Unproductive frames are checked against their limit in batches of this size.
_CONTROL_FRAMES_AT_ONCE: Final = 100
# Per data frame, clients update two windows, and some also send a PING and acknowledge the server's.
_CONTROL_FRAMES_PER_RESPONSE: Final = 4

_HTTP_1_STARTS: Final = (b"GET ", b"HEAD ", b"POST ", b"PUT ", b"PATCH ", b"DELETE ", b"OPTIONS ")
_KEEPALIVE_PING: Final = encode_frame(frames.PING, 0, 0, b"present?")
# Its acknowledgement shows that the client has received the preceding GOAWAY.
_GOAWAY_PING: Final = b"goodbye!"
# How long a client has to acknowledge it and to read the last frames.
_CLOSE_TIMEOUT_SECONDS: Final = 1.0


class Connection(asyncio.Protocol):
    """Speaks HTTP/2 with one client. `on_http1` takes over if the first bytes are of HTTP/1.1."""

    def __init__(
        self,
        methods: Mapping[str, Method],
        service: HttpService,
        limits: Limits,
        server_budget: ByteBudget,
        *,
        on_lost: Callable[[Connection], None],
        on_http1: Callable[[Connection, asyncio.Transport, bytes], None],
        find_wait: FindWait,
        place: Place,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._limits = limits
        self._on_lost = on_lost
        self._on_http1 = on_http1
        self._find_wait = find_wait
        self._place = place
        # What has arrived since a wait began.
        self._held = b""
        budget = ByteBudget(limits.buffered_bytes_per_connection, server_budget)
        self._writer = FrameWriter(self._loop, budget, limits.buffered_bytes_per_connection)
        self._calls = Calls(methods, service, limits, self._writer, budget, place, self._on_idle, self.shut_down)
        self._frames = FrameReader()
        self._transport: asyncio.Transport | None = None
        self._is_lost = False
        # Whether a graceful shutdown has started.
        self._is_draining = False
        # Whether further input from the client is ignored.
        self._is_closing = False
        # The part of the client preface received so far, or None once it is complete.
        self._preface: bytes | None = b""
        self._has_settings = False
        # The stream, flags and block of headers that the next frame continues.
        self._unfinished: tuple[int, int, bytearray] | None = None
        self._received_bytes = 0

        now = self._loop.time()
        self._resets = RateLimit(limits.resets_per_second, now)
        self._control_frames = 0
        self._control_rate = RateLimit(limits.control_frames_per_second, now)
        self._opened_at = now
        self._received_at = now
        self._called_at = now
        self._watch_seconds = (
            min(limits.handshake_seconds, limits.request_seconds, limits.idle_seconds, limits.keepalive_seconds) / 2
        )
        self._watch_timer: asyncio.TimerHandle | None = None
        self._close_timer: asyncio.TimerHandle | None = None

    # Event loop callbacks

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Set up a connection after its TLS handshake, if any."""
        self._transport = cast("asyncio.Transport", transport)
        self._place.drop = self._transport.abort
        self._place.is_busy = self._calls.is_busy
        self._writer.open(self._transport)
        now = self._loop.time()
        self._opened_at = now
        self._received_at = now
        self._called_at = now
        self._watch_timer = self._loop.call_later(self._watch_seconds, self._watch)

    def connection_lost(self, error: Exception | None) -> None:
        """End the calls of a client that has left."""
        self._is_lost = True
        self._is_closing = True
        for timer in (self._watch_timer, self._close_timer):
            if timer is not None:
                timer.cancel()
        self._release_transport()
        self._calls.drop_all()
        self._on_idle()

    def _release_transport(self) -> None:
        """Discard the TLS buffers. This object is in a reference cycle, and a node seldom collects garbage."""
        self._writer.close()
        self._transport = None

    def pause_writing(self) -> None:
        """Stop sending data until the client has read more."""
        self._writer.pause()

    def resume_writing(self) -> None:
        """Send data again."""
        self._writer.resume()

    def data_received(self, data: bytes) -> None:
        """Process bytes from the client."""
        if self._is_closing:
            return
        self._received_at = self._loop.time()
        try:
            if self._preface is not None:
                data = self._receive_preface(data)
        except ConnectionFault as fault:
            self._fail(fault.code, fault.reason)
            return
        if self._held:
            self._held += data
        elif data and (wait := self._find_wait()) is not None:
            assert self._transport is not None
            self._held = data
            self._transport.pause_reading()
            wait.add_done_callback(self._end_wait)
        else:
            self._receive_frames(data)

    def _end_wait(self, _: asyncio.Future[None]) -> None:
        data = self._held
        self._held = b""
        if self._transport is not None and not self._is_closing:
            self._transport.resume_reading()
            self._receive_frames(data)

    def _receive_frames(self, data: bytes) -> None:
        try:
            for kind, flags, stream_id, payload in self._frames.read(data):
                try:
                    self._receive_frame(kind, flags, stream_id, payload)
                except StreamFault as fault:
                    self._calls.reset(fault.stream_id, fault.code)
                    self._count_reset()
        except ConnectionFault as fatal:
            self._fail(fatal.code, fatal.reason)

    # Shutdown

    def shut_down(self) -> None:
        """Send GOAWAY, and close the connection once the calls in progress have finished."""
        if not self._has_settings:
            self._close()
            return
        if self._is_draining:
            return
        self._is_draining = True
        # Calls may still be in flight, so send the last stream id only after the client has seen the GOAWAY.
        self._writer.write(
            frames.encode_goaway(frames.LARGEST_STREAM_ID, ErrorCode.NO_ERROR),
            encode_frame(frames.PING, 0, 0, _GOAWAY_PING),
        )
        self._close_timer = self._loop.call_later(_CLOSE_TIMEOUT_SECONDS, self._refuse_calls)

    def close_now(self) -> None:
        """Cancel all calls in progress and close the connection."""
        self._calls.end_all(RpcStatus.UNAVAILABLE, "The server is stopping.")
        self._close()

    def recheck_calls(self, explain_refusal: Callable[[str], str]) -> None:
        """See `RpcServer`."""
        self._calls.recheck(explain_refusal)

    def abort(self) -> None:
        """Drop the connection without notifying the client."""
        if self._transport is not None:
            self._transport.abort()

    def _refuse_calls(self) -> None:
        if not self._calls.is_closed:
            self._calls.is_closed = True
            self._writer.write(frames.encode_goaway(self._calls.last_stream_id, ErrorCode.NO_ERROR))
            self._on_idle()

    def _fail(self, code: ErrorCode, reason: str) -> None:
        """End a connection whose client broke the protocol."""
        LOG.info("Closed a connection (%s): %s", code.name, reason)
        self._is_closing = True
        self._calls.drop_all()
        self._writer.write(frames.encode_goaway(self._calls.last_stream_id, code, reason))
        self._writer.flush()
        self._writer.close()
        if self._transport is not None and self._transport.can_write_eof():
            self._transport.write_eof()
        # Closing immediately, with unread client data, would lose the last frame in flight.
        self._schedule_close(self._close)

    def _close(self) -> None:
        self._is_closing = True
        if self._transport is not None and not self._is_lost:
            self._writer.flush()
            self._transport.close()
            self._schedule_close(self._transport.abort)

    def _schedule_close(self, action: Callable[[], None]) -> None:
        if self._close_timer is not None:
            self._close_timer.cancel()
        self._close_timer = self._loop.call_later(_CLOSE_TIMEOUT_SECONDS, action)

    def _on_idle(self) -> None:
        """Handle the end of the last call or the last handler."""
        self._called_at = self._loop.time()
        if self._is_lost:
            if not self._calls.has_handlers:
                self._on_lost(self)
        elif self._calls.is_closed and not self._calls and not self._is_closing:
            self._close()

    def _watch(self) -> None:
        """Close a connection that never starts, is idle, or has an unresponsive client."""
        self._watch_timer = self._loop.call_later(self._watch_seconds, self._watch)
        if self._is_closing:
            return
        now = self._loop.time()
        if not self._has_settings:
            if now - self._opened_at >= self._limits.handshake_seconds:
                self._fail(ErrorCode.SETTINGS_TIMEOUT, "The client did not complete the HTTP/2 handshake.")
            return
        self._calls.end_slow_requests(now)
        if self._calls:
            silent_seconds = now - self._received_at
            if silent_seconds >= 2 * self._limits.keepalive_seconds:
                LOG.info("Dropped a connection whose client does not respond.")
                self.abort()
            elif silent_seconds >= self._limits.keepalive_seconds:
                self._writer.write(_KEEPALIVE_PING)
        elif now - self._called_at >= self._limits.idle_seconds:
            self.shut_down()

    # Frames

    def _receive_preface(self, data: bytes) -> bytes:
        """Consume the client preface and return the remaining bytes."""
        assert self._preface is not None
        self._preface += data
        if not self._preface.startswith(frames.CLIENT_PREFACE):
            if any(start.startswith(self._preface) for start in (frames.CLIENT_PREFACE, *_HTTP_1_STARTS)):
                return b""
            if not self._preface.startswith(_HTTP_1_STARTS):
                raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "The client does not speak HTTP.")
            assert self._transport is not None
            assert self._watch_timer is not None
            self._watch_timer.cancel()
            self._on_http1(self, self._transport, self._preface)
            self._preface = b""
            self._release_transport()
            return b""
        rest = self._preface[len(frames.CLIENT_PREFACE) :]
        self._preface = None
        self._writer.write(
            frames.encode_settings(
                {
                    frames.MAX_CONCURRENT_STREAMS: self._limits.streams_per_connection,
                    # Never less than the default that a client assumes before it reads this.
                    frames.INITIAL_WINDOW_SIZE: max(
                        frames.DEFAULT_WINDOW, min(self._limits.message_bytes + _STREAM_RESERVE, frames.LARGEST_WINDOW)
                    ),
                    frames.MAX_HEADER_LIST_SIZE: self._limits.header_bytes,
                }
            ),
            frames.encode_window_update(0, _RECEIVE_WINDOW - frames.DEFAULT_WINDOW),
        )
        return rest

    def _receive_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if self._unfinished is not None and (kind != frames.CONTINUATION or stream_id != self._unfinished[0]):
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "A frame interrupted the headers of a call.")
        if not self._has_settings and kind != frames.SETTINGS:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "The first frame must be SETTINGS.")
        receive = _RECEIVERS.get(kind)
        if receive is None:
            # Extensions that we do not know are to be ignored.
            self._count_control_frame()
            return
        if (stream_id == 0) is not (kind in _CONNECTION_FRAMES) and kind != frames.WINDOW_UPDATE:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "A frame has the wrong kind of stream.")
        receive(self, flags, stream_id, payload)

    def _receive_data(self, flags: int, stream_id: int, payload: bytes) -> None:
        self._received_bytes += len(payload)
        if self._received_bytes > _RECEIVE_WINDOW // 2:
            self._writer.write(frames.encode_window_update(0, self._received_bytes))
            self._received_bytes = 0
        data = frames.strip_padding(flags, payload)
        if not data and not flags & frames.END_STREAM:
            self._count_control_frame()
        self._calls.receive_data(stream_id, data, len(payload) - len(data), bool(flags & frames.END_STREAM))

    def _receive_headers(self, flags: int, stream_id: int, payload: bytes) -> None:
        block = frames.strip_priority(flags, stream_id, frames.strip_padding(flags, payload))
        if flags & frames.END_HEADERS:
            self._calls.receive_headers(stream_id, block, bool(flags & frames.END_STREAM))
        else:
            self._unfinished = stream_id, flags, bytearray(block)

    def _receive_continuation(self, flags: int, stream_id: int, payload: bytes) -> None:
        if self._unfinished is None:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "CONTINUATION arrived without HEADERS.")
        self._count_control_frame()
        _, first_flags, block = self._unfinished
        block += payload
        if len(block) > DECODED_LISTS * self._limits.header_bytes:
            raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "The headers of a call are far too long.")
        if flags & frames.END_HEADERS:
            self._unfinished = None
            self._calls.receive_headers(stream_id, bytes(block), bool(first_flags & frames.END_STREAM))

    def _receive_priority(self, flags: int, stream_id: int, payload: bytes) -> None:
        self._count_control_frame()
        frames.check_priority(stream_id, payload)

    def _receive_reset(self, flags: int, stream_id: int, payload: bytes) -> None:
        frames.decode_number(payload)
        if self._calls.receive_reset(stream_id):
            self._count_reset()
        else:
            self._count_control_frame()

    def _receive_settings(self, flags: int, stream_id: int, payload: bytes) -> None:
        if flags & frames.ACK:
            if payload:
                raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "A SETTINGS acknowledgement must be empty.")
            return
        settings = {}
        for setting, value in frames.decode_settings(payload):
            frames.check_setting(setting, value)
            settings[setting] = value
        if self._has_settings:
            # They can change the windows of all calls, which costs more than other frames.
            self._count_reset()
        self._has_settings = True
        # The acknowledgement must precede any data that only the new settings allow.
        self._writer.write(encode_frame(frames.SETTINGS, frames.ACK, 0))
        if settings.get(frames.HEADER_TABLE_SIZE, frames.DEFAULT_TABLE_BYTES) < frames.DEFAULT_TABLE_BYTES:
            self._writer.confirm_no_table()
        if frames.MAX_FRAME_SIZE in settings:
            self._writer.limit_frames(settings[frames.MAX_FRAME_SIZE])
        if frames.INITIAL_WINDOW_SIZE in settings:
            self._calls.change_initial_window(settings[frames.INITIAL_WINDOW_SIZE])

    def _receive_push_promise(self, flags: int, stream_id: int, payload: bytes) -> None:
        raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "A client cannot push.")

    def _receive_ping(self, flags: int, stream_id: int, payload: bytes) -> None:
        if len(payload) != len(_GOAWAY_PING):
            raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "A PING must have 8 bytes.")
        if not flags & frames.ACK:
            self._count_control_frame()
            self._writer.write(encode_frame(frames.PING, frames.ACK, 0, payload))
        elif payload == _GOAWAY_PING:
            self._refuse_calls()

    def _receive_goaway(self, flags: int, stream_id: int, payload: bytes) -> None:
        """Only count the frame: it concerns server-initiated streams, and the client closes the connection itself."""
        self._count_control_frame()

    def _receive_window_update(self, flags: int, stream_id: int, payload: bytes) -> None:
        self._count_control_frame()
        increment = frames.decode_number(payload) & frames.LARGEST_WINDOW
        if stream_id:
            self._calls.receive_window_update(stream_id, increment)
        elif increment:
            self._writer.increase_window(increment)
        else:
            raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "A window increment must not be 0.")

    def _count_reset(self) -> None:
        if not self._resets.allows(self._loop.time()):
            self._place.note_refusal(ClientLimit.FRAME_RATE)
            raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "Too many calls were reset.")

    def _count_control_frame(self) -> None:
        self._control_frames += 1
        if self._control_frames < _CONTROL_FRAMES_AT_ONCE:
            return
        excess = self._control_frames - _CONTROL_FRAMES_PER_RESPONSE * self._writer.take_data_frames()
        self._control_frames = 0
        if excess > 0 and not self._control_rate.allows(self._received_at, excess):
            self._place.note_refusal(ClientLimit.FRAME_RATE)
            raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "Too many control frames were sent.")


_RECEIVERS: Final[dict[int, Callable[[Connection, int, int, bytes], None]]] = {
    frames.DATA: Connection._receive_data,
    frames.HEADERS: Connection._receive_headers,
    frames.PRIORITY: Connection._receive_priority,
    frames.RST_STREAM: Connection._receive_reset,
    frames.SETTINGS: Connection._receive_settings,
    frames.PUSH_PROMISE: Connection._receive_push_promise,
    frames.PING: Connection._receive_ping,
    frames.GOAWAY: Connection._receive_goaway,
    frames.WINDOW_UPDATE: Connection._receive_window_update,
    frames.CONTINUATION: Connection._receive_continuation,
}
_CONNECTION_FRAMES: Final = frozenset({frames.SETTINGS, frames.PING, frames.GOAWAY})
