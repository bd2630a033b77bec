"""gRPC message framing: a five-byte prefix with compression and length, then the payload."""

from __future__ import annotations

import struct
import zlib
from typing import Final

from google.protobuf.message import DecodeError, Message

from flowplane_engine.protocol.refusals import Refused, RpcStatus

PREFIX: Final = struct.Struct(">BI")
# zlib selects the format by its `wbits` argument.
_WINDOW_BITS: Final = {"gzip": 31, "deflate": 15}


def check_length(body: bytes | bytearray, limit_bytes: int) -> None:
    """Reject a message whose actual or declared length is too large, before all of it arrives."""
    if len(body) >= PREFIX.size:
        length = PREFIX.unpack_from(body)[1]
    else:
        length = 0
    if max(length, len(body) - PREFIX.size) > limit_bytes:
        raise _too_long(limit_bytes)


def parse_request(body: bytes | bytearray, encoding: str, request_type: type[Message], limit_bytes: int) -> Message:
    """Read the one message that a request consists of.

    Raises:
        Refused: there is not exactly one, it is too long, or no message of this type.
    """
    if not body:
        raise Refused("The call has no message.", RpcStatus.UNIMPLEMENTED)
    if len(body) < PREFIX.size:
        raise Refused("The call's message is truncated.", RpcStatus.INTERNAL)
    is_compressed, length = PREFIX.unpack_from(body)
    if length > limit_bytes:
        raise _too_long(limit_bytes)
    if len(body) < PREFIX.size + length:
        raise Refused("The call's message is truncated.", RpcStatus.INTERNAL)
    if len(body) > PREFIX.size + length:
        raise Refused("The call has more than one message.", RpcStatus.UNIMPLEMENTED)
    data = bytes(body[PREFIX.size :])
    if is_compressed:
        data = _decompress(data, encoding, limit_bytes)
    try:
        return request_type.FromString(data)
    except DecodeError:
        raise Refused(
            f"The call's message cannot be read as a {request_type.DESCRIPTOR.full_name}.", RpcStatus.INTERNAL
        ) from None


def _decompress(data: bytes, encoding: str, limit_bytes: int) -> bytes:
    if encoding == "identity":
        raise Refused("The call's message is compressed, but its headers name no encoding.", RpcStatus.INTERNAL)
    if encoding not in _WINDOW_BITS:
        raise Refused(
            f"The server does not know the compression {encoding}; it takes gzip and deflate.", RpcStatus.UNIMPLEMENTED
        )
    decompressor = zlib.decompressobj(_WINDOW_BITS[encoding])
    try:
        message = decompressor.decompress(data, limit_bytes + 1)
    except zlib.error:
        raise Refused("The call's message cannot be decompressed.", RpcStatus.INTERNAL) from None
    if len(message) > limit_bytes:
        raise _too_long(limit_bytes)
    if not decompressor.eof or decompressor.unused_data:
        raise Refused("The call's message cannot be decompressed.", RpcStatus.INTERNAL)
    return message


def _too_long(limit_bytes: int) -> Refused:
    return Refused(f"The message is too long. The limit is {limit_bytes} bytes.", RpcStatus.RESOURCE_EXHAUSTED)
