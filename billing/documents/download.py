"""A generated file."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import cast

from django.http import HttpResponse, StreamingHttpResponse
from django.utils.http import content_disposition_header

from billing.documents.exports import Cell, format_csv

PDF = "application/pdf"
XML = "application/xml"
CSV = "text/csv"
ZIP = "application/zip"
_CHUNK_ROWS = 200


@dataclass(frozen=True, slots=True)
class Download:
    """A file that the console and the REST API send alike."""

    name: str
    media_type: str
    content: bytes

    def to_response(self) -> HttpResponse:
        """Return a response that a browser saves, and that no cache keeps."""
        return HttpResponse(self.content, content_type=self.media_type, headers=_headers_for(self.name))


def zip_response(name: str, chunks: Iterator[bytes]) -> HttpResponse:
    """Return a ZIP file that is written while it is sent."""
    return _stream(f"{name}.zip", ZIP, chunks)


def csv_response(name: str, columns: Sequence[str], rows: Iterator[Sequence[Cell]]) -> HttpResponse:
    """Return a table that is written while it is sent."""

    def write() -> Iterator[bytes]:
        # Excel reads UTF-8 only after a byte order mark.
        yield format_csv(columns, ()).encode("utf-8-sig")
        while chunk := [dict(zip(columns, row, strict=True)) for row in islice(rows, _CHUNK_ROWS)]:
            yield format_csv(columns, chunk, has_header=False).encode(errors="replace")

    return _stream(f"{name}.csv", f"{CSV}; charset=utf-8", write())


def _stream(name: str, media_type: str, chunks: Iterator[bytes]) -> HttpResponse:
    """The decorators of views touch only the headers, so this passes for a plain response."""
    # Without the last header, nginx would keep a part of it on its disk.
    headers = _headers_for(name) | {"X-Accel-Buffering": "no"}
    return cast(HttpResponse, StreamingHttpResponse(chunks, content_type=media_type, headers=headers))


def _headers_for(name: str) -> dict[str, str]:
    disposition = content_disposition_header(as_attachment=True, filename=name)
    return {"Content-Disposition": str(disposition), "Cache-Control": "no-store"}
