"""Serves static files with compression and long-term caching, without a build step or a writable directory."""

from __future__ import annotations

import gzip
import hashlib
import re
from contextlib import ExitStack
from functools import cache
from http import HTTPStatus
from pathlib import Path
from typing import Any

from django.conf import settings
from django.contrib.staticfiles import finders
from django.contrib.staticfiles.storage import StaticFilesStorage
from django.http import FileResponse, HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.utils.cache import patch_vary_headers
from whitenoise.middleware import WhiteNoiseMiddleware

from common import pools
from common.pools.current import repeatable
from common.pools.sizes import MAX_BUFFERED_BYTES

_COMPRESSIBLE = (".css", ".js", ".svg")
ACCEPTS_GZIP = re.compile(r"\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))")


class FingerprintedStorage(StaticFilesStorage):
    """Puts a hash of each file's content into its URL."""

    def url(self, name: str | None) -> str:
        """Return a URL that changes whenever the file does."""
        fingerprint = _fingerprint(name) if name else ""
        return super().url(name) + (f"?v={fingerprint}" if fingerprint else "")


class StaticFilesMiddleware(WhiteNoiseMiddleware):
    """Adds the compression and caching that WhiteNoise only provides after `collectstatic`."""

    def serve(self, static_file: Any, request: HttpRequest) -> HttpResponseBase:  # type: ignore[override]
        """Serve an existing file. A large one keeps its thread while the client reads, so it counts as a download."""
        response = self._build_response(static_file, request)
        if request.method != "GET" or int(response.get("Content-Length", "0")) <= MAX_BUFFERED_BYTES:
            return response
        with ExitStack() as unless_sent, repeatable():
            unless_sent.callback(response.close)
            try:
                pools.enter(pools.DOWNLOADS)
            except pools.NoSlot:
                return _refuse_large_file()
            unless_sent.pop_all()
        return response

    def _build_response(self, static_file: Any, request: HttpRequest) -> FileResponse:
        response: FileResponse = super().serve(static_file, request)  # type: ignore[no-untyped-call]
        name = request.path_info.removeprefix(self.static_prefix)
        # During a rolling upgrade, a page of one release may get the file of another. A browser must not cache that.
        if response.has_header("Cache-Control") and request.GET.get("v") == _fingerprint(name):
            response["Cache-Control"] = "public, max-age=31536000, immutable"
        if not name.endswith(_COMPRESSIBLE):
            return response
        patch_vary_headers(response, ["Accept-Encoding"])
        if response.status_code == HTTPStatus.OK and ACCEPTS_GZIP.search(request.headers.get("Accept-Encoding", "")):
            body = _compress(name)
            response.streaming_content = [body] if request.method == "GET" else []
            response["Content-Encoding"], response["Content-Length"] = "gzip", len(body)
        return response


@cache
def icon_shapes(name: str) -> str:
    """Return the SVG elements of an icon from the icon package."""
    source = (settings.ICONS_DIR / f"{name}.svg").read_text(encoding="utf-8")
    return "".join(re.findall(r"<path d=[^>]+>", source))


def _refuse_large_file() -> HttpResponse:
    return HttpResponse(
        "Flowplane has too many downloads in progress. Try again in a few seconds.",
        content_type="text/plain",
        status=HTTPStatus.SERVICE_UNAVAILABLE,
        headers={"Retry-After": "5", "Cache-Control": "no-store"},
    )


@cache
def _fingerprint(name: str) -> str:
    content = _read(name)
    return hashlib.sha256(content).hexdigest()[:12] if content else ""


@cache
def _compress(name: str) -> bytes:
    return gzip.compress(_read(name), mtime=0)


def _read(name: str) -> bytes:
    path = finders.find(name)
    return Path(path).read_bytes() if path and Path(path).is_file() else b""
