"""Serves the public status page, which everybody opens at once when something is wrong."""

from __future__ import annotations

import gzip
import logging
from collections.abc import Callable
from threading import Lock
from time import monotonic

from django.db import Error, transaction
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed
from django.http.response import HttpResponseBase

from console.assets import ACCEPTS_GZIP
from console.csp import POLICY
from provisioning.monitoring.status.documents import CONTENT_TYPES, render_documents
from provisioning.monitoring.status.report import StoredStatus, load_status
from tenants.scoping import as_system

logger = logging.getLogger(__name__)

KEPT_SECONDS = 10


class StatusPageMiddleware:
    """Answers from memory. It comes before the sessions, which would need the database for each signed-in reader."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response
        self._lock = Lock()
        self._stored = StoredStatus()
        self._bodies: dict[str, tuple[bytes, bytes]] = {}
        self._due_at = 0.0

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Return one of the status documents, or pass the request on."""
        if request.path not in CONTENT_TYPES:
            return self._get_response(request)
        if request.method not in ("GET", "HEAD"):
            return HttpResponseNotAllowed(["GET", "HEAD"])
        # One request refreshes. The others wait for it only if the documents are too old to stand in.
        if self._lock.acquire(blocking=not self._bodies or monotonic() > self._due_at + 6 * KEPT_SECONDS):
            try:
                if monotonic() >= self._due_at:
                    self._refresh()
            finally:
                self._lock.release()
        body, compressed = self._bodies[request.path]
        headers = {
            "Content-Type": CONTENT_TYPES[request.path],
            "Cache-Control": f"public, max-age={KEPT_SECONDS}",
            "Content-Security-Policy": POLICY,
            "Access-Control-Allow-Origin": "*",
            "Vary": "Accept-Encoding",
        }
        if ACCEPTS_GZIP.search(request.headers.get("Accept-Encoding", "")):
            body, headers["Content-Encoding"] = compressed, "gzip"
        return HttpResponse(body, headers=headers | {"Content-Length": str(len(body))})

    def _refresh(self) -> None:
        try:
            with transaction.atomic():
                as_system()
                self._stored = load_status()
        except Error:
            logger.warning("database unavailable: the status page keeps its last measurement until that expires")
        self._bodies = {path: (body, gzip.compress(body)) for path, body in render_documents(self._stored).items()}
        self._due_at = monotonic() + KEPT_SECONDS
