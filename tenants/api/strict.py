"""The base of every REST view. Each part of a request is either honoured or explicitly rejected."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from copy import copy
from typing import Any, cast

from django.db import connection
from django.http import HttpResponse, QueryDict
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import status
from rest_framework.negotiation import DefaultContentNegotiation
from rest_framework.permissions import SAFE_METHODS
from rest_framework.renderers import BaseRenderer
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.settings import APISettings
from rest_framework.views import APIView

from common.errors import InvalidRequest, NotFound, StaleGeneration
from tenants.actor import Actor
from tenants.api import etags
from tenants.api.queries import Query
from tenants.auth import ORGANIZATION_HEADER
from tenants.paging import Page

# Most operations take a few seconds.
POLL_SECONDS = 1
# A program polls for as long as the response has this header.
KEEP_POLLING = {"Retry-After": str(POLL_SECONDS)}


def accepts[Handler: Callable[..., Any]](
    query: type[Query], *headers: OpenApiParameter
) -> Callable[[Handler], Handler]:
    """Declare a handler's query parameters and precondition headers, for validation and for the OpenAPI document."""

    def declare(handler: Handler) -> Handler:
        vars(handler).update(query=query, headers={header.name for header in headers})
        # The generator fails on a query without fields.
        return extend_schema(parameters=[*([query] if query().fields else []), *headers])(handler)

    return declare


class _ByAcceptHeader(DefaultContentNegotiation):
    """Leaves `?format=` to the handler's query, because REST framework returns 404 for an unknown value."""

    settings: Any = APISettings(cast(Any, {"URL_FORMAT_OVERRIDE": None}))


class AnyMediaType(DefaultContentNegotiation):
    """Content negotiation for views that return a file whose type has no renderer."""

    def select_renderer(
        self, request: Request, renderers: Iterable[BaseRenderer], format_suffix: str | None = None
    ) -> tuple[BaseRenderer, str]:
        """Return the first renderer, regardless of the Accept header."""
        first = next(iter(renderers))
        return first, first.media_type


class StrictView(APIView):
    """Checks query, headers and an unexpected body before the handler runs; `query` holds the valid parameters."""

    content_negotiation_class: Any = _ByAcceptHeader
    query: dict[str, Any]
    # The members of `get`'s response that change by themselves, and must not make an `If-Match` fail.
    volatile: tuple[str, ...] = ("last_used_at", "last_used_address")

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        """Authenticate and throttle first, then refuse what the handler would ignore."""
        super().initial(request, *args, **kwargs)
        # The query of an OPTIONS request belongs to the request that will follow it.
        if request.method == "OPTIONS" or request.method not in self.allowed_methods:
            return
        handler = getattr(self, str(request.method).lower())
        self.query = getattr(handler, "query", Query).read(request.query_params)
        _refuse_other_organization(request)
        if request.method not in SAFE_METHODS:
            guard = {"If-Match"} if etags.is_guarded(self, str(request.method)) else set()
            _refuse_headers(request, getattr(handler, "headers", set()) | guard)
        if request.method in (*SAFE_METHODS, "DELETE"):
            _refuse_body(request)

    def finalize_response(self, request: Request, response: Response, *args: Any, **kwargs: Any) -> Response:
        """Add a polling interval to 202 responses, and an ETag to what was read."""
        if response.status_code == status.HTTP_202_ACCEPTED:
            response["Retry-After"] = str(POLL_SECONDS)
        response = super().finalize_response(request, response, *args, **kwargs)
        is_read = request.method in ("GET", "HEAD") and response.status_code == status.HTTP_200_OK
        if is_read and isinstance(response, Response):
            response.add_post_render_callback(self._tag_read)
        return response

    def compared_content(self, response: Response) -> bytes:
        """Return what must be unchanged for a 304."""
        return bytes(response.content)

    def _tag_read(self, response: Any) -> None:
        known, revision = self.request.META.get("HTTP_IF_NONE_MATCH", ""), response.get("ETag", "").strip('"')
        # Programs read a cluster's generation from its ETag, so only a client that revalidates gets the longer one.
        if revision and not known:
            return
        if not revision and any(etags.is_guarded(self, method) for method in ("PUT", "PATCH", "DELETE")):
            revision = etags.revision_of(response.data, self.volatile)
        tag = f"{revision}.{etags.digest(self.compared_content(response))}".removeprefix(".")
        response["ETag"] = f'"{tag}"'
        if known and etags.is_known(known, tag):
            response.status_code, response.content = status.HTTP_304_NOT_MODIFIED, b""
            del response["Content-Type"]

    def run_change(self, change: Callable[[], HttpResponse]) -> HttpResponse:
        """Run a change if `If-Match` names what `get` returns now, and add the new ETag to its response."""
        if not etags.is_guarded(self, str(self.request.method)):
            return change()
        expected = etags.read_revisions(self.request.headers.get("If-Match"))
        if expected and self._lock_revision() not in expected:
            raise StaleGeneration("This object has changed since you read it. Read it again and repeat your change.")
        response = change()
        has_changed = response.status_code == status.HTTP_200_OK and not self.query.get("dry_run")
        if has_changed and isinstance(response, Response):
            response["ETag"] = f'"{etags.revision_of(response.data, self.volatile)}"'
        return response

    def _lock_revision(self) -> str | None:
        """Of two requests with one ETag, the second waits for the first. The path may be workflow state."""
        scope = f"flowplane.if_match {cast(Actor, self.request.auth).organization_id} {self.kwargs.get('cluster_id')}"
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", [scope])
        reader: Any = copy(self)
        reader.query = getattr(reader.get, "query", Query).read(QueryDict())
        try:
            return etags.revision_of(reader.get(self.request, **self.kwargs).data, self.volatile)
        except NotFound:
            if self.request.method == "PUT":
                return None
            raise

    @property
    def page(self) -> Page:
        """The requested page, for handlers that accept a `PageQuery`."""
        filters = dict(self.query)
        return Page(filters.pop("limit"), filters.pop("cursor"), filters)


def _refuse_other_organization(request: Request) -> None:
    """Reject a request meant for another organization, so that it is not applied to the token's own."""
    requested = request.headers.get(ORGANIZATION_HEADER)
    if requested and isinstance(request.auth, Actor) and requested.lower() != str(request.auth.organization_id):
        raise NotFound(f"{ORGANIZATION_HEADER} does not match this token’s organization.", field=ORGANIZATION_HEADER)


def _refuse_headers(request: Request, known: set[str]) -> None:
    """Reject unsupported headers that would restrict or redirect a write. HTTP requires ignoring all others."""
    # Header -> the value, if any, that requests the default behaviour.
    restrictions = {
        "If-Match": "*",  # every handler checks that its object exists
        "If-None-Match": None,
        "If-Unmodified-Since": None,
        "Dry-Run": "false",
        "X-Dry-Run": "false",
        "X-HTTP-Method-Override": request.method,
        "X-Idempotency-Key": request.headers.get("Idempotency-Key"),
    }
    for name, harmless in restrictions.items():
        if name not in known and request.headers.get(name) not in (None, harmless):
            raise InvalidRequest(f"This request does not support the header {name}. Nothing was changed.", field=name)


def _refuse_body(request: Request) -> None:
    body: Any = request.data
    if isinstance(body, dict):
        for name in body:
            raise InvalidRequest(
                f"A {request.method} request takes no body, so “{name}” is refused. Put options in the query.",
                field=name,
            )
    elif body not in (None, "", []):  # PHP encodes an empty set of options as []
        raise InvalidRequest(f"A {request.method} request takes no body.")
