"""How a route is declared, in every dialect and in both processes. A route's facts are stated nowhere else.

`make contract` exports the routes below /view/v1, and the control plane derives its API from that. There, a handler's
name is the operation's id, and its docstring is the summary and description. Its annotations are the types of `query`,
`body` and the response.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from enum import StrEnum
from functools import cached_property
from http import HTTPStatus
from typing import Any, Concatenate, Final, Generic, NamedTuple, TypeVar, get_type_hints

import msgspec

from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Request, Scope, require_any
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.types import Input

# The syntax for type parameters cannot declare a variance, and mypy would infer none here.
_Request_contra = TypeVar("_Request_contra", contravariant=True)
_Request = TypeVar("_Request", bound=Request)
_Handler = TypeVar("_Handler", bound=Callable[..., Any])


class Since(NamedTuple):
    """The first release that has some routes.

    Attributes:
        lack: ends the sentence "Engine release 1.0.0 …", with which the control plane refuses an earlier release.
    """

    release: str
    lack: str = ""


FIRST_REST: Final = Since("1.3.0")
FIRST_SEARCHES: Final = Since("1.7.0")
FIRST_CAMUNDA7: Final = Since("1.8.0")
FIRST_CELLS: Final = Since("1.8.0")
FIRST_SUSPENSIONS: Final = Since("1.9.0")
FIRST_APPLICATIONS: Final = Since("1.9.0")
FIRST_TASK_UPDATES: Final = Since("1.10.0")
FIRST_VIEW: Final = Since("1.4.0", "has no history")
FIRST_RESOURCES: Final = Since("1.7.0", "cannot deploy, list or download models from here")
FIRST_ATTACHMENTS: Final = Since("1.7.0", "stores no documents")
FIRST_CHANGE_LOG: Final = Since("1.9.0", "keeps no change log")
FIRST_TASKS: Final = Since("1.7.0", "has no task lists for members")
FIRST_TASK_QUEUES: Final = Since("1.9.0", "keeps no comments or entries on tasks, and changes them only one by one")


class Process(StrEnum):
    """The process in which a route's handler runs."""

    NODE = "node"
    VIEW = "view"


class Spread(StrEnum):
    """Which cells answer a route, in a cluster that has several."""

    # The cell of the node that the client has asked. The handler needs no other cell, or reaches it by itself.
    OWN_CELL = "own_cell"
    FIRST_CELL = "first_cell"
    # The cell that has issued the key in the path.
    BY_KEY = "by_key"
    # Each cell's view gives a part, and the route's `merge` makes one answer of them.
    ALL_CELLS = "all_cells"
    REFUSED = "refused"


class Forwarding(msgspec.Struct, frozen=True, omit_defaults=True):
    """How a node passes a request below /v2 on to the view.

    Attributes:
        required, optional: the members of the body. The node refuses any other member.
        is_change: the request is never repeated, and its effect is replicated before the response.
    """

    required: tuple[str, ...] = ()
    optional: tuple[str, ...] = ()
    is_change: bool = False


SEARCH: Final = Forwarding(optional=("filter", "sort", "page"))
CHANGE: Final = Forwarding(is_change=True)


