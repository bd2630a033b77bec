"""A generated file."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import cast

from django.http import HttpResponse, StreamingHttpResponse
from django.utils.http import content_disposition_header

PDF = "application/pdf"
XML = "application/xml"
CSV = "text/csv"
ZIP = "application/zip"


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
    """Return a ZIP file that is written while it is sent. The decorators of views touch only its headers."""
    # Without the last header, nginx would keep a part of it on its disk.
    headers = _headers_for(f"{name}.zip") | {"X-Accel-Buffering": "no"}
    return cast(HttpResponse, StreamingHttpResponse(chunks, content_type=ZIP, headers=headers))


def _headers_for(name: str) -> dict[str, str]:
    disposition = content_disposition_header(as_attachment=True, filename=name)
    return {"Content-Disposition": str(disposition), "Cache-Control": "no-store"}
