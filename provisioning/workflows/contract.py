"""Reads the contract of the routes below a cluster's /view/v1, which `make contract` exports from the engine.

It ships here, because a cluster may run an earlier release that cannot describe itself. The engine's
`protocol/types.py` explains the keywords.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, TypeAlias

from common.errors import NotFound
from tenants.roles import Permission

Json: TypeAlias = dict[str, Any]

_CONTRACT = json.loads(Path(__file__).with_suffix(".json").read_bytes())
_VARIABLE_PART = re.compile(r"\{\w+\}")


@dataclass(frozen=True)
class ViewRoute:
    """One operation. `query`, `body` and the responses name objects of `REQUESTS` and `RESPONSES`.

    Attributes:
        since, lack: the first release that has it, and what to say of an earlier one.
        needs_view: the view responds, and says how old its data is. Otherwise any node does.
        if_match_since: the first release that checks `If-Match` here, if any does.
        kinds: instead of one body, a `body` and a `since` for each value of the member `kind`.
    """

    id: str
    method: str
    path: str
    summary: str
    description: str
    scopes: list[str]
    since: str
    lack: str
    needs_view: bool
    status: int
    if_match_since: str = ""
    max_body_bytes: int = 0
    query: str = ""
    body: str = ""
    kinds: dict[str, dict[str, str]] = field(default_factory=dict)
    response: str = ""
    dry_run_response: str = ""

    @cached_property
    def pattern(self) -> re.Pattern[str]:
        """What its paths match."""
        return re.compile(self.fill("[^/]*"))

    @property
    def is_about_tasks(self) -> bool:
        """Whether it is open to task workers, so that the cluster must know the member."""
        return Permission.TASKS_WORK in self.scopes

    def fill(self, part: str) -> str:
        """Return the path with this as its variable part."""
        return _VARIABLE_PART.sub(lambda _: part, self.path)


ROUTES = {name: ViewRoute(name, **route) for name, route in _CONTRACT["routes"].items()}
REQUESTS: dict[str, Json] = _CONTRACT["requests"]
RESPONSES: dict[str, Json] = _CONTRACT["responses"]


def find_read_route(path: str) -> ViewRoute:
    """Return the route that reads a path. Raises `NotFound`."""
    for route in ROUTES.values():
        if route.method == "GET" and route.pattern.fullmatch(path):
            return route
    raise NotFound("A cluster’s history has no such route.")


def members_of(request: str) -> dict[str, Json]:
    """Return the schemas of a query's or a body's members, by their names. The name "" has none."""
    return dict(REQUESTS[request]["properties"]) if request else {}


def max_length(request: str, member: str) -> int:
    """Return how long a text may be."""
    return int(members_of(request)[member]["maxLength"])
