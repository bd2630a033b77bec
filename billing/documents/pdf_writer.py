"""A program that turns HTML into PDF/A-3b. It reads a request as JSON, and writes the PDF.

It runs as a process of its own, because WeasyPrint keeps more than 100 MB for as long as its process lives.
"""

from __future__ import annotations

import json
import sys
from datetime import datetime
from importlib.util import find_spec
from io import BytesIO
from pathlib import Path
from typing import Any

LIBRARY_MISSING = 3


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
    options: dict[str, Any] = {}
    if request["xml"]:
        created_at = datetime.fromisoformat(request["created_at"])
        attachment = weasyprint.Attachment(
            string=request["xml"].encode(),
            name="factur-x.xml",
            description="This document in EN 16931 XML",
            created=created_at,
            modified=created_at,
            relationship="Alternative",
        )
        options = {"attachments": [attachment], "xmp_metadata": [BytesIO(_read_metadata())]}
    no_urls = weasyprint.URLFetcher(allowed_protocols=(), fail_on_errors=True)
    document = weasyprint.HTML(string=request["html"], url_fetcher=no_urls)
    output.write(document.write_pdf(pdf_variant="pdf/a-3b", pdf_tags=True, **options))
    return 0


def _read_metadata() -> bytes:
    """Return the metadata that marks a PDF as Factur-X, from the library's files. Importing it would take longer."""
    library = find_spec("facturx")
    assert library is not None
    template = Path(str(library.origin)).with_name("xmp") / "Factur-X_extension_schema.xmp"
    return template.read_bytes().replace(b">BASIC<", b">EN 16931<")


if __name__ == "__main__":
    sys.exit(main())
