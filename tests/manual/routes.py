"""Compares the requests in an example with the routes of the control plane and of a node's management interface."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from uuid import UUID

from django.urls import Resolver404, resolve

from embedded.setup import CHECKOUT
from provisioning.monitoring.status.documents import CONTENT_TYPES as STATUS_DOCUMENTS
from tests.manual.examples import CONTROL_PLANE

_NODE = re.compile(r"http://(?:node|127\.0\.0\.1:9600)")
_REQUEST = re.compile(r"(GET|POST|PUT|PATCH|DELETE) (/\S*)")
_PLACEHOLDER = re.compile(r"(?<=/)(?:\$?[A-Z_]+|\{\w+\})(?=/|$)")
_ANY_ID = str(UUID(int=1))


def check_request(text: str) -> Iterator[str]:
    """Yield a fault unless a request such as `POST /continue` has a route. Other text passes."""
    found = _REQUEST.fullmatch(text)
    if found and not (_is_served(found[1], found[2]) or _is_served_by_a_node(found[1], found[2])):
        yield "there is no such route"


def check_curl(words: list[str]) -> Iterator[str]:
    """Yield a fault for each address of a call of curl that has no route, or that belongs to no known server."""
    if words[0] != "curl":
        return
    method = "POST" if {"--json", "-d", "--data"} & set(words) else "GET"
    if "-X" in words:
        method = words[words.index("-X") + 1]
    for word in words:
        url = re.sub(r"^\$API\b", "https://flowplane.example.com/api/v1", word)
        if origin := CONTROL_PLANE.match(url):
            is_served = _is_served(method, url[origin.end() :])
        elif origin := _NODE.match(url):
            is_served = _is_served_by_a_node(method, url[origin.end() :])
        else:
            is_served = not url.startswith(("http://", "https://"))
        if not is_served:
            yield f"there is no route {method} {word}"


def _is_served(method: str, target: str) -> bool:
    # The control plane passes on the routes that a cluster serves below /view/v1.
    path = re.sub(r"^/view/v1/", "/api/v1/clusters/ID/view/", target.partition("?")[0])
    if path in STATUS_DOCUMENTS:  # A middleware serves these.
        return method == "GET"
    try:
        view = resolve(_PLACEHOLDER.sub(_ANY_ID, path)).func
    except Resolver404:
        return False
    if view_class := getattr(view, "view_class", None):
        return hasattr(view_class, method.lower()) or method.lower() in getattr(view, "actions", ())
    # A function does not declare its methods. Each one in the guides is a page.
    return method == "GET"


def _is_served_by_a_node(method: str, target: str) -> bool:
    return (method, target.partition("?")[0]) in _management_routes()


@cache
def _management_routes() -> set[tuple[str, str]]:
    # Only a running node has this table, because its parts declare their routes when they start.
    sources = (file.read_text() for file in CHECKOUT.glob("engine/flowplane_engine/node/**/*.py"))
    return {route for source in sources for route in re.findall(r'declare_route\(\s*"(\w+)",\s*"(.+?)"', source)}
