"""Reads multipart/form-data."""

from __future__ import annotations

from typing import Final

from multipart import MultipartError, MultipartSegment, PushMultipartParser, parse_options_header

from flowplane_engine.gateway.arguments import invalid_argument

_MAX_PARTS: Final = 1000
# The Java client sends a document's metadata as a header of its part.
_MAX_HEADER_BYTES: Final = 32 * 1024
_PORTION_BYTES: Final = 256 * 1024
_HEADERS_END: Final = b"\r\n\r\n"


def read_parts(content_type: str, content: bytes, how_to_send: str) -> list[tuple[MultipartSegment, memoryview]]:
    """Return the parts with their contents, which are no copies. Raises `RpcError`."""
    media_type, options = parse_options_header(content_type)
    if media_type != "multipart/form-data" or not (boundary := options.get("boundary")):
        raise invalid_argument(how_to_send)
    try:
        segments = _read_segments(boundary, content, "utf-8")
    except MultipartError as error:
        raise invalid_argument(
            f"The body is not valid multipart/form-data of up to {_MAX_PARTS} parts: {error}"
        ) from None
    parts, end = [], 0
    for segment in segments:
        start = content.index(_HEADERS_END, content.index(f"--{boundary}".encode(), end)) + len(_HEADERS_END)
        parts.append((segment, memoryview(content)[start : (end := start + segment.size)]))
    return parts


def _read_segments(boundary: str, content: bytes, charset: str) -> list[MultipartSegment]:
    portions = (content[start : start + _PORTION_BYTES] for start in range(0, len(content), _PORTION_BYTES))
    try:
        with PushMultipartParser(
            boundary.encode(), max_header_size=_MAX_HEADER_BYTES, max_segment_count=_MAX_PARTS, header_charset=charset
        ) as parser:
            return [it for portion in portions for it in parser.parse(portion) if isinstance(it, MultipartSegment)]
    except MultipartError as error:
        if not isinstance(error.__context__, UnicodeDecodeError):
            raise
    # The Java client writes file names in this.
    return _read_segments(boundary, content, "latin-1")
