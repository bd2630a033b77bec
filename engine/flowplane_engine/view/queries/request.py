"""What the handler of a route works with."""

from __future__ import annotations

import re
from contextlib import contextmanager
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Generic, Protocol, Self, TypeAlias, TypeVar

import msgspec

from flowplane_engine.protocol.earlier_releases import NODE_DROPS_IF_MATCH
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Request
from flowplane_engine.protocol.routes.declaration import FIRST_CELLS, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.types import Json

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterator, Mapping

    from flowplane_engine.protocol.key_variables import KeyVariable
    from flowplane_engine.protocol.messages import ClientRequest, ViewSettings
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.cells import CellViews
    from flowplane_engine.view.node_client.client import NodeClient
    from flowplane_engine.view.queries.scans import Scans
    from flowplane_engine.view.stalls.all_cells import ClusterStalls
    from flowplane_engine.view.stalls.finder import StallFinder
    from flowplane_engine.view.stalls.stall import Stall

_MEMBER: Final = re.compile(rb'"(\w+)" ?:')
# A proxy that compresses a response makes its tag weak, or appends the encoding.
_ETAG: Final = re.compile(r'(?:W/)?"([^"]*?)(?:-+(?:gzip|br|zstd|deflate))?"')


def not_found(detail: str) -> Refused:
    """Return the error for something that the view does not have."""
    return Refused(detail, HTTPStatus.NOT_FOUND, "NOT_FOUND")


@contextmanager
def refusing_invalid() -> Iterator[None]:
    """Raise `Refused` if the block finds a setting invalid."""
    try:
        yield
    except msgspec.ValidationError as error:
        raise Refused(f"The body is not valid: {str(error).replace('$.', '')}.") from None
    except ValueError as error:
        raise Refused(str(error)) from None


@contextmanager
def writing(things: str) -> Iterator[None]:
    """Raise `Refused` if the block cannot write the file of these things."""
    try:
        yield
    except OSError as error:
        detail = f"The {things} cannot be stored: {error.strerror}. Nothing was changed. Check the cluster's disk."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE") from None


class ReadSide(Protocol):
    """What every route may use of the view. A feature's routes extend this by their own parts."""

    database: sqlite3.Connection
    scans: Scans
    settings: ViewSettings
    follower: Follower
    node: NodeClient
    cells: CellViews
    stalls: StallFinder
    all_stalls: ClusterStalls

    @property
    def key_variables(self) -> Mapping[str, KeyVariable]:
        """The chosen business keys, by process."""

    def find_stalls(self, now: int | None) -> list[Stall]:
        """Return what is stuck in this cell, also outside of instances."""


_Result = TypeVar("_Result")
# The syntax for type parameters cannot declare a variance, and mypy would infer none here.
_View_co = TypeVar("_View_co", bound=ReadSide, covariant=True)


@dataclass(frozen=True, slots=True)
class FeatureRequest(Request, Generic[_View_co]):  # noqa: UP046
    """A request that the view answers.

    Attributes:
        now: the time that the view shows.
        is_part: the result is one cell's part, which goes to the route's `merge`.
        merged_at: the time of the view that merges the parts, or 0.
        missing_cells: for `merge`, the cells that have not answered.
        call: the request as it has arrived, with which a merge can ask a cell again.
        reader: the connection to use in place of the view's own.
    """

    view: _View_co
    now: int
    if_match: tuple[str, ...] | None = ()
    token_version: int = 0
    idempotency_key: str = ""
    is_part: bool = False
    merged_at: int = 0
    missing_cells: tuple[int, ...] = ()
    call: ClientRequest | None = None
    reader: sqlite3.Connection | None = None

    @property
    def common_now(self) -> int:
        """The time from which periods and durations are measured. It is the same for all parts of an answer."""
        return self.merged_at or self.now

    @property
    def traceparent(self) -> str:
        """The client's header, which may be invalid."""
        return self.call.traceparent if self.call else ""

    @property
    def database(self) -> sqlite3.Connection:
        """The view's file."""
        return self.reader or self.view.database

    async def scan(self, read: Callable[[Self], _Result]) -> _Result:
        """Run a function that only reads `database`, in another thread if it overruns its turn. Raises `Refused`."""
        route = self.call and (self.call.rest_route or self.call.path.partition("/")[0])
        # Requests that differ only in their values are one kind.
        kind = route, *self.parameters, *_MEMBER.findall(self.body[:1000])
        return await self.view.scans.run(lambda reader: read(replace(self, reader=reader)), kind)

    def run_in_turn(self, read: Callable[[Self], _Result]) -> _Result:
        """Run the part of a scan that needs the view's own thread, such as reading the state of exports."""
        if self.database is self.view.database:
            return read(self)
        return self.view.scans.call_back(lambda reader: read(replace(self, reader=reader)))

    def read_change(self, kind: type[msgspec.Struct]) -> Json:
        """Return the members that the body has. `kind` is from `make_change`. Raises `Refused`."""
        return dict(msgspec.to_builtins(self.read_body(kind)))

    def check_etag(self, etag: str | None) -> None:
        """Raise `Refused` if `If-Match` names another revision. Something that does not exist has no `etag`."""
        if self.if_match is None:
            raise Refused(NODE_DROPS_IF_MATCH, HTTPStatus.SERVICE_UNAVAILABLE, "NOT_CURRENT")
        if not self.if_match:
            return
        given = [it.strip() for it in self.if_match if it.strip()]
        if given == ["*"]:
            tags = [etag]
        else:
            tags = [f'"{found[1]}"' for it in given if (found := _ETAG.fullmatch(it))]
        if not 0 < len(tags) == len(given):
            raise Refused("If-Match must be *, or ETags with their quotes. Nothing was changed.")
        if etag is None or etag not in tags:
            detail = "The setting has changed since it was read. Nothing was changed now. Read it again."
            raise Refused(detail, HTTPStatus.PRECONDITION_FAILED, "FAILED_PRECONDITION")


ViewRequest: TypeAlias = FeatureRequest[ReadSide]


def make_cell_router() -> Router[ViewRequest]:
    """Return a router for routes that only the views of other cells call."""
    return Router(FIRST_CELLS, dialect=Dialect.REST, is_internal=True, spread=Spread.OWN_CELL)
