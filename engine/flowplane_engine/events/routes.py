"""Takes outside events, and lists them and their types."""

from __future__ import annotations

import re
import sqlite3
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeAlias
from urllib.parse import unquote

import msgspec

from flowplane_engine.contract.requests import Refused, Scope
from flowplane_engine.contract.routes import Router
from flowplane_engine.contract.types import Input, Page
from flowplane_engine.events import schemas
from flowplane_engine.events.cloudevents import InvalidEvent, TooLarge, read_events
from flowplane_engine.events.schemas import FIRST_EVENTS
from flowplane_engine.projection.rows import read_rows
from flowplane_engine.queries.listing import MAX_TOTAL, Listing
from flowplane_engine.queries.request import FeatureRequest, ReadSide

if TYPE_CHECKING:
    from flowplane_engine.contract.protocol import ClientRequest
    from flowplane_engine.contract.types import Json
    from flowplane_engine.events.cloudevents import Event
    from flowplane_engine.events.commits import GroupCommits
    from flowplane_engine.events.store import EventStore

# A page of large events ends early, so that it fits into an answer.
_MAX_PAGE_BYTES: Final = 2 * 1024 * 1024
_EVENT: Final = "SELECT number, id, source, type, subject, time AS time_at, received_at FROM events WHERE number = ?"
_TYPES: Final = f"SELECT source, type, count, last_at FROM event_types ORDER BY count DESC, 1, 2 LIMIT {MAX_TOTAL}"


class _View(ReadSide, Protocol):
    events: EventStore
    event_commits: GroupCommits


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](FIRST_EVENTS)


class _Data(msgspec.Struct):
    data: msgspec.Raw = msgspec.Raw(b"null")
    data_base64: str | None = None


async def receive(request: _Request, call: ClientRequest) -> Json:
    """Store all events of a request or none, and count them once they are on the disk. Raises `Refused`."""
    request.require(Scope.WRITE)
    request.read_query(Input)
    events = _read_request(call, request.view.follower.progress.now)
    if not request.view.events.has_room:
        raise _lack_space()
    try:
        added = await request.view.event_commits.add(events) if events else 0
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode == sqlite3.SQLITE_FULL:
            raise _lack_space() from None
        raise
    return {"accepted_count": added, "repeated_count": len(events) - added}


def _read_request(call: ClientRequest, now: int) -> list[Event]:
    attributes = {name: _decode_header(name, value) for name, value in call.event_headers or ()}
    try:
        return read_events(call.body, call.content_type, attributes, now)
    except TooLarge as error:
        raise Refused(f"{error} Nothing was stored.", HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "TOO_LARGE") from None
    except InvalidEvent as error:
        if call.event_headers is None:
            # The event may be in headers that were dropped, and a sender would not repeat it after a 400.
            detail = "The request came through a node of an earlier release. Send it again when the upgrade is done."
            raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE") from None
        raise Refused(f"{error} Nothing was stored.") from None


def _decode_header(name: str, value: str) -> str:
    # The HTTP binding asks for percent-encoding, but curl sends UTF-8 as it is typed, and some libraries Latin-1.
    with suppress(UnicodeError):
        value = value.encode("latin-1").decode()
    if quoted := re.fullmatch(r'"(.*)"', value):
        value = re.sub(r"\\(.)", r"\1", quoted[1])
    try:
        return unquote(value, errors="strict")
    except UnicodeError:
        raise Refused(f"The header ce-{name[:100]} is not percent-encoded UTF-8. Write a % as %25.") from None


def _lack_space() -> Refused:
    detail = "The cluster's disk is too full for events, and the engine comes first. Nothing was stored."
    return Refused(f"{detail} Send them again later, or enlarge the disk.", HTTPStatus.INSUFFICIENT_STORAGE, "NO_SPACE")


@route("GET", "events", proxy_needs=Scope.READ_VARIABLES)
def list_events(request: _Request, query: schemas.EventQuery) -> Page[schemas.Event]:
    """List outside events, the newest first."""
    store = request.view.events
    # A subject is usually a business key.
    if query.subject:
        request.require(Scope.READ_VARIABLES)
    if store.is_unused:
        return {"items": [], "next_cursor": None, "total": 0, "is_total_exact": True}
    listing = Listing("events", ("number", "number"), is_descending=True)
    listing.filter("type = ?", query.type)
    # Without an id, the index would yield all of a source's events, in another order.
    listing.filter("source = ?" if query.id else "+source = ?", query.source)
    listing.filter("subject = ?", query.subject)
    listing.filter("id = ?", query.id)
    page = listing.read(store.database, query, _EVENT)
    for item in page["items"]:
        item["time"] = item.pop("time_at")
    if request.may(Scope.READ_VARIABLES):
        _add_data(store.database, page)
    else:
        for item in page["items"]:
            del item["subject"]
    return page


def _add_data(database: sqlite3.Connection, page: Page[Any]) -> None:
    size = 0
    for count, item in enumerate(page["items"], 1):
        (content,) = database.execute("SELECT content FROM events WHERE number = ?", (item["number"],)).fetchone()
        found = msgspec.json.decode(content, type=_Data)
        item |= {"data": found.data, **({"data_base64": found.data_base64} if found.data_base64 else {})}
        size += len(content)
        if size > _MAX_PAGE_BYTES and count < len(page["items"]):
            page |= {"items": page["items"][:count], "next_cursor": "{0}_{0}".format(item["number"])}
            return


@route("GET", "event-types")
def list_event_types(request: _Request) -> schemas.EventTypes:
    """List the types of outside events."""
    store = request.view.events
    return {"items": [] if store.is_unused else read_rows(store.database, _TYPES)}
