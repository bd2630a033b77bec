"""Reads multipart/form-data."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from multipart import MultipartError, MultipartSegment, PushMultipartParser, parse_options_header

if TYPE_CHECKING:
    from collections.abc import Callable

_MAX_PARTS: Final = 1000
# The Java client sends a document's metadata as a header of its part.
_MAX_HEADER_BYTES: Final = 32 * 1024
_PORTION_BYTES: Final = 256 * 1024
_HEADERS_END: Final = b"\r\n\r\n"


def read_parts(
    content_type: str, content: bytes, how_to_send: str, refuse: Callable[[str], Exception], max_parts: int = _MAX_PARTS
) -> list[tuple[MultipartSegment, memoryview]]:
    """Return the parts with their contents, which are no copies. Raises what `refuse` makes of a message."""
    media_type, options = parse_options_header(content_type)
    if media_type != "multipart/form-data" or not (boundary := options.get("boundary")):
        raise refuse(how_to_send)
    try:
        segments = _read_segments(boundary, content, "utf-8", max_parts)
    except MultipartError as error:
        raise refuse(f"The body is not valid multipart/form-data of up to {max_parts} parts: {error}") from None
    parts, end = [], 0
    for segment in segments:
        start = content.index(_HEADERS_END, content.index(f"--{boundary}".encode(), end)) + len(_HEADERS_END)
        parts.append((segment, memoryview(content)[start : (end := start + segment.size)]))
    return parts


def _read_segments(boundary: str, content: bytes, charset: str, max_parts: int) -> list[MultipartSegment]:
    portions = (content[start : start + _PORTION_BYTES] for start in range(0, len(content), _PORTION_BYTES))
    try:
        with PushMultipartParser(
            boundary.encode(), max_header_size=_MAX_HEADER_BYTES, max_segment_count=max_parts, header_charset=charset
        ) as parser:
            return [it for portion in portions for it in parser.parse(portion) if isinstance(it, MultipartSegment)]
    except MultipartError as error:
        if not isinstance(error.__context__, UnicodeDecodeError):
            raise
    # The Java client writes file names in this.
    return _read_segments(boundary, content, "latin-1", max_parts)
