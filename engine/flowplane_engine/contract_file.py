"""Prints the contract of the routes below /view/v1 as JSON. `make contract` gives it to the control plane.

With `--view-routes`, it prints the view's routes for the node instead (`protocol.routes.exported`).
"""

from __future__ import annotations

import inspect
import json
import sys
from http import HTTPStatus
from types import NoneType, UnionType
from typing import TYPE_CHECKING, Any, get_args

from flowplane_engine.node.routes import control_routes
from flowplane_engine.protocol.routes.changes import FIRST_CHANGES
from flowplane_engine.protocol.routes.declaration import Process
from flowplane_engine.protocol.routes.exported import encode_routes
from flowplane_engine.protocol.routes.schemas import Schemas
from flowplane_engine.protocol.types import Freshness
from flowplane_engine.view.routes import ROUTES, VIEW_TABLE

if TYPE_CHECKING:
    from flowplane_engine.protocol.routes.declaration import Route
    from flowplane_engine.protocol.types import Json


def build_contract() -> Json:
    """Return the routes by their operations' ids, and the objects of their requests and responses."""
    requests = Schemas(of_responses=False)
    responses = Schemas(of_responses=True)
    responses.add(Freshness)
    routes: list[Route[Any]] = [*VIEW_TABLE.routes, *control_routes.list_routes()]
    described = {route.handler.__name__: _describe(route, requests, responses) for route in routes}
    assert len(described) == len(routes), "Two handlers have the same name."
    return {"routes": described, "requests": requests.objects, "responses": responses.objects}


def _describe(route: Route[Any], requests: Schemas, responses: Schemas) -> Json:
    assert route.scopes is not None
    assert len(route.scopes) == 1, "The control plane requires all of a route's scopes, so it knows no alternatives."
    summary, _, description = str(inspect.getdoc(route.handler)).partition("\n\n")
    described = {
        "method": route.method,
        "path": route.path,
        "summary": summary.removesuffix("."),
        "description": " ".join(description.split()),
        "scopes": [*route.scopes, *filter(None, [route.needs, route.proxy_needs])],
        "since": route.since.release,
        "lack": route.since.lack,
        "needs_view": route.process is Process.VIEW,
        **_describe_responses(route, responses),
    }
    if route.max_body_bytes:
        described["max_body_bytes"] = route.max_body_bytes
    if route.checks_etag:
        described["if_match_since"] = FIRST_CHANGES.release
    if query := route.types.get("query"):
        described["query"] = requests.add(query)
    if isinstance(body := route.types.get("body", route.own_body), dict):
        described["kinds"] = {
            kind: {"body": requests.add(struct), "since": struct.first_release} for kind, struct in body.items()
        }
    elif body:
        described["body"] = requests.add(body)
    return described


def _describe_responses(route: Route[Any], responses: Schemas) -> Json:
    """Of two types, the second is that of a dry run."""
    if (result := route.types["return"]) is NoneType:
        return {"status": HTTPStatus.NO_CONTENT}
    names = map(responses.add, get_args(result) if isinstance(result, UnionType) else [result])
    return {"status": route.proxy_status, **dict(zip(("response", "dry_run_response"), names, strict=False))}


if __name__ == "__main__":
    if sys.argv[1:] == ["--view-routes"]:
        sys.stdout.write(encode_routes(ROUTES))
    else:
        sys.stdout.write(json.dumps(build_contract(), indent=1, ensure_ascii=False) + "\n")
