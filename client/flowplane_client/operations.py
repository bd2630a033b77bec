"""The API's operations, from the table that `make docs` generates."""

from __future__ import annotations

import re
from dataclasses import dataclass
from difflib import get_close_matches
from importlib.resources import files
from typing import Any
from urllib.parse import quote

from flowplane_client.errors import InvalidRequest


@dataclass(frozen=True)
class Operation:
    """One route. `key` is the header that makes it safe to repeat, or `-`. `effect` is `none` if a POST only reads."""

    id: str
    method: str
    path: str
    key: str
    effect: str = ""

    def is_change(self, query: dict[str, Any]) -> bool:
        """Return whether a request with the query from `locate` changes something."""
        return self.method != "GET" and self.effect != "none" and query.get("dry_run") != "true"

    def locate(self, parameters: dict[str, Any]) -> tuple[str, dict[str, Any]]:
        """Return the path with its parameters filled in, and the other parameters as its query."""
        query = {name: value for name, value in parameters.items() if value is not None}

        def fill(match: re.Match[str]) -> str:
            value = str(query.pop(match[1], ""))
            # These would lead to another route, even when escaped.
            if value in ("", ".", "..") or "/" in value:
                raise InvalidRequest(f"{self.id} needs a valid `{match[1]}`, for {self.path}.")
            return quote(value, safe="")

        path = re.sub(r"\{(\w+)\}", fill, self.path)
        return path, {name: str(value).lower() if isinstance(value, bool) else value for name, value in query.items()}


_ROWS = map(str.split, files("flowplane_client").joinpath("operations.txt").read_text("utf-8").splitlines()[1:])
OPERATIONS = {row[0]: Operation(*row) for row in _ROWS}


def find_operation(name: str) -> Operation:
    """Return the operation with this `operationId`."""
    if operation := OPERATIONS.get(name.replace("-", "_")):
        return operation
    similar = ", ".join(get_close_matches(name, OPERATIONS)) or "none"
    raise InvalidRequest(f"Unknown operation “{name}”. Similar: {similar}. `flowctl api` lists all.")
