"""Recognizes the requests that change a setting or many instances, by the `audit_name` of their routes."""

from __future__ import annotations

import codecs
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
        audited = [route for route in routes if route.audit_name]
        dialects = {route.dialect for route in audited}
        self._tables = [RouteTable(dialect, audited) for dialect in dialects]

    def find(self, method: str, target: str) -> Declaration | None:
        """Return a request's route, if that is audited."""
        # The view reads the method in this way, even if it was the client that added a suffix.
        method = read_method(method)
        for table in self._tables:
            if found := table.find(method, table.dialect.read_path(target)):
                return found.route
        return None


def is_dry_run(route: Declaration, body: bytes) -> bool:
    """Return whether a request asks only for a preview."""
    if not route.has_dry_run:
        return False
    try:
        return msgspec.json.decode(body.removeprefix(codecs.BOM_UTF8), type=_Preview, strict=False).dry_run
    except (msgspec.MsgspecError, UnicodeError, RecursionError):
        return False
