"""Passes the requests of the view's contract on to a cluster. It stores nothing of a request or its response."""

from __future__ import annotations

from collections.abc import Callable
from http import HTTPStatus
from typing import Any
from urllib.parse import quote
from uuid import UUID

from django.db import transaction
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import OpenApiParameter, OpenApiResponse, PolymorphicProxySerializer, extend_schema
from rest_framework.permissions import SAFE_METHODS
from rest_framework.request import Request
from rest_framework.response import Response

from common.errors import InvalidRequest
from provisioning import selectors, workflows
from provisioning.api.base import ActorView
from provisioning.api.view.requests import make_body, make_kinds, make_query, read_content
from provisioning.api.view.responses import make_response
from provisioning.errors import OutcomeUnknown
from provisioning.workflows.changes import list_permissions
from provisioning.workflows.contract import RESPONSES, ROUTES, Json, ViewRoute
from tenants.api.idempotency import KEY_HEADER
from tenants.api.strict import accepts

_IF_MATCH = OpenApiParameter(
    "If-Match", str, OpenApiParameter.HEADER, description="The setting's ETag. Returns 412 if it has changed since."
)


class LiveView(ActorView):
    """The base of the routes below a cluster's `view/`."""

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        """Also refuse an idempotency key. Ignoring it would make a client believe that a retry is safe."""
        super().initial(request, *args, **kwargs)
        if request.method not in SAFE_METHODS and KEY_HEADER in request.headers:
            raise InvalidRequest(
                f"This request does not support the header {KEY_HEADER}, because Flowplane stores nothing about "
                "workflows. Nothing was changed.",
                field=KEY_HEADER,
            )

    def handle_exception(self, exc: Exception) -> Response:
        """Keep the audit event of a change that may have happened."""
        response = super().handle_exception(exc)
        if isinstance(exc, OutcomeUnknown):
            transaction.set_rollback(False)
        return response


def make_proxy(path: str) -> type[LiveView]:
    """Return the REST view with all methods of one of the contract's paths."""
    handlers = {route.method.lower(): _make_handler(route) for route in ROUTES.values() if route.path == path}
    return type("Proxy", (LiveView,), {"__module__": __name__, **handlers})


def _make_handler(route: ViewRoute) -> Callable[..., Response]:
    @extend_schema(**_document(route))
    @accepts(make_query(route), *([_IF_MATCH] if route.if_match_since else []))
    def handle(self: LiveView, request: Request, cluster_id: UUID, **part: str) -> Response:
        cluster = selectors.cluster(self.actor, cluster_id, for_tasks=route.is_about_tasks)
        name = "".join(part.values())
        if route.method == "GET":
            for permission in list_permissions(route):
                self.actor.require(permission)
            result = workflows.query(self.actor, cluster, route.fill(quote(name, safe="")), self.query)
            return Response(result, headers=_pass_etag(result))
        request.parser_context = {**(request.parser_context or {}), "max_body_bytes": route.max_body_bytes}
        content = read_content(route, request) | self.query
        result = workflows.change(
            self.actor, cluster, route.id, name, content, if_match=request.headers.get("If-Match")
        )
        if self.query.get("dry_run"):
            return Response(result)
        location = {"Location": f"{request.path}/{result['id']}"} if route.status == HTTPStatus.ACCEPTED else {}
        return Response(result if route.response else None, route.status, headers=location | _pass_etag(result))

    return handle


def _pass_etag(result: Json) -> dict[str, str]:
    return {"ETag": result["etag"]} if "etag" in result else {}


def _document(route: ViewRoute) -> dict[str, Any]:
    responses: dict[int, Any] = {route.status: make_response(route, route.response) if route.response else None}
    if route.dry_run_response:
        responses[200] = OpenApiResponse(make_response(route, route.dry_run_response), "The result of a dry run.")
    if route.if_match_since:
        responses[412] = OpenApiResponse(OpenApiTypes.OBJECT, "The setting has changed since it was read.")
    has_etag = route.response and "etag" in RESPONSES[route.response]["properties"]
    etag = OpenApiParameter(
        "ETag", str, OpenApiParameter.HEADER, description="For `If-Match`.", response=[route.status]
    )
    body: Any = make_body(route.body) if route.body else None
    if route.kinds:
        name = "New" + route.response.removeprefix("Created")
        body = PolymorphicProxySerializer(name, {**make_kinds(route)}, resource_type_field_name="kind")
    needs = " and ".join(f"`{permission}`" for permission in list_permissions(route))
    sentences = f"Needs {needs}.", route.description, "" if route.needs_view else "It works however far the view lags."
    return {
        "operation_id": route.id,
        "summary": route.summary,
        "description": " ".join(filter(None, sentences)),
        "parameters": [etag] if has_etag else [],
        "request": body,
        "responses": responses,
        "tags": ["view"],
    }
