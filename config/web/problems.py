"""Error responses: `application/problem+json` for programs, and a page for people.

Only this module translates errors into HTTP. An expected error carries its own public message. Any other error is a bug
or an outage: the response hides its text and gives the request id under which it was logged.
"""

from __future__ import annotations

import json
import logging
import math
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

from django.conf import settings
from django.core.exceptions import (
    PermissionDenied,
    RequestDataTooBig,
    SuspiciousOperation,
    TooManyFieldsSent,
    TooManyFilesSent,
)
from django.db import DatabaseError, DataError, InterfaceError, OperationalError
from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.template import loader
from django.utils.cache import add_never_cache_headers
from psycopg.errors import IdleInTransactionSessionTimeout, ReadOnlySqlTransaction
from rest_framework import exceptions as drf
from rest_framework.views import set_rollback

from common.errors import ControlPlaneError, Temporary
from config.web.observability import is_private_var, request_id_var
from config.web.parsers import PayloadTooLarge

CONTENT_TYPE = "application/problem+json"
TYPE_PREFIX = "urn:flowplane:problem:"

# Everything below these paths is read by programs.
_PROGRAM_PATHS = ("/api/", "/oauth/", "/.well-known/", "/healthz", "/readyz", "/metrics")

# PostgreSQL restarts within seconds; retrying sooner only adds to its load.
_DATABASE_RETRY_SECONDS = 5

# How deep to search nested validation errors for the first message.
_MAX_DEPTH = 8

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class HttpProblem:
    """An error as the client receives it.

    Attributes:
        details: further members of the problem body; they never replace a standard one.
        headers: such as `Retry-After`.
    """

    status: int
    code: str
    detail: str
    details: Mapping[str, Any] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def title(self) -> str:
        """The code in words."""
        return self.code.replace("_", " ").capitalize()

    def body(self) -> dict[str, Any]:
        """Return the RFC 9457 members and Flowplane's extensions."""
        return dict(self.details) | {
            "type": TYPE_PREFIX + self.code,
            "title": self.title,
            "status": self.status,
            "detail": self.detail,
            "code": self.code,
            "request_id": request_id_var.get(),
        }


NOT_FOUND = HttpProblem(404, "not_found", "This address does not exist, or you do not have access to it.")
BAD_REQUEST = HttpProblem(400, "invalid_request", "The server could not understand this request.")
FORBIDDEN = HttpProblem(403, "not_permitted", "This request was refused.")
UNSTORABLE = HttpProblem(
    400, "invalid_request", "A value in this request cannot be stored. Check it for invalid characters."
)
INTERNAL = HttpProblem(
    500, "internal_error", "Something went wrong on our side. Quote the request id when you report it."
)
DATABASE_UNAVAILABLE = HttpProblem(
    503,
    "unavailable",
    "The control plane's database is unavailable. Nothing was changed; try again in a few seconds.",
    headers={"Retry-After": str(_DATABASE_RETRY_SECONDS)},
)

DATABASE_READ_ONLY = HttpProblem(
    503,
    "read_only",
    "The control plane's database is read-only right now. Nothing was changed, and engines keep running. Try again "
    "later.",
    headers={"Retry-After": str(_DATABASE_RETRY_SECONDS)},
)


def problem_of(error: BaseException) -> HttpProblem | None:
    """Return the problem for an error, or None if the error is unexpected."""
    if isinstance(error.__cause__, ReadOnlySqlTransaction):
        return DATABASE_READ_ONLY
    if isinstance(error.__cause__, IdleInTransactionSessionTimeout):
        return DATABASE_UNAVAILABLE
    for kind, translate in _TRANSLATIONS:
        if isinstance(error, kind):
            return translate(error)
    return None


def handle(error: Exception, context: Mapping[str, Any]) -> HttpResponse | None:
    """Roll back the transaction and return a problem response. This is the REST API's exception handler.

    Returning None makes the framework re-raise, so the error is logged with its traceback and handled by `on_500`.
    """
    problem = problem_of(error)
    if problem is None:
        return None
    _log(error, problem)
    set_rollback()
    return to_json(problem)


def to_json(problem: HttpProblem) -> HttpResponse:
    """Render the problem as JSON."""
    response = JsonResponse(
        problem.body(),
        status=problem.status,
        content_type=CONTENT_TYPE,
        headers=problem.headers,
        json_dumps_params={"ensure_ascii": False},
    )
    add_never_cache_headers(response)
    return response


def to_page(problem: HttpProblem) -> HttpResponse:
    """Render the problem as a page, with the template for its status or the general one.

    The template does not get the request: the transaction that identified the user is over, and a page about an outage
    must not need the database.
    """
    template = loader.select_template([f"{problem.status}.html", "500.html"])
    content = template.render({"problem": problem, "request_id": request_id_var.get()})
    return HttpResponse(content, status=problem.status, headers=dict(problem.headers))


def respond(request: HttpRequest, problem: HttpProblem) -> HttpResponse:
    """Return JSON for API paths, and a page for all others."""
    return to_json(problem) if request.path.startswith(_PROGRAM_PATHS) else to_page(problem)


