"""Django as a WSGI application. `config.asgi` serves it."""

from __future__ import annotations

import io
import os
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import django
from django.core.handlers.wsgi import WSGIHandler, WSGIRequest
from django.utils.http import parse_header_parameters

if TYPE_CHECKING:
    from _typeshed.wsgi import StartResponse, WSGIEnvironment

# Django refuses far smaller bodies. We read on to here, because many clients miss an answer that comes while they send.
MAX_BODY_BYTES = 16 * 1024 * 1024


class Utf8Request(WSGIRequest):
    """A request whose text is UTF-8 whatever `charset` its sender names.

    Django decodes the query with that name before any middleware runs, and Python knows codecs that are none for text
    ("rot13", "hex", "undefined"): the error would leave by nobody's door, without an answer of ours.
    """

    def _set_content_type_params(self, meta: dict[str, Any]) -> None:
        self.content_type, self.content_params = parse_header_parameters(meta.get("CONTENT_TYPE", ""))


class Application(WSGIHandler):
    """Django's, with our kind of request, and with a first chunk always.

    Hypercorn sends the status with the first chunk: an answer without any (a static file's 304) becomes a 500.
    """

    request_class = Utf8Request

    def __call__(  # type: ignore[override]
        self, environ: WSGIEnvironment, start_response: StartResponse
    ) -> Iterator[bytes]:
        """Answer one request."""
        _measure_body(environ)
        answer = super().__call__(environ, start_response)
        try:
            yield b""
            yield from answer
        finally:
            answer.close()


def _measure_body(environ: WSGIEnvironment) -> None:
    """Give a chunked or HTTP/2 body its length. Without one, Django takes the body for empty."""
    is_http2 = not environ.get("SERVER_PROTOCOL", "HTTP/1").startswith("HTTP/1")
    if "HTTP_TRANSFER_ENCODING" in environ or (is_http2 and not environ.get("CONTENT_LENGTH")):
        body = environ["wsgi.input"].read(MAX_BODY_BYTES)
        environ.update({"wsgi.input": io.BytesIO(body), "CONTENT_LENGTH": str(len(body))})


os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup(set_prefix=False)
application = Application()
