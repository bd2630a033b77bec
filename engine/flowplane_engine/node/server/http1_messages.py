"""Reads the requests of an HTTP/1.1 connection, and writes its responses.

h11 decides what is valid, but takes longer for a request than the engine takes for a command. A client repeats its
headers, so the reader remembers those that h11 has accepted, apart from the body's length.
"""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import h11
from msgspec.structs import replace

from flowplane_engine.node.server.http_head import INBOUND_PREFIX, HttpHead

if TYPE_CHECKING:
    from flowplane_engine.node.server.http import HttpResponse

CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"

_REMEMBERED_HEADS: Final = 4
_MAX_REMEMBERED_BYTES: Final = 4096
_HEAD_END: Final = b"\r\n\r\n"
# The head of a request to a webhook keeps all headers, including the length, so it cannot be reused.
_REQUEST_LINE: Final = re.compile(
    rb"(GET|POST|PUT|PATCH|DELETE) (?!%b)([!-~]+) HTTP/1\.1(?=\r\n)" % INBOUND_PREFIX.encode()
)
_LENGTH: Final = re.compile(rb"\r\n[Cc]ontent-[Ll]ength: ([0-9]{1,10})\r\n")
_NO_BODY: Final = frozenset({HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED})
# A constant is faster to read than an enum's member.
_OK_STATUS: Final = HTTPStatus.OK
_NO_CONTENT_STATUS: Final = HTTPStatus.NO_CONTENT
_NO_CONTENT: Final = b"HTTP/1.1 204 No Content\r\n\r\n"
_JSON: Final = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n%b"


class _SplitHead(NamedTuple):
    """A usual head. `headers` are the bytes before and after the digits of `length`, and `size` counts all bytes."""

    method: bytes
    target: bytes
    headers: tuple[bytes, bytes]
    length: int
    size: int


class RequestReader:
    """Turns bytes into one request after another. Reading raises `h11.RemoteProtocolError`.

    Attributes:
        is_in_body: the current request's head has been read, but not the end of its body.
        declared_length: its `Content-Length`, or 0.
        is_last: its client closes the connection after the response.
    """

    def __init__(self, scheme: bytes, max_head_bytes: int) -> None:
        self.is_in_body = False
        self.declared_length = 0
        self.is_last = False
        self._scheme = scheme
        self._max_head_bytes = max_head_bytes
        self._buffer = bytearray()
        self._known: dict[tuple[bytes, bytes], HttpHead] = {}
        # Only a request with new headers has a parser. Otherwise, this many bytes of the body are still to come.
        self._parser: h11.Connection | None = None
        self._missing_bytes = 0

    @property
    def unread_bytes(self) -> int:
        """Between two requests, how much has arrived of the next ones."""
        return len(self._buffer)

    @property
    def expects_continue(self) -> bool:
        """Whether the client may hold its body back until it is asked for it."""
        return self._parser is not None and self._parser.they_are_waiting_for_100_continue

    def receive(self, data: bytes) -> None:
        """Take bytes from the client."""
        if self._parser is None:
            self._buffer += data
        else:
            self._parser.receive_data(data)

    def read_head(self) -> HttpHead | None:
        """Return the head of the next request, once it has arrived."""
        usual = None
        if self._parser is None:
            if not self._buffer:
                return None
            usual = _split_head(bytes(self._buffer[:_MAX_REMEMBERED_BYTES]))
            if usual is not None and (known := self._known.get(usual.headers)):
                del self._buffer[: usual.size]
                self.declared_length = usual.length
                self._missing_bytes = usual.length
                self.is_in_body = True
                return replace(known, method=usual.method.decode(), target=usual.target.decode())
            self._parser = h11.Connection(h11.SERVER, max_incomplete_event_size=self._max_head_bytes)
            self._parser.receive_data(bytes(self._buffer))
            self._buffer.clear()
        request = self._parser.next_event()
        if not isinstance(request, h11.Request):
            return None
        return self._begin(request, usual)

    def read_body(self) -> bytes | bytearray:
        """Return the next part of the body, which is empty at the end and while nothing more has arrived."""
        if self._parser is None:
            part = self._buffer[: self._missing_bytes]
            del self._buffer[: self._missing_bytes]
            self._missing_bytes -= len(part)
            self.is_in_body = self._missing_bytes > 0
            return part
        event = self._parser.next_event()
        if isinstance(event, h11.Data):
            # It is a bytearray, although h11 declares bytes. Compiled code would check that.
            part_of_any_type: Any = event
            return bytes(part_of_any_type.data)
        if isinstance(event, h11.EndOfMessage):
            self._buffer += self._parser.trailing_data[0]
            self._parser = None
            self.is_in_body = False
        return b""

    def _begin(self, request: h11.Request, usual: _SplitHead | None) -> HttpHead:
        headers = list(request.headers)
        fields = dict(headers)
        options = b",".join([value for name, value in headers if name == b"connection"]).lower().split(b",")
        self.is_last = request.http_version < b"1.1" or b"close" in map(bytes.strip, options)
        self.declared_length = int(fields.get(b"content-length", 0))
        self.is_in_body = True
        head = HttpHead.read(request.method, request.target, fields | {b":scheme": self._scheme})
        if usual is not None and not self.is_last and _can_repeat(usual, fields):
            if len(self._known) == _REMEMBERED_HEADS:
                self._known.clear()
            self._known[usual.headers] = head
        return head


def _split_head(data: bytes) -> _SplitHead | None:
    line = _REQUEST_LINE.match(data)
    end = data.find(_HEAD_END)
    if line is None or end < 0:
        return None
    size = end + len(_HEAD_END)
    length = _LENGTH.search(data, 0, size)
    if length is None:
        return _SplitHead(line[1], line[2], (data[line.end() : size], b""), 0, size)
    headers = data[line.end() : length.start(1)], data[length.end(1) : size]
    return _SplitHead(line[1], line[2], headers, int(length[1]), size)


def _can_repeat(head: _SplitHead, fields: dict[bytes, bytes]) -> bool:
    """Return whether h11 would read the same headers with any length, and take that many bytes for the body."""
    before, after = head.headers
    # The request line and the empty line end in a line feed too. So no header was repeated, folded or left unread.
    has_field_for_each_line = before.count(b"\n") + after.count(b"\n") == len(fields) + 2
    has_same_length = bool(after) == (b"content-length" in fields)
    return has_field_for_each_line and has_same_length and fields.keys().isdisjoint((b"transfer-encoding", b"expect"))


def encode_response(response: HttpResponse, method: str, *, is_last: bool) -> bytes:
    """Return the response to a request with this method. Raises `h11.LocalProtocolError` for an invalid header."""
    status = response.status
    if not (response.headers or is_last or method == "HEAD"):
        if status is _NO_CONTENT_STATUS:
            return _NO_CONTENT
        if status is _OK_STATUS and response.content_type == "application/json":
            return _JSON % (len(response.body), response.body)
    headers = response.list_headers()
    if is_last:
        headers.append(("connection", "close"))
    checked = h11.Response(status_code=status.value, reason=status.phrase, headers=headers)
    lines = [b"HTTP/1.1 %d %b" % (checked.status_code, checked.reason), *map(b": ".join, checked.headers.raw_items())]
    body = b"" if method == "HEAD" or status in _NO_BODY else response.body
    return b"\r\n".join((*lines, b"", body))
