"""Passes the requests of the view's contract on to a cluster. It stores nothing of a request or its response."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import quote
from uuid import UUID

from django.db import transaction
from django.http import HttpResponse
from drf_spectacular.utils import OpenApiParameter, OpenApiResponse, PolymorphicProxySerializer, extend_schema
from rest_framework.permissions import SAFE_METHODS
from rest_framework.renderers import JSONRenderer
from rest_framework.request import Request
from rest_framework.response import Response

from common.errors import InvalidRequest
from provisioning import selectors, workflows
from provisioning.api.base import ActorView
from provisioning.api.view.pages import cut_page, is_whole_list
from provisioning.api.view.requests import document_parameters, make_body, make_kinds, make_query, read_content
from provisioning.api.view.responses import make_response
from provisioning.errors import OutcomeUnknown
from provisioning.workflows.changes import changes_nothing, list_permissions
from provisioning.workflows.contract import RESPONSES, ROUTES, Json, ViewRoute, members_of
from tenants.api import etags
from tenants.api.idempotency import KEY_HEADER, REPLAY_HEADER
from tenants.api.strict import KEEP_POLLING, accepts
from tenants.idempotency import parse_key

_IF_MATCH = OpenApiParameter(
    "If-Match", str, OpenApiParameter.HEADER, description="The setting's ETag. Returns 412 if it has changed since."
)
_IDEMPOTENCY_KEY = OpenApiParameter(
    KEY_HEADER,
    str,
    OpenApiParameter.HEADER,
    description="For two days, an equal request with the same key gets the first result, and a different one gets 422. "
    "The engine 1.7.0 treats the key as a `request_id`.",
)
# The engine has no ETag for these. The values are the members that change by themselves.
_PLAIN_SETTINGS = {
    "limits": ("defaults", "shortages", "use"),
    "settings": (),
    "connectors": ("webhooks",),
    "processes/{process_id}/business-key": (),
    "processes/{process_id}/performance-settings": (),
}
# What a 202 leads to, and the states in which a program keeps polling.
_BUSY_STATES = {"get_repair": ("running",), "get_erasure": ("erasing", "erased")}


class LiveView(ActorView):
    """The base of the routes below a cluster's `view/`."""

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        """Also refuse an idempotency key that the engine cannot keep, or a client would believe a retry to be safe."""
        super().initial(request, *args, **kwargs)
        known = getattr(getattr(self, str(request.method).lower(), None), "headers", ())
        if request.method not in SAFE_METHODS and KEY_HEADER in request.headers and KEY_HEADER not in known:
            raise InvalidRequest(
                f"This request does not support the header {KEY_HEADER}, because Flowplane stores nothing about "
                "workflows. Nothing was changed.",
                field=KEY_HEADER,
            )

    def compared_content(self, response: Response) -> bytes:
        """Leave out the time of a view that is current, which differs in each response."""
        content, freshness = super().compared_content(response), response.data.get("view", {})
        if freshness.get("state") != "current":
            return content
        return content.replace(JSONRenderer().render(freshness), ascii(freshness.get("gaps")).encode())

    def handle_exception(self, exc: Exception) -> Response:
        """Keep the audit event of a change that may have happened."""
        response = super().handle_exception(exc)
        if isinstance(exc, OutcomeUnknown):
            transaction.set_rollback(False)
        return response


def make_proxy(path: str) -> type[LiveView]:
    """Return the REST view with all methods of one of the contract's paths."""
    handlers = {route.method.lower(): _make_handler(route) for route in ROUTES.values() if route.path == path}
    volatile = ("view", *_PLAIN_SETTINGS.get(path, ()))
    return type("Proxy", (LiveView,), {"__module__": __name__, "volatile": volatile, **handlers})


