"""Declares the routes below /view/v1. `make contract` exports them, and the control plane derives its API from that.

A handler's name is the operation's id, and its docstring the summary and description. Its annotations are the types of
`query`, `body` and the response.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cached_property
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Concatenate, Final, Generic, NamedTuple, TypeVar, get_type_hints
from urllib.parse import unquote

from flowplane_engine.protocol.requests import Request, Scope
from flowplane_engine.protocol.types import Input

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

_Request_contra = TypeVar("_Request_contra", bound=Request, contravariant=True)


class Since(NamedTuple):
    """The first release with some routes. `lack` ends the sentence "Engine release 1.0.0 …" for the earlier ones."""

    release: str
    lack: str


FIRST_VIEW: Final = Since("1.4.0", "has no history")
FIRST_RESOURCES: Final = Since("1.7.0", "cannot deploy, list or download models from here")
FIRST_ATTACHMENTS: Final = Since("1.7.0", "stores no documents")
FIRST_TASKS: Final = Since("1.7.0", "has no task lists for members")

# What a cluster's credential needs besides a route's scopes. For its own requests, Flowplane checks the permission.
CREDENTIAL_NEEDS: Final = {
    **dict.fromkeys(("create_webhook", "try_decision", "store_monitor_model", "delete_monitor_model"), Scope.READ),
    **dict.fromkeys(("create_monitor", "change_monitor", "delete_monitor"), Scope.READ),
    **dict.fromkeys(("store_draft", "rename_draft", "delete_draft"), Scope.WRITE_MODELS),
    **dict.fromkeys(("deploy_models", "delete_resource", "add_sample", "remove_sample"), Scope.WRITE_MODELS),
    **dict.fromkeys(("set_engine_limits", "change_retention", "start_erasure", "delete_erasure"), Scope.ERASE),
}


@dataclass(frozen=True)
class Route(Generic[_Request_contra]):
    """One method at one path, which has at most one variable part, as in "instances/{instance_key}".

    Attributes:
        scope: one instead of that for reading or for writing.
        needs: a scope besides that for reading or for writing.
        own_body: the type of a body that the handler reads itself, or several by the member `kind`.
        checks_etag: the handler honours `If-Match`.
        proxy_needs: a scope that only Flowplane's API and a cluster's credential need.
        proxy_status: of a success there. The engine responds with 200.
        max_body_bytes: a higher limit than usual for Flowplane's API, and for a route that a node answers.
        probe: takes the view and the id of the setting that the handler has saved, and tries its server.
    """

    method: str
    path: str
    handler: Callable[Concatenate[_Request_contra, ...], Any]
    since: Since
    scope: Scope | None = None
    needs: Scope | None = None
    own_body: object = None
    checks_etag: bool = False
    proxy_needs: Scope | None = None
    proxy_status: HTTPStatus = HTTPStatus.OK
    max_body_bytes: int = 0
    probe: Callable[[Any, str], Awaitable[str]] | None = None

    @cached_property
    def types(self) -> dict[str, Any]:
        """The handler's annotations."""
        return get_type_hints(self.handler, include_extras=True)

    @cached_property
    def pattern(self) -> re.Pattern[str]:
        """What a request's path must match."""
        return re.compile(re.sub(r"\{\w+\}", "([^/]*)", self.path))

    @property
    def scopes(self) -> list[Scope]:
        """All that a token needs."""
        return [self.scope or (Scope.READ if self.method == "GET" else Scope.WRITE), *filter(None, [self.needs])]

    def run(self, request: _Request_contra) -> Any:
        """Check a request, and return the handler's result. Raises `Refused`."""
        for scope in self.scopes:
            request.require(scope)
        if request.may(Scope.CREDENTIAL) and (further := CREDENTIAL_NEEDS.get(self.handler.__name__, self.proxy_needs)):
            request.require(further)
        given = {"query": request.read_query(self.types.get("query", Input))}
        if self.method != "GET" and self.own_body is None:
            given["body"] = request.read_body(self.types.get("body", Input))
        return self.handler(request, **{name: value for name, value in given.items() if name in self.types})


class Router(Generic[_Request_contra]):
    """The routes of one module."""

    def __init__(self, since: Since = FIRST_VIEW) -> None:
        self.routes: tuple[Route[_Request_contra], ...] = ()
        self._since = since

    def __call__(
        self, method: str, path: str, *, since: Since | None = None, **options: Any
    ) -> Callable[[Callable[..., Any]], None]:
        """Return a decorator that adds a handler. The options are those of `Route`."""

        def add(handler: Callable[..., Any]) -> None:
            self.routes += (Route(method, path, handler, since or self._since, **options),)

        return add


def match_path(routes: Iterable[Route[_Request_contra]], path: str) -> tuple[dict[str, Route[_Request_contra]], str]:
    """Return the routes at a path by their methods, and the path's variable part."""
    by_method, name = {}, ""
    for route in routes:
        if found := route.pattern.fullmatch(path.strip("/")):
            by_method[route.method], name = route, unquote("".join(found.groups()))
    return by_method, name
