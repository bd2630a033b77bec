"""A generated file."""

from __future__ import annotations

from dataclasses import dataclass

from django.http import HttpResponse
from django.utils.http import content_disposition_header

PDF = "application/pdf"
XML = "application/xml"
CSV = "text/csv"


@dataclass(frozen=True, slots=True)
class Download:
    """A file that the console and the REST API send alike."""

    name: str
    media_type: str
    content: bytes

    def to_response(self) -> HttpResponse:
        """Return a response that a browser saves, and that no cache keeps."""
        disposition = content_disposition_header(as_attachment=True, filename=self.name)
        headers = {"Content-Disposition": disposition, "Cache-Control": "no-store"}
        return HttpResponse(self.content, content_type=self.media_type, headers=headers)