def _make_handler(route: ViewRoute) -> Callable[..., HttpResponse]:
    headers = [_IF_MATCH] if route.if_match_since else []
    if "request_id" in members_of(route.body):
        headers.append(_IDEMPOTENCY_KEY)

    @extend_schema(**_document(route))
    @accepts(make_query(route), *headers)
    def handle(self: LiveView, request: Request, cluster_id: UUID, **part: str) -> HttpResponse:
        cluster = selectors.cluster(self.actor, cluster_id, for_tasks=route.is_about_tasks)
        name = "".join(part.values())
        if route.method == "GET":
            return _read(self, route, cluster, name)
        return self.run_change(partial(_change, self, route, cluster, name))

    vars(handle).update(calls_run_change=route.path in _PLAIN_SETTINGS)
    return handle


def _read(view: LiveView, route: ViewRoute, cluster: selectors.ClusterDetail, name: str) -> Response:
    for permission in list_permissions(route):
        view.actor.require(permission)
    query, is_cut = dict(view.query), is_whole_list(route)
    page = {it: query.pop(it) for it in ("limit", "cursor") if is_cut and it in query}
    result = workflows.query(view.actor, cluster, route.fill(quote(name, safe="")), query, may_lack_cells=True)
    polling = KEEP_POLLING if route.id in _BUSY_STATES and result["state"] in _BUSY_STATES[route.id] else {}
    return Response(cut_page(result, **page) if is_cut else result, headers=_pass_etag(result) | polling)


def _change(view: LiveView, route: ViewRoute, cluster: selectors.ClusterDetail, name: str) -> Response:
    request = view.request
    request.parser_context = {**(request.parser_context or {}), "max_body_bytes": route.max_body_bytes}
    content = read_content(route, request) | view.query
    key = ""
    if KEY_HEADER in request.headers:
        # The key also serves as a request_id, which is shorter and is shared by all callers.
        key = etags.digest(f"{view.actor.principal_id} {parse_key(request.headers[KEY_HEADER])}".encode())
    header = request.headers.get("If-Match")
    if_match = ",".join(f'"{it}"' for it in etags.read_revisions(header)) or header
    traceparent = request.headers.get("traceparent", "")
    result = workflows.change(
        view.actor, cluster, route.id, name, content, if_match=if_match, idempotency_key=key, traceparent=traceparent
    )
    if view.query.get("dry_run"):
        return Response(result)
    location = {"Location": f"{request.path}/{result['id']}"} if route.status == HTTPStatus.ACCEPTED else {}
    replay = {REPLAY_HEADER: "true"} if result.pop("is_replay", False) else {}
    return Response(result if route.response else None, route.status, headers=location | replay | _pass_etag(result))


def _pass_etag(result: Json) -> dict[str, str]:
    return {"ETag": result["etag"]} if "etag" in result else {}


def _document(route: ViewRoute) -> dict[str, Any]:
    responses: dict[int, Any] = {route.status: make_response(route, route.response) if route.response else None}
    if route.dry_run_response:
        responses[200] = OpenApiResponse(make_response(route, route.dry_run_response), "The result of a dry run.")
    has_etag = route.response and "etag" in RESPONSES[route.response]["properties"]
    etag = OpenApiParameter(
        "ETag", str, OpenApiParameter.HEADER, description="For `If-Match`.", response=[route.status]
    )
    # A body whose members are all internal is none for clients.
    body: Any = make_body(route.body) if members_of(route.body) else None
    if route.kinds:
        name = "New" + route.response.removeprefix("Created")
        body = PolymorphicProxySerializer(name, {**make_kinds(route)}, resource_type_field_name="kind")
    needs = " and ".join(f"`{permission}`" for permission in list_permissions(route))
    sentences = (
        f"Needs {needs}.",
        route.description,
        "" if route.needs_view else "It works however far the history lags.",
    )
    return {
        "operation_id": route.id,
        "summary": route.summary,
        "description": " ".join(filter(None, sentences)),
        "parameters": document_parameters(route) + ([etag] if has_etag else []),
        "request": body,
        "responses": responses,
        "tags": ["view"],
        "extensions": {"x-changes-nothing": True} if changes_nothing(route) else None,
    }
