"""Parses the sort order and the page of a search, and writes the response."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal, NamedTuple, TypeAlias

import msgspec

from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

# `from` and `limit` reach this far, because all rows before a page must be read too. A cursor goes further.
MAX_ROWS: Final = 10_000
WRONG_CURSOR: Final = "The page's cursor is not from a search with the same sort order."
_DEFAULT_LIMIT: Final = 100
_Count: TypeAlias = Annotated[int, msgspec.Meta(ge=0)]
_Int64: TypeAlias = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]
_decode_position = msgspec.json.Decoder(list[str | _Int64 | None]).decode


class SortOption(msgspec.Struct, forbid_unknown_fields=True):
    """An item of the member `sort`, as the client sends it."""

    field: str
    order: Literal["ASC", "DESC", "asc", "desc"] | None = None


class PageOption(msgspec.Struct, forbid_unknown_fields=True):
    """The member `page`, as the client sends it."""

    offset: _Count | None = msgspec.field(default=None, name="from")
    limit: _Count | None = None
    after: str | None = None
    before: str | None = None


class PageBounds(NamedTuple):
    """The rows that a search asks for. They follow the cursor's row, or precede it if `is_backward`."""

    offset: int
    limit: int
    cursor: str | None
    is_backward: bool


def read_sort(options: Iterable[SortOption], sortable: Collection[str]) -> list[tuple[str, bool]]:
    """Return each field to sort by, and whether it descends. Raises `Refused`."""
    order = []
    for option in options:
        if option.field not in sortable:
            raise Refused(f"Results cannot be sorted by {option.field[:100]!r}, only by: {', '.join(sortable)}.")
        order.append((option.field, option.order in ("DESC", "desc")))
    return order


def read_page(page: PageOption) -> PageBounds:
    """Check a page, and fill in its defaults. Raises `Refused`."""
    offset = page.offset or 0
    limit = page.limit
    if limit is None:
        limit = _DEFAULT_LIMIT
    if offset + limit > MAX_ROWS:
        raise Refused(f"A page's from and limit can add up to {MAX_ROWS:,}. Use its endCursor to go further.")
    if page.after and page.before:
        raise Refused("A page is either after or before a cursor.")
    return PageBounds(offset, limit, page.after or page.before, is_backward=bool(page.before))


def read_cursor(cursor: str, length: int) -> list[str | int | None]:
    """Return the position in a cursor, which must have this many values. Raises `Refused`."""
    try:
        position = _decode_position(base64.b64decode(cursor, validate=True))
    except ValueError, msgspec.DecodeError:
        raise Refused(WRONG_CURSOR) from None
    if len(position) != length:
        raise Refused(WRONG_CURSOR)
    return position


def write_page(
    items: Sequence[object], positions: Sequence[Sequence[Any]], total: int, *, has_more: bool = False
) -> dict[str, Any]:
    """Return the response to a search.

    Args:
        items: the results on the page.
        positions: those of the first and the last item, which become the cursors. An empty page has none.
        total: how many rows match the filter.
        has_more: whether the count has stopped at `total`.
    """
    page: dict[str, Any] = {"totalItems": total, "hasMoreTotalItems": has_more, "startCursor": None, "endCursor": None}
    if positions:
        page["startCursor"] = _write_cursor(positions[0])
        page["endCursor"] = _write_cursor(positions[-1])
    return {"items": items, "page": page}


def _write_cursor(position: Sequence[Any]) -> str:
    return base64.b64encode(msgspec.json.encode(position)).decode()
