"""Recognizes the requests that change a setting or many instances, by the `audit_name` of their routes."""

from __future__ import annotations

import codecs
import re
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.protocol.earlier_releases import read_method
from flowplane_engine.protocol.routes.table import RouteTable

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.protocol.routes.declaration import Declaration


class _Preview(msgspec.Struct):
    dry_run: bool = False


class AuditedRoutes:
    """Reads a path as its dialect does, so that no spelling of it reaches a handler without being journaled."""

    def __init__(self, routes: Iterable[Declaration]) -> None:
        audited = [route for route in routes if route.audit_name or route.needs_author]
        dialects = {route.dialect for route in audited}
        self._tables = [RouteTable(dialect, audited) for dialect in dialects]
        # Each spelling of a path contains its first segment, so most requests need no lookup.
        self._first_segments = {
            method: _match_first_segments(route for route in audited if route.method == method)
            for method in {route.method for route in audited}
        }

    def find(self, method: str, target: str) -> Declaration | None:
        """Return a request's route, if that is audited or needs its author."""
        # The view reads the method in this way, even if it was the client that added a suffix.
        method = read_method(method)
        if method not in self._first_segments or not self._first_segments[method].search(target):
            return None
        for table in self._tables:
            if found := table.find(method, table.dialect.read_path(target)):
                return found.route
        return None


def _match_first_segments(routes: Iterable[Declaration]) -> re.Pattern[str]:
    segments = {re.escape(route.path.lstrip("/").partition("/")[0]) for route in routes}
    return re.compile(f"/(?:{'|'.join(segments)})")


def is_dry_run(route: Declaration, body: bytes) -> bool:
    """Return whether a request asks only for a preview."""
    if not route.has_dry_run:
        return False
    try:
        return msgspec.json.decode(body.removeprefix(codecs.BOM_UTF8), type=_Preview, strict=False).dry_run
    except msgspec.MsgspecError, UnicodeError, RecursionError:
        return False
