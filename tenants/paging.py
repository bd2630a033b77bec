"""Keyset pagination: newest first, constant cost at any depth, and no count query."""

from __future__ import annotations

import base64
import binascii
import re
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import Model, Q, QuerySet

from common.errors import InvalidRequest

DEFAULT_LIMIT = 50
MAX_LIMIT = 100
LIST_CURSOR = "^([0-9]{1,9}_[0-9]{1,10})?$"
_INVALID_CURSOR = "This cursor is not valid. Start again without it."


@dataclass(frozen=True, slots=True)
class Page:
    """A page request: at most `limit` rows that match all `filters`, after `cursor`."""

    limit: int = DEFAULT_LIMIT
    cursor: str = ""
    filters: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Slice[Item]:
    """One page of results and the cursor of the next page, which is "" at the end."""

    items: Sequence[Item]
    next_cursor: str = ""

    def __iter__(self) -> Iterator[Item]:
        return iter(self.items)

    def __len__(self) -> int:
        return len(self.items)


def parse_page(limit: str, cursor: str) -> Page:
    """Parse a page request from query parameters.

    Raises:
        InvalidRequest: the limit is not within 1 to 100, or the cursor is invalid.
    """
    try:
        size = int(limit or DEFAULT_LIMIT)
    except ValueError:
        size = 0
    if not 1 <= size <= MAX_LIMIT:
        raise InvalidRequest(f"limit must be a whole number from 1 to {MAX_LIMIT}.", field="limit")
    if cursor:
        _decode(cursor)
    return Page(size, cursor)


def slice_newest_first[Row: Model](
    rows: QuerySet[Row, Row], page: Page, *, time_field: str = "created_at"
) -> Slice[Row]:
    """Return one page of `rows`, newest first. One query, served by an index on (…, -time, -id)."""
    ordered = rows.filter(**page.filters).order_by(f"-{time_field}", "-pk")
    if after := position_of(page):
        at, pk = after
        # The first condition is implied by the second; it lets the index skip everything newer.
        ordered = ordered.filter(Q(**{f"{time_field}__lte": at})).filter(
            Q(**{f"{time_field}__lt": at}) | Q(**{time_field: at, "pk__lt": pk})
        )
    return slice_of(list(ordered[: page.limit + 1]), page, time_field=time_field)


def position_of(page: Page) -> tuple[datetime, UUID] | None:
    """Return the time and id of the row before the page, or None for the first page. Raises `InvalidRequest`."""
    return _decode(page.cursor) if page.cursor else None


def slice_of[Row: Model](rows: Sequence[Row], page: Page, *, time_field: str = "created_at") -> Slice[Row]:
    """Build a page from its rows plus one extra row, whose presence means that there is a next page."""
    items = rows[: page.limit]
    return Slice(items, _encode(items[-1], time_field) if len(rows) > page.limit else "")


def slice_list[Item](items: Sequence[Item], page: Page, identify: Callable[[Item], object] = repr) -> Slice[Item]:
    """Return one page of a short list in memory. Raises `InvalidRequest`.

    The cursor has the next item's position and checksum, so deleting or adding earlier items skips and repeats none.
    """

    def checksum(index: int) -> int:
        return zlib.crc32(ascii(identify(items[index])).encode())

    if not re.fullmatch(LIST_CURSOR, page.cursor):
        raise InvalidRequest(_INVALID_CURSOR, field="cursor")
    start = 0
    if page.cursor:
        position, wanted = map(int, page.cursor.split("_"))
        matches = (index for index in range(len(items)) if checksum(index) == wanted)
        start = min(matches, key=lambda index: abs(index - position), default=position)
    end = start + page.limit
    return Slice(items[start:end], f"{end}_{checksum(end)}" if end < len(items) else "")


def _encode(row: Any, time_field: str) -> str:
    text = f"{getattr(row, time_field).isoformat()} {row.pk}"
    return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")


def _decode(cursor: str) -> tuple[datetime, UUID]:
    # The decoder skips other characters, and Python 3.15 warns of some.
    if not re.fullmatch(r"[A-Za-z0-9_=-]+", cursor):
        raise InvalidRequest(_INVALID_CURSOR, field="cursor")
    try:
        padded = cursor + "=" * (-len(cursor) % 4)
        at, pk = base64.urlsafe_b64decode(padded.encode()).decode().split(" ")
        moment = datetime.fromisoformat(at)
        if moment.tzinfo is None:
            raise ValueError
        return moment, UUID(pk)
    except (ValueError, binascii.Error) as error:
        raise InvalidRequest(_INVALID_CURSOR, field="cursor") from error
