"""Lists outside events and their types."""

from __future__ import annotations

import sqlite3
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Page
from flowplane_engine.view.events import schemas
from flowplane_engine.view.events.cursors import make_cursor, translate_cursor
from flowplane_engine.view.events.schemas import FIRST_EVENTS
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.listing import MAX_TOTAL, Listing
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide

if TYPE_CHECKING:
    from flowplane_engine.view.events.store import EventStore

# A page of large events ends early, so that it fits into an answer.
_MAX_PAGE_BYTES: Final = 2 * 1024 * 1024
_EVENT: Final = "SELECT number, id, source, type, subject, time AS time_at, received_at FROM events WHERE number = ?"
_TYPES: Final = f"SELECT source, type, count, last_at FROM event_types ORDER BY count DESC, 1, 2 LIMIT {MAX_TOTAL}"


class _View(ReadSide, Protocol):
    events: EventStore


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](FIRST_EVENTS, spread=Spread.FIRST_CELL, may_scan=True)


class _Data(msgspec.Struct):
    data: msgspec.Raw = msgspec.Raw(b"null")
    data_base64: str | None = None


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
    listing.filter_time("received_at", query.received_after, query.received_before)
    is_descending = query.order != "asc"
    cursor = translate_cursor(store.database, query.cursor, is_descending=is_descending)
    page = listing.read(store.database, msgspec.structs.replace(query, cursor=cursor), _EVENT)
    listed_count = len(page["items"])
    for item in page["items"]:
        item["time"] = item.pop("time_at")
    if request.may(Scope.READ_VARIABLES):
        page["items"] = _add_data(store.database, page["items"])
    else:
        for item in page["items"]:
            del item["subject"]
    if page["next_cursor"] or len(page["items"]) < listed_count:
        page["next_cursor"] = make_cursor(store.database, page["items"][-1]["number"], is_descending=is_descending)
    return page


def _add_data(database: sqlite3.Connection, items: list[Any]) -> list[Any]:
    """Return as many of the first items as fit into a page, with their data."""
    size = 0
    for count, item in enumerate(items, 1):
        (content,) = database.execute("SELECT content FROM events WHERE number = ?", (item["number"],)).fetchone()
        found = msgspec.json.decode(content, type=_Data)
        item |= {"data": found.data, **({"data_base64": found.data_base64} if found.data_base64 else {})}
        size += len(content)
        if size > _MAX_PAGE_BYTES:
            return items[:count]
    return items


@route("GET", "event-types")
def list_event_types(request: _Request) -> schemas.EventTypes:
    """List the types of outside events."""
    store = request.view.events
    return {"items": [] if store.is_unused else read_rows(store.database, _TYPES)}
