"""Header blocks: decodes those of requests (RFC 9113, section 8, plus gRPC's) and encodes those of responses."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import Final
from urllib.parse import quote

from hpack.hpack import encode_integer

from flowplane_engine.node.server.field_decoder import FIELD_OVERHEAD, FieldDecoder
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.protocol.refusals import RpcStatus

# A header list this many times over the limit is not even decoded, which closes the connection.
DECODED_LISTS: Final = 4
# How many different blocks, and how many different requests, are remembered for a connection.
_CACHE_SIZE: Final = 32
_MAX_CACHED_BLOCK_BYTES: Final = 1_024

_NAME: Final = re.compile(rb"[!#$%&'*+\-.^_`|~0-9a-z]+")
_VALUE: Final = re.compile(rb"(?:[^\0\r\n \t](?:[^\0\r\n]*[^\0\r\n \t])?)?")
_PSEUDO_NAMES: Final = frozenset({b":method", b":scheme", b":path", b":authority"})
# They belong to connections of HTTP/1.1.
_FORBIDDEN_NAMES: Final = frozenset(
    {b"connection", b"proxy-connection", b"keep-alive", b"transfer-encoding", b"upgrade"}
)
# If one of these appeared twice, different readers could see different requests.
_SINGLE_NAMES: Final = frozenset(
    {b"host", b"authorization", b"content-type", b"content-length", b"grpc-timeout", b"grpc-encoding"}
)
_CONTENT_TYPE: Final = re.compile(rb"application/grpc(\+proto)?\s*(;.*)?", re.IGNORECASE)
_TIMEOUT: Final = re.compile(rb"([0-9]{1,8})([HMSmun])")
_TIMEOUT_UNITS: Final = {b"H": 3600.0, b"M": 60.0, b"S": 1.0, b"m": 1e-3, b"u": 1e-6, b"n": 1e-9}
_ANY_TIMEOUT: Final = (b"grpc-timeout", b"")
# Longer than any connection lives, and short enough for every timer.
_MAX_TIMEOUT_SECONDS: Final = 365 * 86_400.0

_PLAIN_IN_MESSAGE: Final = "".join(chr(code) for code in range(0x20, 0x7F) if chr(code) != "%")
# Clients refuse trailers past 8 kB.
_MAX_MESSAGE_LENGTH: Final = 4_096


class MalformedHeadersError(Exception):
    """The headers break a rule of HTTP, so that their stream cannot be served."""


@dataclass(frozen=True, slots=True)
class RequestHead:
    """The request headers that matter to a gRPC server."""

    path: str
    authorization: str = ""
    encoding: str = "identity"
    traceparent: str = ""
    idempotency_key: str = ""
    user_agent: str = ""
    content_length: int | None = None
    # Set for a request that is not a gRPC call.
    http: HttpHead | None = None
    refusal: tuple[RpcStatus, str] | None = None


class HeaderReader:
    """Decodes the header blocks of one connection.

    A client's calls usually have the same headers except for the timeout. Results are therefore cached by block, while
    the HPACK table is unchanged, and by decoded headers.
    """

    def __init__(self, limit_bytes: int) -> None:
        self._limit_bytes = limit_bytes
        self._decoder = FieldDecoder(limit_bytes * DECODED_LISTS)
        self._known_blocks: dict[bytes, tuple[RequestHead, float | None]] = {}
        self._known_heads: dict[tuple[tuple[bytes, bytes], ...], RequestHead] = {}

    def read_request(self, block: bytes) -> tuple[RequestHead, float | None]:
        """Decode the headers that open a request. Return them and the call's timeout in seconds.

        Raises:
            MalformedHeadersError: they break a rule of HTTP.
            ConnectionFault: the block cannot be decoded, nor any after it.
        """
        request = self._known_blocks.get(block)
        if request is None:
            request = self._read_fields(self._decode(block))
            if not self._decoder.has_changed_table and len(block) <= _MAX_CACHED_BLOCK_BYTES:
                _remember(self._known_blocks, block, request)
        return request

    def read_trailers(self, block: bytes) -> bool:
        """Decode trailers, to keep the table in sync, and return whether they are valid."""
        fields = self._decode(block)
        try:
            for name, value in fields:
                _check_field(name, value)
        except MalformedHeadersError:
            return False
        return True

    def _decode(self, block: bytes) -> list[tuple[bytes, bytes]]:
        fields = self._decoder.decode(block)
        if self._decoder.has_changed_table:
            self._known_blocks.clear()
        return fields

    def _read_fields(self, fields: list[tuple[bytes, bytes]]) -> tuple[RequestHead, float | None]:
        timeout = None
        for index, (name, value) in enumerate(fields):
            if name == b"grpc-timeout":
                timeout = value
                fields[index] = _ANY_TIMEOUT
        key = tuple(fields)
        head = self._known_heads.get(key)
        if head is None:
            head = _read_head(fields, self._limit_bytes)
            if head.refusal is None:
                _remember(self._known_heads, key, head)
        if timeout is None:
            return head, None
        if parts := _TIMEOUT.fullmatch(timeout):
            return head, min(int(parts[1]) * _TIMEOUT_UNITS[parts[2]], _MAX_TIMEOUT_SECONDS)
        refusal = RpcStatus.INVALID_ARGUMENT, "The header grpc-timeout must be up to 8 digits and a unit, such as 10S."
        return replace(head, refusal=head.refusal or refusal), None


def _remember[Key, Value](known: dict[Key, Value], key: Key, value: Value) -> None:
    if len(known) >= _CACHE_SIZE:
        known.clear()
    known[key] = value


def _read_head(fields: list[tuple[bytes, bytes]], limit_bytes: int) -> RequestHead:
    found = _collect_fields(fields)
    method = found.get(b":method", b"")
    path = found.get(b":path", b"")
    if method == b"CONNECT":
        if b":scheme" in found or b":path" in found or b":authority" not in found:
            raise MalformedHeadersError("CONNECT must have only an authority.")
    elif not method or not path or not found.get(b":scheme"):
        raise MalformedHeadersError("A request must have a method, scheme and path.")
    if found.get(b"host", b"").lower() not in (b"", found.get(b":authority", b"").lower()) and b":authority" in found:
        raise MalformedHeadersError("The request is for two hosts.")
    content_length = found.get(b"content-length")
    if content_length is not None and not (content_length.isdigit() and len(content_length) < 20):
        raise MalformedHeadersError("The content length is not a number.")

    is_call = method == b"POST" and _CONTENT_TYPE.fullmatch(found.get(b"content-type", b""))
    refusal = None
    if sum(len(name) + len(value) + FIELD_OVERHEAD for name, value in fields) > limit_bytes:
        refusal = (
            RpcStatus.RESOURCE_EXHAUSTED,
            f"The headers of the call are too long. The limit is {limit_bytes} bytes.",
        )
    return RequestHead(
        path=path.decode("latin-1"),
        authorization=found.get(b"authorization", b"").decode("latin-1"),
        encoding=found.get(b"grpc-encoding", b"identity").decode("latin-1"),
        traceparent=found.get(b"traceparent", b"").decode("latin-1"),
        idempotency_key=found.get(b"idempotency-key", b"").decode("latin-1"),
        user_agent=found.get(b"user-agent", b"").decode("latin-1"),
        content_length=None if content_length is None else int(content_length),
        http=None if is_call else HttpHead.read(method, path, found),
        refusal=refusal,
    )


def _collect_fields(fields: list[tuple[bytes, bytes]]) -> dict[bytes, bytes]:
    found: dict[bytes, bytes] = {}
    has_regular = False
    for name, value in fields:
        if name[:1] == b":":
            if has_regular or name in found or name not in _PSEUDO_NAMES or not _VALUE.fullmatch(value):
                raise MalformedHeadersError("A pseudo-header is unknown, repeated or misplaced.")
        else:
            has_regular = True
            _check_field(name, value)
            if name in _SINGLE_NAMES and name in found:
                raise MalformedHeadersError("A single-value header is repeated.")
        found[name] = value
    return found


def _check_field(name: bytes, value: bytes) -> None:
    if not _NAME.fullmatch(name) or not _VALUE.fullmatch(value):
        raise MalformedHeadersError("A header has invalid characters.")
    if name in _FORBIDDEN_NAMES or (name == b"te" and value.lower() != b"trailers"):
        raise MalformedHeadersError("A header belongs to HTTP/1.1.")


def encode_fields(*fields: tuple[str, str]) -> bytes:
    """Write headers as literals that enter no table, so that one block fits every client at any time."""
    block = bytearray()
    for field in fields:
        block.append(0)
        for text in field:
            block += encode_integer(len(text), 7)
            block += text.encode("ascii")
    return bytes(block)


RESPONSE_HEADERS: Final = encode_fields((":status", "200"), ("content-type", "application/grpc"))
OK_TRAILERS: Final = encode_fields(("grpc-status", "0"))
ACCEPTED_ENCODINGS: Final = encode_fields(("grpc-accept-encoding", "identity,deflate,gzip"))


def encode_status(status: RpcStatus, message: str) -> bytes:
    """Write the trailers that carry a call's outcome."""
    message = message.strip()
    while True:
        encoded = quote(message, safe=_PLAIN_IN_MESSAGE, errors="replace")
        if len(encoded) <= _MAX_MESSAGE_LENGTH:
            break
        message = message[: len(message) * 3 // 4].rstrip()
    trailers = encode_fields(("grpc-status", str(int(status))), ("grpc-message", encoded))
    if status is RpcStatus.UNIMPLEMENTED:
        return trailers + ACCEPTED_ENCODINGS
    return trailers


def encode_http_response(response: HttpResponse) -> bytes:
    """Write the headers of a response to a request that is not a gRPC call."""
    return encode_fields((":status", str(response.status.value)), *response.list_headers())
