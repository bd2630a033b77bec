"""Request ids, metrics and spans, and log lines that carry ids but no payload."""

from __future__ import annotations

import json
import logging
import re
import time
import traceback
import uuid
from collections.abc import Callable
from contextvars import ContextVar
from datetime import UTC, datetime
from http import HTTPStatus

from django.conf import settings
from django.core.exceptions import DisallowedHost
from django.http import HttpRequest, HttpResponse
from opentelemetry.trace import Span, SpanKind
from prometheus_client import Histogram, disable_created_metrics

from common.tracing import mark_failed, traced
from config.web.view_paths import is_below_cluster, is_private

REQUEST_ID_HEADER = "X-Request-Id"
# The key in `request.META` under which the apps read the id.
REQUEST_ID_KEY = "flowplane.request_id"
# Matches the ids of common proxies, including UUIDs. The audit trail keeps 64 characters.
_REQUEST_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:=/+-]{0,63}")

logger = logging.getLogger(__name__)
request_id_var: ContextVar[str] = ContextVar("request_id", default="")
# Whether the current request is for a cluster's view. Its path, query, body and errors may then be workflow state.
is_private_var: ContextVar[bool] = ContextVar("is_private", default=False)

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

# These write only routes, codes and their own sentences.
_CONTENT_FREE_LOGGERS = frozenset({__name__, "config.web.problems"})

_METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"})


class LineFormatter(logging.Formatter):
    """Formats each record as one line of text or JSON."""

    def __init__(self, as_json: bool) -> None:
        super().__init__()
        self._as_json = as_json

    def format(self, record: logging.LogRecord) -> str:
        """Render the record with its known context fields."""
        request = _request_of(record)
        is_redacted = is_private_var.get() or (request is not None and is_private(request.path))
        hides_path = request is not None and is_below_cluster(request.path)
        fields = {
            "at": datetime.fromtimestamp(record.created, tz=UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": _private_message(record) if is_redacted or hides_path else record.getMessage(),
            "request_id": request_id_var.get() or (str(request.META.get(REQUEST_ID_KEY, "")) if request else ""),
        }
        extra = {name: str(getattr(record, name)) for name in _CONTEXT_FIELDS if hasattr(record, name)}
        extra |= {alias: extra[name] for alias, name in _FIELD_ALIASES.items() if name in extra}
        fields |= extra
        # Any client can send a wrong Host, and the traceback adds nothing to the message.
        if record.exc_info and not isinstance(record.exc_info[1], DisallowedHost):
            error = record.exc_info
            fields["exception"] = _private_traceback(error[1]) if is_redacted else self.formatException(error)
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
        privacy = is_private_var.set(is_private(request.path))
        started = time.monotonic()
        try:
            with traced("request", SpanKind.SERVER) as span:
                response = self._get_response(request)
                _describe_span(span, request, response.status_code)
            _record(request, response.status_code, time.monotonic() - started)
        finally:
            request_id_var.reset(token)
            is_private_var.reset(privacy)
        response[REQUEST_ID_HEADER] = request_id
        return response


def _record(request: HttpRequest, status: int, seconds: float) -> None:
    """Measure and log by route: a path may hold a secret, such as an invitation's token."""
    method, route = _describe(request)
    # Each page of the operator site would otherwise create its own series.
    REQUEST_SECONDS.labels(method, "operator/" if route.startswith("operator/") else route, status).observe(seconds)
    if settings.LOG_REQUESTS:
        logger.info("%s %s %d", method, route, status, extra={"seconds": round(seconds, 3)})


def _describe_span(span: Span, request: HttpRequest, status: int) -> None:
    method, route = _describe(request)
    span.update_name(f"{method} /{route}")
    span.set_attributes(
        {
            "http.request.method": method,
            "http.route": f"/{route}",
            "http.response.status_code": status,
            "flowplane.request_id": request_id_var.get(),
        }
    )
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        mark_failed(span, str(status))


def _describe(request: HttpRequest) -> tuple[str, str]:
    """Return a request's method and route, in words that the client has not chosen."""
    method = str(request.method) if request.method in _METHODS else "other"
    return method, request.resolver_match.route if request.resolver_match else "none"


def _request_of(record: logging.LogRecord) -> HttpRequest | None:
    """Django logs a response after the middleware has returned, and attaches the request to the record."""
    request = getattr(record, "request", None)
    return request if isinstance(request, HttpRequest) else None


def _private_message(record: logging.LogRecord) -> str:
    """Return a message that says what happened and where, but quotes nothing."""
    if record.name in _CONTENT_FREE_LOGGERS:
        return record.getMessage()
    if request := _request_of(record):
        return " ".join((*_describe(request), str(getattr(record, "status_code", "")))).rstrip()
    return f"The message from {record.filename}:{record.lineno} is withheld, because it may quote workflow state."


def _private_traceback(error: BaseException | None) -> str:
    """Return the frames and types of an error and its causes, without their messages."""
    chain: list[BaseException] = []
    while error is not None and error not in chain:
        chain.append(error)
        error = error.__cause__ or (None if error.__suppress_context__ else error.__context__)
    return "\n".join(
        f"Traceback (most recent call last):\n{''.join(traceback.format_tb(it.__traceback__))}{type(it).__name__}"
        for it in reversed(chain)
    )
