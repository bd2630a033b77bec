"""Request ids, request metrics, and log lines that carry ids but no payload."""

from __future__ import annotations

import json
import logging
import re
import time
import uuid
from collections.abc import Callable
from contextvars import ContextVar
from datetime import UTC, datetime

from django.conf import settings
from django.core.exceptions import DisallowedHost
from django.http import HttpRequest, HttpResponse
from prometheus_client import Histogram, disable_created_metrics

REQUEST_ID_HEADER = "X-Request-Id"
# The key in `request.META` under which the apps read the id.
REQUEST_ID_KEY = "flowplane.request_id"
# Matches the ids of common proxies, including UUIDs. The audit trail keeps 64 characters.
_REQUEST_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:=/+-]{0,63}")

logger = logging.getLogger(__name__)
request_id_var: ContextVar[str] = ContextVar("request_id", default="")

disable_created_metrics()  # type: ignore[no-untyped-call]
REQUEST_SECONDS = Histogram(
    "flowplane_http_request_seconds",
    "Response time by route (never by path, which would name objects).",
    ["method", "route", "status"],
)

# The only extra fields a log line may carry: ids, never content.
_CONTEXT_FIELDS = (
    "organization_id",
    "cluster_id",
    "operation_id",
    "spec_generation",
    "reconcile_id",
    "seconds",
    "code",
)
# Existing log queries use these names. Each repeats the value of a context field.
_FIELD_ALIASES = {"turn_id": "reconcile_id"}

_METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"})


class LineFormatter(logging.Formatter):
    """Formats each record as one line of text or JSON."""

    def __init__(self, as_json: bool) -> None:
        super().__init__()
        self._as_json = as_json

    def format(self, record: logging.LogRecord) -> str:
        """Render the record with its known context fields."""
        fields = {
            "at": datetime.fromtimestamp(record.created, tz=UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
            # Django logs a response after the middleware has returned, and attaches the request to the record.
            "request_id": request_id_var.get() or _request_id_of(record),
        }
        extra = {name: str(getattr(record, name)) for name in _CONTEXT_FIELDS if hasattr(record, name)}
        extra |= {alias: extra[name] for alias, name in _FIELD_ALIASES.items() if name in extra}
        fields |= extra
        # Any client can send a wrong Host, and the traceback adds nothing to the message.
        if record.exc_info and not isinstance(record.exc_info[1], DisallowedHost):
            fields["exception"] = self.formatException(record.exc_info)
        if self._as_json:
            return json.dumps(fields)
        context = " ".join(f"{name}={fields[name]}" for name in ("request_id", *extra) if fields.get(name))
        line = f"{fields['at']} {fields['level']:7} {fields['logger']}: {fields['message']}"
        return "\n".join(part for part in (f"{line}  {context}".rstrip(), fields.get("exception", "")) if part)


class RequestMiddleware:
    """Gives each request an id (the caller's, if it is valid) and measures the response time by route."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        """Handle the request, and add its id to a response header so that users can quote it."""
        given = request.headers.get(REQUEST_ID_HEADER, "")
        request_id = given if _REQUEST_ID.fullmatch(given) else uuid.uuid4().hex
        request.META[REQUEST_ID_KEY] = request_id  # the apps below may not import this module
        token = request_id_var.set(request_id)
        started = time.monotonic()
        try:
            response = self._get_response(request)
            _record(request, response.status_code, time.monotonic() - started)
        finally:
            request_id_var.reset(token)
        response[REQUEST_ID_HEADER] = request_id
        return response


def _record(request: HttpRequest, status: int, seconds: float) -> None:
    """Measure and log by route: a path may hold a secret, such as an invitation's token."""
    route = request.resolver_match.route if request.resolver_match else "none"
    # Each unknown method and each page of the operator site would otherwise create its own series.
    method = request.method if request.method in _METHODS else "other"
    REQUEST_SECONDS.labels(method, "operator/" if route.startswith("operator/") else route, status).observe(seconds)
    if settings.LOG_REQUESTS:
        logger.info("%s %s %d", method, route, status, extra={"seconds": round(seconds, 3)})


def _request_id_of(record: logging.LogRecord) -> str:
    request = getattr(record, "request", None)
    return str(request.META.get(REQUEST_ID_KEY, "")) if isinstance(request, HttpRequest) else ""
