"""Finds the route of a path, and reads the path's variable segments."""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import unquote

from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Iterable

_KEY: Final = "{key}"
_NAME: Final = "{name}"
_NUMBER: Final = re.compile(r"-?[0-9]{1,19}")


class FoundRoute(NamedTuple):
    """A route, with the values of its `{key}` and `{name}` segments."""

    route: str
    keys: tuple[int, ...]
    names: tuple[str, ...]


class RestRouter:
    """Knows routes such as "POST /jobs/{key}/failure". A fixed segment goes before a variable one."""

    def __init__(self, routes: Iterable[str]) -> None:
        self._routes: dict[tuple[str, int], list[tuple[str, str, list[str]]]] = {}
        for route in sorted(routes, key=lambda it: it.count("{")):
            method, path = route.split()
            parts = path.split("/")
            self._routes.setdefault((parts[1], len(parts)), []).append((route, method, parts))

    def find(self, method: str, path: str) -> FoundRoute | None:
        """Return the route of a path that begins with a slash, if there is one. Raises `Refused`."""
        given, allowed = path.split("/"), []
        for route, its_method, parts in self._routes.get((given[1], len(given)), ()):
            keys, names = [], []
            for part, text in zip(parts, given, strict=True):
                if part == _KEY and text != "search":
                    keys.append(text)
                elif part == _NAME:
                    names.append(text)
                elif part != text:
                    break
            else:
                if its_method == method:
                    return FoundRoute(route, tuple(map(_read_key, keys)), tuple(map(unquote, names)))
                # Other operations have a word where this one has a key.
                if all(map(_NUMBER.fullmatch, keys)):
                    allowed.append(its_method)
        if methods := ", ".join(dict.fromkeys(allowed)):
            raise Refused(f"This path takes {methods}.", HTTPStatus.METHOD_NOT_ALLOWED, headers=(("allow", methods),))
        return None


def _read_key(text: str) -> int:
    if not _NUMBER.fullmatch(text) or abs(int(text)) >= 2**63:
        detail = f"{text[:100]!r} is not a key, which is a number of 64 bits."
        raise Refused(detail, HTTPStatus.BAD_REQUEST, title="INVALID_ARGUMENT")
    return int(text)