class ProblemMiddleware:
    """Handles errors from views outside the REST framework, and a database outage before a view starts."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        return self._get_response(request)

    def process_exception(self, request: HttpRequest, error: Exception) -> HttpResponse | None:
        """Translate expected errors. Leave the others to Django, which logs them."""
        problem = problem_of(error) if isinstance(error, ControlPlaneError | DatabaseError | InterfaceError) else None
        if problem is None:
            return None
        _log(error, problem)
        return respond(request, problem)


def on_400(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Handle a request that Django rejects as malformed or suspicious."""
    return respond(request, problem_of(exception) or BAD_REQUEST)


def on_403(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Handle `PermissionDenied`."""
    return respond(request, FORBIDDEN)


def on_404(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Handle an unknown URL."""
    return respond(request, NOT_FOUND)


def on_500(request: HttpRequest) -> HttpResponse:
    """Handle any remaining error. Django logs its traceback under the same request id."""
    error = sys.exc_info()[1]
    return respond(request, (problem_of(error) if error else None) or INTERNAL)


def on_csrf_failure(request: HttpRequest, reason: str = "") -> HttpResponse:
    """Handle a form that was submitted without the session's CSRF token."""
    return respond(
        request,
        HttpProblem(403, "csrf_failed", "This form is no longer valid. Go back, reload the page and send it again."),
    )


def _from_control_plane(error: Any) -> HttpProblem:
    headers = {}
    if isinstance(error, Temporary):
        headers["Retry-After"] = str(math.ceil(error.retry_after_seconds))
    return HttpProblem(error.http_status, error.code, error.message, error.details, headers)


_DRF_CODES = {
    400: "invalid_request",
    401: "not_authenticated",
    403: "not_permitted",
    404: "not_found",
    405: "method_not_allowed",
    406: "not_acceptable",
    413: "payload_too_large",
    415: "unsupported_media_type",
    429: "too_many_requests",
}


def _from_drf(error: Any) -> HttpProblem:
    headers = {}
    if challenge := getattr(error, "auth_header", None):
        headers["WWW-Authenticate"] = challenge
    wait = math.ceil(getattr(error, "wait", None) or 0)
    if wait:
        headers["Retry-After"] = str(wait)
    status = error.status_code
    code = _DRF_CODES.get(status, "invalid_request")
    if isinstance(error, drf.ValidationError):
        return _from_validation(error.detail)
    if isinstance(error, drf.Throttled):
        return HttpProblem(
            status, code, f"Your organization has sent too many requests. Retry in {wait} s.", headers=headers
        )
    if status == 404:
        return NOT_FOUND
    return HttpProblem(status, code, str(error.detail), headers=headers)


def _from_validation(detail: Any) -> HttpProblem:
    name, message = _first_error(detail)
    if not name:
        return HttpProblem(400, "invalid_request", message)
    return HttpProblem(
        400, "invalid_request", f"“{name}”: {message}", {"field": name, "errors": json.loads(json.dumps(detail))}
    )


def _first_error(detail: Any) -> tuple[str, str]:
    """Return the dotted path and the message of the first invalid field."""
    path: list[str] = []
    while isinstance(detail, dict | list) and detail and len(path) < _MAX_DEPTH:
        if isinstance(detail, dict):
            key, detail = next(iter(detail.items()))
            path += [] if key == "non_field_errors" else [str(key)]
        else:
            detail = next((item for item in detail if item), "")
    return ".".join(path), str(detail)


def _too_many(things: str, limit: int | None) -> HttpProblem:
    detail = f"A request can have at most {limit:,} {things}. Split it into several requests."
    return HttpProblem(400, "invalid_request", detail, {"limit": limit})


_TRANSLATIONS: tuple[
    tuple[type[BaseException] | tuple[type[BaseException], ...], Callable[[Any], HttpProblem]], ...
] = (
    (ControlPlaneError, _from_control_plane),
    (drf.APIException, _from_drf),
    (Http404, lambda _: NOT_FOUND),
    (PermissionDenied, lambda _: FORBIDDEN),
    (RequestDataTooBig, lambda _: _from_drf(PayloadTooLarge())),
    (TooManyFieldsSent, lambda _: _too_many("parameter values", settings.DATA_UPLOAD_MAX_NUMBER_FIELDS)),
    (TooManyFilesSent, lambda _: _too_many("files", settings.DATA_UPLOAD_MAX_NUMBER_FILES)),
    (SuspiciousOperation, lambda _: BAD_REQUEST),
    ((OperationalError, InterfaceError), lambda _: DATABASE_UNAVAILABLE),
    (DataError, lambda _: UNSTORABLE),
)


def _log(error: Exception, problem: HttpProblem) -> None:
    """Log server errors. For client errors the response has the message, so log only the internal detail."""
    internal = error.internal if isinstance(error, ControlPlaneError) else ""
    if problem.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        detail = "" if is_private_var.get() else problem.detail
        logger.error("%s: %s", problem.code, internal or detail, extra={"code": problem.code}, exc_info=error)
    elif internal:
        logger.info("%s: %s", problem.code, internal, extra={"code": problem.code})
