"""A program that turns HTML into PDF/A-3b. It reads a request as JSON, and writes the PDF.

It runs as a process of its own, because WeasyPrint keeps about 100 MB for as long as its process lives.
"""

from __future__ import annotations

import json
import logging
import sys
from datetime import datetime
from importlib.util import find_spec
from io import BytesIO
from pathlib import Path
from types import ModuleType

LIBRARY_MISSING = 3


class _MissingCharacters(logging.Handler):
    """Collects the characters that no installed font has. WeasyPrint reports them only in its log."""

    def __init__(self) -> None:
        super().__init__()
        self.found: set[str] = set()

    def emit(self, record: logging.LogRecord) -> None:
        if str(record.msg).startswith(".notdef") and isinstance(record.args, tuple):
            self.found.add(str(record.args[0]))


def main() -> int:
    """Convert the request's `html`. If it has `xml`, attach that as Factur-X requires, dated `created_at`."""
    request = json.load(sys.stdin)
    output = sys.stdout.buffer
    # WeasyPrint prints its advice about a missing library there.
    sys.stdout = sys.stderr
    try:
        import weasyprint  # noqa: PLC0415 - the web process imports this module too
    except OSError:
        return LIBRARY_MISSING
    missing = _MissingCharacters()
    logging.getLogger("weasyprint").addHandler(missing)
    pdf = _convert(weasyprint, **request)
    if missing.found:
        # PDF/A forbids the glyph that fonts have for this case. The XML keeps the characters.
        request["html"] = request["html"].translate(dict.fromkeys(map(ord, missing.found), "\N{WHITE SQUARE}"))
        pdf = _convert(weasyprint, **request)
    output.write(pdf)
    return 0


def _convert(weasyprint: ModuleType, *, html: str, xml: str, created_at: str) -> bytes:
    options = {}
    if xml:
        attachment = weasyprint.Attachment(
            string=xml.encode(),
            name="factur-x.xml",
            description="This document in EN 16931 XML",
            created=datetime.fromisoformat(created_at),
            modified=datetime.fromisoformat(created_at),
            relationship="Alternative",
        )
        options = {"attachments": [attachment], "xmp_metadata": [BytesIO(_read_metadata())]}
    no_urls = weasyprint.URLFetcher(allowed_protocols=(), fail_on_errors=True)
    document = weasyprint.HTML(string=html, url_fetcher=no_urls)
    return bytes(document.write_pdf(pdf_variant="pdf/a-3b", pdf_tags=True, **options))


def _read_metadata() -> bytes:
    """Return the metadata that marks a PDF as Factur-X, from the library's files. Importing it would take longer."""
    library = find_spec("facturx")
    assert library is not None
    template = Path(str(library.origin)).with_name("xmp") / "Factur-X_extension_schema.xmp"
    return template.read_bytes().replace(b">BASIC<", b">EN 16931<")


if __name__ == "__main__":
    sys.exit(main())
