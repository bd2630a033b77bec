"""Django as a WSGI application. `config.asgi` serves it."""

from __future__ import annotations

import io
import os
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

import django
from django.core.handlers.wsgi import WSGIHandler, WSGIRequest
from django.http.response import HttpResponseBase
from django.utils.http import parse_header_parameters

from common import pools
from common.pools.current import repeatable

if TYPE_CHECKING:
    from _typeshed.wsgi import StartResponse, WSGIEnvironment

# Django refuses far smaller bodies. Read this much anyway: many clients miss a response that arrives while they send.
MAX_BODY_BYTES = 16 * 1024 * 1024


class Utf8Request(WSGIRequest):
    """A request that is decoded as UTF-8, whatever `charset` the client declares.

    Django decodes the query with that charset before any middleware runs, and Python has codecs that cannot decode text
    ("rot13", "hex", "undefined"). The resulting error would bypass every error handler.
    """

    def _set_content_type_params(self, meta: dict[str, Any]) -> None:
        self.content_type, self.content_params = parse_header_parameters(meta.get("CONTENT_TYPE", ""))


class Application(WSGIHandler):
    """Django's handler, changed to use `Utf8Request` and always yield a first chunk.

    Hypercorn sends the status with the first chunk, so a response without one (a static file's 304) becomes a 500.
    """

    request_class = Utf8Request

    def __call__(  # type: ignore[override]
        self, environ: WSGIEnvironment, start_response: StartResponse
    ) -> Iterator[bytes]:
        """Handle one request."""
        _measure_body(environ)
        response = super().__call__(environ, start_response)
        try:
            yield b""
            yield from response
        finally:
            response.close()

    def make_view_atomic(self, view: Callable[..., Any]) -> Any:
        """Let the pools defer a view while its transaction can still roll back."""
        if getattr(view, "_non_atomic_requests", None):
            return view

        def run_view(*args: Any, **kwargs: Any) -> HttpResponseBase:
            with repeatable():
                response: HttpResponseBase = view(*args, **kwargs)
                if getattr(response, "streaming", False):
                    pools.enter(pools.DOWNLOADS)
                return response

        return super().make_view_atomic(run_view)


def _measure_body(environ: WSGIEnvironment) -> None:
    """Set the length of a chunked or HTTP/2 body. Without a length, Django treats the body as empty."""
    is_http2 = not environ.get("SERVER_PROTOCOL", "HTTP/1").startswith("HTTP/1")
    if "HTTP_TRANSFER_ENCODING" in environ or (is_http2 and not environ.get("CONTENT_LENGTH")):
        body = environ["wsgi.input"].read(MAX_BODY_BYTES)
        environ.update({"wsgi.input": io.BytesIO(body), "CONTENT_LENGTH": str(len(body))})


os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup(set_prefix=False)
application = Application()
