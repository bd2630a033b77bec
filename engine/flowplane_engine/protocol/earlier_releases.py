"""Allowances for the requests that pass between this release and release 1.6.0, or an earlier one, in an upgrade.

A view of those releases serves nothing below /v2, and ignores `If-Match`. A node of those releases drops that header.
"""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

import msgspec

from flowplane_engine.protocol.cancellations import REPORT_ROUTE
from flowplane_engine.protocol.messages import ClientRequest, Response, read_response
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.routes.exported import read_view_routes
from flowplane_engine.protocol.routes.table import RouteTable

# Release 1.6.0 has accepted these query parameters on every route below /v2.
COMMON_PARAMETERS: Final = ("", "truncateValues")
NODE_DROPS_IF_MATCH: Final = (
    "The request came through a node of an earlier release, which drops If-Match. Nothing was changed. "
    "Try again, at the latest after the upgrade."
)
_VIEW_IGNORES_IF_MATCH: Final = (
    "The history runs an earlier release, which cannot check If-Match. "
    "Nothing was changed. Try again after the upgrade."
)
_VIEW_LACKS_REST: Final = (
    "The history still runs an earlier release, which cannot answer this. Try again after the upgrade."
)
_PRECONDITION_SUFFIX: Final = "-IF"
_EARLIER_VIEWS: Final = ("1.4.0", "1.5.0", "1.6.0")


def set_precondition(call: ClientRequest, header: str | None) -> None:
    """Add `If-Match` to a request. The method gets a suffix, so that a view that would ignore the header refuses it."""
    if header is None:
        call.if_match = ()
        return
    call.if_match = tuple(header.split(","))
    if call.method in ("PUT", "DELETE"):
        call.method += _PRECONDITION_SUFFIX


def read_method(method: str) -> str:
    """Return a method without the suffix that `set_precondition` adds."""
    return method.removesuffix(_PRECONDITION_SUFFIX)


def read_any_response(call: ClientRequest, content: bytes) -> Response:
    """Decode the response of a view of any release. If its release has caused a refusal, ask the client to retry."""
    response = read_response(content)
    if response.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED) or not _is_earlier(content):
        return response
    # No client waits for a report, and the node would repeat it until the end of the upgrade.
    if call.rest_route and call.rest_route != REPORT_ROUTE:
        return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=_VIEW_LACKS_REST, title="UNAVAILABLE")
    if call.if_match and response.status == HTTPStatus.METHOD_NOT_ALLOWED and _has_earlier_route(call):
        return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=_VIEW_IGNORES_IF_MATCH, title="NOT_CURRENT")
    return response


def _is_earlier(content: bytes) -> bool:
    """Every response has this field since release 1.7.0. The election may already name another view than the sender."""
    return "etag" not in msgspec.msgpack.decode(content)


def _has_earlier_route(call: ClientRequest) -> bool:
    found = RouteTable(Dialect.VIEW, read_view_routes()).find(read_method(call.method), call.path)
    return found is not None and found.route.since.release in _EARLIER_VIEWS
