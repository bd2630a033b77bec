"""All routes of the web process, read from the URL resolver so that none is missed."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from django.urls import URLPattern, URLResolver, get_resolver

from config.web.openapi import OPERATOR_API

# The manual is public, and reads no database.
MANUAL_ROUTE = "/manual/<path:name>"
_PARAMETER = re.compile(r"<(?:\w+:)?(\w+)>")
_API_METHODS = ("get", "post", "put", "patch", "delete")


@dataclass(frozen=True)
class Route:
    """A URL pattern and its view."""

    pattern: str
    view: Any

    @property
    def is_api(self) -> bool:
        """Whether it belongs to the REST API."""
        return self.pattern.startswith("/api/")

    @property
    def parameters(self) -> tuple[str, ...]:
        """The names of the path parameters."""
        return tuple(_PARAMETER.findall(self.pattern))

    @property
    def methods(self) -> tuple[str, ...]:
        """The HTTP methods: those that a REST view implements, or GET and POST for a page."""
        view_class = getattr(self.view, "cls", None)
        if view_class is None:
            return ("get", "post")
        return tuple(method for method in _API_METHODS if hasattr(view_class, method))

    def address(self, ids: Mapping[str, str]) -> str:
        """Return the path with its parameters filled in. Raises `KeyError` for a missing id."""
        return _PARAMETER.sub(lambda match: ids[match[1]], self.pattern)


def all_routes(prefix: str = "/") -> list[Route]:
    """Return all routes that start with `prefix`.

    No team can call the operator API, so it is only listed by its own prefix: see tests/operator_site/test_api.py.
    """
    routes = [route for route in _walk(get_resolver().url_patterns, "/") if route.pattern.startswith(prefix)]
    # SCIM has its own tokens and protocol: see tests/tenants/test_scim.py.
    routes = [route for route in routes if not route.pattern.startswith("/scim/v2/")]
    return [route for route in routes if prefix == OPERATOR_API or not route.pattern.startswith(OPERATOR_API)]


def _walk(patterns: list[URLPattern | URLResolver], prefix: str) -> Iterator[Route]:
    for entry in patterns:
        path = prefix + str(entry.pattern)
        if isinstance(entry, URLResolver):
            yield from _walk(entry.url_patterns, path)
        else:
            yield Route(path, entry.callback)