class Declaration(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The facts of one method at one path. They are plain data, so a node also knows those of the view's routes.

    Attributes:
        path: below the dialect's prefix, with variable segments in braces, as in "instances/{instance_key}".
        spread: every route must declare it. A node's handler cannot have `BY_KEY` or `ALL_CELLS`, and can have
            `FIRST_CELL` only in `node.routes`.
        is_internal: no client reaches this handler of the view. A node calls it, or the view of another cell.
        scopes: a token with scopes needs one of these. None admits every valid token.
        needs: a scope that a token needs in addition.
        credential_needs: a further scope that only a cluster's credential needs. For its own requests, Flowplane
            checks the member's permission instead.
        proxy_needs: a further scope that only Flowplane's API and a cluster's credential need.
        is_public: a request below /v2 needs no token.
        audit_name: the operation under which the node journals a credential's request for the audit trail.
        needs_author: the change log names the caller, although the route has no `audit_name`.
        has_dry_run: a body with `dry_run` changes nothing, so it is not journaled.
        parameters: the query parameters of a route below /v2 or /engine-rest. Others are refused.
        forwarding: for a route that the view serves, if it has a body below /v2, or is a change below /engine-rest.
        is_transfer: a route below /v2 holds a whole file in memory, so only a few such requests run at once.
        max_body_bytes: a higher limit than usual for Flowplane's API, and for a route that a node answers.
    """

    dialect: Dialect
    method: str
    path: str
    process: Process
    since: Since
    spread: Spread | None = None
    is_internal: bool = False
    scopes: tuple[Scope, ...] | None = ()
    needs: Scope | None = None
    credential_needs: Scope | None = None
    proxy_needs: Scope | None = None
    is_public: bool = False
    audit_name: str | None = None
    needs_author: bool = False
    has_dry_run: bool = False
    parameters: tuple[str, ...] = ()
    forwarding: Forwarding | None = None
    is_transfer: bool = False
    max_body_bytes: int = 0

    def check_cells(self, count: int) -> None:
        """Raise `Refused` unless a cluster with this many cells serves this route."""
        if count > 1 and self.spread in (Spread.REFUSED, None):
            detail = (
                f"A cluster with several cells does not serve {self.method} {self.path}, which needs all data in one."
            )
            raise Refused(detail, RpcStatus.UNIMPLEMENTED)

    def check_scopes(self, granted: frozenset[str] | None) -> None:
        """Raise `Refused` unless a token may use this route. None stands for a token without scopes."""
        if granted is None:
            return
        if self.scopes is not None:
            require_any(granted, self.scopes)
        if self.needs:
            require_any(granted, (self.needs,))
        for further in (self.credential_needs, self.proxy_needs):
            if further and Scope.CREDENTIAL in granted:
                require_any(granted, (further,))


class Route(Declaration, Generic[_Request_contra], frozen=True, kw_only=True, dict=True):  # noqa: UP046
    """A declaration with its handler, and with what only the handler's process needs to know.

    Attributes:
        merge: takes the request and the list of the cells' parts, and returns the result. It implies `ALL_CELLS`.
        part: gives a cell's part in the place of the handler.
        part_type: the type as which `merge` gets the JSON of each part.
        is_strict: a read below /view/v1 fails while a cell is missing, as changes and the other dialects do.
        changes_all_cells: the handler changes a setting that all cells copy, and succeeds only when they have it.
        reveals_secret: no later response has that secret, so the change does not begin while a cell is missing.
        may_scan: the handler only reads `request.database` and awaits nothing. If it overruns its turn, it runs again
            in another thread.
        prepare: returns short steps that run before the view's handler, in the view's own thread.
        refresh: runs after that, and brings up to date what the handler reads, such as the stalls.
        own_body: the type of a body that the handler reads itself, or several types by the member `kind`.
        checks_etag: the handler honours `If-Match`.
        proxy_status: the status of a success in Flowplane's API. The engine responds with 200.
        probe: takes the view and the id of the setting that the handler has saved, and tries its server.
    """

    handler: Callable[Concatenate[_Request_contra, ...], Any]
    merge: Callable[[_Request_contra, list[Any]], Any] | None = None
    part: Callable[Concatenate[_Request_contra, ...], Any] | None = None
    part_type: Any = Any
    is_strict: bool = False
    changes_all_cells: bool = False
    reveals_secret: bool = False
    may_scan: bool = False
    prepare: Callable[[_Request_contra], Iterable[None]] | None = None
    refresh: Callable[[_Request_contra], Awaitable[None]] | None = None
    own_body: object = None
    checks_etag: bool = False
    proxy_status: HTTPStatus = HTTPStatus.OK
    probe: Callable[[Any, str], Awaitable[str]] | None = None

    @cached_property
    def name(self) -> str:
        """The method and the path, as in "POST /jobs/{key}/failure". Logs and messages to the view use it."""
        return f"{self.method} {self.path}"

    @cached_property
    def types(self) -> dict[str, Any]:
        """The handler's annotations."""
        return get_type_hints(self.handler, include_extras=True)

    def choose_handler(self, *, is_part: bool) -> Callable[Concatenate[_Request_contra, ...], Any]:
        """Return the function that gives the whole result, or one cell's part of it."""
        if is_part and self.part is not None:
            return self.part
        return self.handler

    def run(self: Route[_Request], request: _Request, *, is_part: bool = False) -> Any:
        """Check a request below /view/v1, and return the handler's result. Raises `Refused`."""
        self.check_scopes(request.scopes)
        given = {"query": request.read_query(self.types.get("query", Input))}
        if self.method != "GET" and self.own_body is None:
            given["body"] = request.read_body(self.types.get("body", Input))
        handler = self.choose_handler(is_part=is_part)
        return handler(request, **{name: value for name, value in given.items() if name in self.types})


class Router(Generic[_Request_contra]):  # noqa: UP046
    """Collects the routes of one module. Its options are the attributes of `Route`, and apply to all those routes.

    By default, a GET below /view/v1 needs the scope for reading. Any other method there needs the scope for writing,
    and is audited under its handler's name. A client's ordinary work, such as starting an instance, is too frequent
    for the node's journal, so such a route passes `audit_name=None`.
    """

    def __init__(
        self,
        since: Since = FIRST_VIEW,
        *,
        dialect: Dialect = Dialect.VIEW,
        process: Process = Process.VIEW,
        **options: Any,
    ) -> None:
        self.routes: tuple[Route[_Request_contra], ...] = ()
        self._options = {"since": since, "dialect": dialect, "process": process, **options}

    def __call__(self, method: str, path: str, **options: Any) -> Callable[[_Handler], _Handler]:
        """Return a decorator that declares a route."""

        def declare(handler: _Handler) -> _Handler:
            self.add(method, path, handler, **options)
            return handler

        return declare

    def add(
        self, method: str, path: str, handler: Callable[Concatenate[_Request_contra, ...], Any], **options: Any
    ) -> None:
        """Declare a route."""
        options = self._options | options
        if options.get("merge"):
            options["spread"] = Spread.ALL_CELLS
        if options["dialect"] is Dialect.VIEW:
            if method == "GET":
                options.setdefault("scopes", (Scope.READ,))
            else:
                options.setdefault("scopes", (Scope.WRITE,))
                options.setdefault("audit_name", handler.__name__)
        self.routes += (Route(method=method, path=path, handler=handler, **options),)
