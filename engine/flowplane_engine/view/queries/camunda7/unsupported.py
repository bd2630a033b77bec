"""The operations of Camunda 7 that clients have called, and that the engine does not serve."""

from datetime import datetime
from http import HTTPStatus
from typing import Annotated, Final, TypedDict

from flowplane_engine.protocol.camunda7.names import UNSUPPORTED_PATH
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.types import about
from flowplane_engine.support.times import DAY, to_datetime
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.queries.request import ViewRequest

_KEPT_MS: Final = 30 * DAY
UNSUPPORTED_TABLE: Final = """
CREATE TABLE IF NOT EXISTS unsupported_calls (id INTEGER PRIMARY KEY, operation TEXT UNIQUE, count INT, first_at INT,
    last_at INT);"""
_ADD: Final = """
INSERT INTO unsupported_calls VALUES (NULL, ?1, ?2, ?3, ?3)
ON CONFLICT (operation) DO UPDATE SET count = count + ?2, last_at = ?3"""
_LIST: Final = """
SELECT operation, count, first_at, last_at FROM unsupported_calls WHERE last_at >= ? ORDER BY last_at DESC, operation"""

route = Router[ViewRequest](Since("1.9.0", "does not count unsupported calls"), spread=Spread.FIRST_CELL)


class UnsupportedCall(TypedDict):
    """The requests for one operation that have got 501."""

    operation: Annotated[
        str | None, about("Such as `GET /user/{id}/profile`. Null for paths that Camunda 7 lacks too.")
    ]
    count: Annotated[int, about("It may be inexact after a node has stopped.")]
    first_called_at: Annotated[datetime, about("When a client first requested it, as far as that is kept.")]
    last_called_at: Annotated[datetime, about("When a client most recently requested it.")]


class UnsupportedCalls(TypedDict):
    """The operations that were called in the last 30 days, the latest first."""

    items: Annotated[list[UnsupportedCall], about("One entry for each operation, the latest first.")]


@route("GET", "unsupported-calls")
def list_unsupported_calls(request: ViewRequest) -> UnsupportedCalls:
    """List the unsupported operations of Camunda 7 that clients have called."""
    rows = request.database.execute(_LIST, (request.now - _KEPT_MS,))
    return {"items": [_describe(*row) for row in rows]}


def _describe(operation: str, count: int, first_at: int, last_at: int) -> UnsupportedCall:
    return {
        "operation": operation or None,
        "count": count,
        "first_called_at": to_datetime(first_at),
        "last_called_at": to_datetime(last_at),
    }


@route("POST", UNSUPPORTED_PATH, dialect=Dialect.CAMUNDA7, is_internal=True)
def _add_counts(request: ViewRequest) -> dict[str, int]:
    if request.view.follower.progress.sealed_for:
        raise Refused("The cluster is being moved.", HTTPStatus.SERVICE_UNAVAILABLE)
    counts = request.read_body(dict[str, int])
    with transaction(request.database):
        request.database.execute("DELETE FROM unsupported_calls WHERE last_at < ?", (request.now - _KEPT_MS,))
        request.database.executemany(_ADD, [(*entry, request.now) for entry in counts.items()])
    return counts
