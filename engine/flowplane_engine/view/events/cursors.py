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
# No index finds a mark, and reading all events could take longer than a request may.
_NEIGHBOURS: Final = 10_000
_EVENTS: Final = "SELECT number, source, id, received_at FROM events"
_AT: Final = f"{_EVENTS} WHERE number = ?"
_BEFORE: Final = f"{_EVENTS} WHERE number < ? ORDER BY number DESC LIMIT {_NEIGHBOURS}"
_AFTER: Final = f"{_EVENTS} WHERE number > ? ORDER BY number LIMIT {_NEIGHBOURS}"
_CHANGED: Final = "The list has changed since the previous page. Begin again with the first page."


def make_cursor(database: sqlite3.Connection, number: int, *, is_descending: bool) -> str:
    """Return the cursor of a page that ends with this stored event."""
    mark = _read_marks(database, _AT, number)[number]
    # The position follows the event of its first part, which a descending page therefore includes.
    return f"{number - 1 if is_descending else number}_{mark}"


def translate_cursor(database: sqlite3.Connection, cursor: str, *, is_descending: bool) -> str:
    """Return the cursor that this file has for the same event. Raises `Refused` if it cannot be found."""
    parts = _CURSOR.fullmatch(cursor)
    if parts is None:
        # An earlier release's cursor has no mark, and `Listing` refuses any other text.
        return cursor
    number = int(parts[1]) + 1 if is_descending else int(parts[1])
    mark = int(parts[2])
    mark_at_number = _read_marks(database, _AT, number).get(number)
    if mark_at_number == mark:
        return cursor
    before = _read_marks(database, _BEFORE, number)
    after = _read_marks(database, _AFTER, number)
    numbers = [found for found, its_mark in (before | after).items() if its_mark == mark]
    if len(numbers) == 1:
        return make_cursor(database, numbers[0], is_descending=is_descending)
    # The event may be deleted, or not stored yet. Then its number is free, and its time fits between the neighbours'.
    in_order = next(iter(before.values()), mark), mark, next(iter(after.values()), mark)
    seconds = [it // _CHECKSUMS for it in in_order]
    if numbers or mark_at_number is not None or seconds != sorted(seconds):
        raise Refused(_CHANGED)
    return cursor


def _read_marks(database: sqlite3.Connection, query: str, number: int) -> dict[int, int]:
    """Return the marks by the events' numbers, in the query's order."""
    marks = {}
    for found, source, event_id, received_at in database.execute(query, (number,)).fetchall():
        checksum = zlib.crc32(f"{source} {event_id}".encode())
        marks[found] = received_at // SECOND * _CHECKSUMS + checksum % _CHECKSUMS
    return marks
