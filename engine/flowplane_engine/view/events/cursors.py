"""The cursors of the list of events, which identify the event at which a page has ended.

Two files can have given the same events other numbers, after a restore or a loss of records. So a cursor's second part
is not a number of an event, but a *mark*: the second of the event's arrival, and a checksum of its source and id.
`Listing` reads it as a position above all numbers, and so do the views of earlier releases.
"""

from __future__ import annotations

import re
import zlib
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.times import SECOND

if TYPE_CHECKING:
    import sqlite3

# A position has at most 18 digits, of which the seconds take 10.
_CHECKSUMS: Final = 10**8
_CURSOR: Final = re.compile(r"([0-9]{1,18})_([0-9]{17,18})")
_EVENTS: Final = "SELECT number, source, id, received_at FROM events"
_OLDEST_ARRIVAL: Final = "SELECT received_at FROM events ORDER BY number LIMIT 1"
_CHANGED: Final = "The list has changed since the previous page. Begin again with the first page."


def make_cursor(database: sqlite3.Connection, number: int, *, is_descending: bool) -> str:
    """Return the cursor of a page that ends with this stored event."""
    (mark,) = _read_marks(database, "number = ?", number).values()
    # The position follows the event of its first part, which a descending page therefore includes.
    return f"{number - 1 if is_descending else number}_{mark}"


def translate_cursor(database: sqlite3.Connection, cursor: str, *, is_descending: bool) -> str:
    """Return the cursor that this file has for the same event. Raises `Refused` if there can be none."""
    parts = _CURSOR.fullmatch(cursor)
    if parts is None:
        # An earlier release's cursor has no mark, and `Listing` refuses any other text.
        return cursor
    number = int(parts[1]) + 1 if is_descending else int(parts[1])
    mark = int(parts[2])
    mark_at_number = _read_marks(database, "number = ?", number).get(number)
    if mark_at_number == mark:
        return cursor
    numbers = _search(database, mark)
    if len(numbers) == 1:
        return make_cursor(database, numbers[0], is_descending=is_descending)
    if numbers or mark_at_number is not None:
        raise Refused(_CHANGED)
    # The event was deleted, or is not stored yet, and the list goes on from its place.
    return cursor


def _search(database: sqlite3.Connection, mark: int) -> list[int]:
    """Return the numbers of the events with a mark. This reads all events, unless the retention has passed its time."""
    since = mark // _CHECKSUMS * SECOND
    until = since + SECOND - 1
    oldest = database.execute(_OLDEST_ARRIVAL).fetchone()
    if oldest is None or oldest[0] > until:
        return []
    marks = _read_marks(database, "received_at BETWEEN ? AND ?", since, until)
    return [number for number, found in marks.items() if found == mark]


def _read_marks(database: sqlite3.Connection, condition: str, *values: int) -> dict[int, int]:
    marks = {}
    for number, source, event_id, received_at in database.execute(f"{_EVENTS} WHERE {condition}", values).fetchall():
        checksum = zlib.crc32(f"{source} {event_id}".encode())
        marks[number] = received_at // SECOND * _CHECKSUMS + checksum % _CHECKSUMS
    return marks
