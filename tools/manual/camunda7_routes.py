"""The page of the routes below /engine-rest: those that are served with their filters, and those that get 501."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial

from flowplane_engine.node.camunda7.definitions import API_VERSION
from flowplane_engine.node.camunda7.service import load_table
from flowplane_engine.node.camunda7.unsupported import list_operations
from flowplane_engine.view.queries.camunda7.listing import list_items
from flowplane_engine.view.routes import ROUTES

from tools.manual.markup import code, table


def _shape(route: str) -> str:
    return re.sub(r"\{[^}]+\}", "{}", route)


def _describe_lists() -> Iterator[tuple[str, str, str]]:
    for route in ROUTES:
        if route.method == "GET" and isinstance(route.handler, partial) and route.handler.func is list_items:
            (listing,) = route.handler.args
            yield code(route.path), code(*sorted(listing.filters)), code(*sorted(listing.sorts))


def describe_routes() -> Iterator[str]:
    """Yield the page."""
    routes = {_shape(route.name): route for route in load_table().routes}
    operations = list_operations()
    served = []
    left: dict[str, list[str]] = {}
    for operation in operations:
        if route := routes.get(_shape(operation)):
            scopes = [scope for scope in route.scopes or () if scope != "credential"]
            served.append((code(operation), code(*scopes) or "any"))
        else:
            left.setdefault(operation.split("/")[1], []).append(operation)
    yield "# Camunda 7 routes"
    yield (
        f"A cluster serves {len(served)} of the {len(operations)} operations of Camunda {API_VERSION}, "
        "[below `/engine-rest`](../build/camunda7-rest.md)."
    )
    yield "## Served"
    yield table(("operation", "a token needs one of these scopes"), served)
    yield "## Filters and orders"
    yield "A list's `/count` and its `POST` take the same filters. Any other filter gets 400."
    yield "Each list also takes [the filters for tenants](../build/camunda7-rest.md#the-tenant-id)."
    yield table(("list", "filters", "`sortBy`"), _describe_lists())
    yield "## Not served"
    yield "These operations get 501. A cluster [lists those that were called](../build/camunda7.md#check-your-calls)."
    yield table(("resource", "operations"), ((name, code(*lacking)) for name, lacking in left.items()))
