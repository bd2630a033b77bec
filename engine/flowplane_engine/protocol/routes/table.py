"""Finds the route of a request, in every dialect."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import unquote

from flowplane_engine.protocol.routes.declaration import Declaration

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.protocol.routes.dialects import Dialect


KEY_PATTERN: Final = re.compile(r"-?[0-9]{1,19}")


class Match[Route: Declaration](NamedTuple):
    """A route that fits a path. `keys` are the path's `{key}` segments, and `names` its other variable segments."""

    route: Route
    keys: tuple[str, ...]
    names: tuple[str, ...]

    @property
    def name(self) -> str:
        """The variable segment of a path that has at most one, as those below /view/v1 do."""
        return "".join(self.names)


class RouteTable[Route: Declaration]:
    """The routes of one dialect. A fixed segment goes before a variable one, and a first segment is always fixed."""

    def __init__(self, dialect: Dialect, routes: Iterable[Route]) -> None:
        """Take those of the routes that belong to the dialect. Raises `ValueError` if one is declared twice."""
        self.dialect = dialect
        self.routes = [route for route in routes if route.dialect is dialect]
        # By the first segment and the number of segments.
        self._groups: dict[tuple[str, int], list[tuple[Route, list[str]]]] = {}
        for route in sorted(self.routes, key=lambda route: route.path.count("{")):
            group = self._groups.setdefault(_choose_group(route.path), [])
            if any(other.method == route.method and other.path == route.path for other, _ in group):
                raise ValueError(f"The route {route.method} {route.path} is declared twice.")
            group.append((route, route.path.split("/")))

    def find(self, method: str, path: str) -> Match[Route] | None:
        """Return the route for a method and for a path from `Dialect.read_path`."""
        for route, segments in self._groups.get(_choose_group(path), ()):
            # Most routes of a group differ in their last segment.
            if route.method == method and (path.endswith(segments[-1]) or route.path.endswith("}")):
                found = _match(route, segments, path)
                if found is not None:
                    return found
        return None

    def list_methods(self, path: str) -> list[str]:
        """Return the methods that a path takes."""
        methods = []
        for route, segments in self._groups.get(_choose_group(path), ()):
            found = _match(route, segments, path)
            # A word in the place of a key names an operation that the engine lacks, and not this route.
            if found is not None and all(map(KEY_PATTERN.fullmatch, found.keys)):
                methods.append(route.method)
        return list(dict.fromkeys(methods))


def _choose_group(path: str) -> tuple[str, int]:
    return path.lstrip("/").partition("/")[0], path.count("/")


def _match[Route: Declaration](route: Route, segments: list[str], path: str) -> Match[Route] | None:
    keys = []
    names = []
    for segment, given in zip(segments, path.split("/"), strict=True):
        if segment == "{key}":
            # The word names a search, so it must not be refused as an invalid key.
            if given == "search":
                return None
            keys.append(given)
        elif segment.startswith("{"):
            names.append(unquote(given))
        elif segment != given:
            return None
    return Match(route, tuple(keys), tuple(names))
