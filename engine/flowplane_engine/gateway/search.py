"""The order and the pages of searches. Each partition selects candidates, and the gateway cuts the page. Pure."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from functools import cmp_to_key
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.gateway.arguments import invalid_argument

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from flowplane_engine.gateway.filters import Row

# A page ends at this row at the latest, because each partition sends all rows up to there. A cursor goes further.
MAX_ROWS: Final = 10_000

_decode_cursor = msgspec.json.Decoder(list[str | int | None]).decode


class Search(msgspec.Struct):
    """A filter and a page.

    Attributes:
        filter: as JSON (`gateway.filters`).
        order: columns, and whether each descends. The last one is unique.
        cursor: the values of these columns in the row that the page follows, or precedes if `is_backward`.
    """

    filter: bytes
    order: list[tuple[str, bool]]
    offset: int
    limit: int
    cursor: list[str | int | None] | None = None
    is_backward: bool = False


@dataclass(frozen=True, slots=True)
class Columns:
    """The columns that rows can be sorted by, with their types, and the unique one that comes last."""

    types: Mapping[str, type]
    unique: str


def read_order(fields: Sequence[tuple[str, bool]], columns: Columns) -> list[tuple[str, bool]]:
    """Return the complete order of a search. Raises `RpcError`."""
    for name, _ in fields:
        if name not in columns.types:
            raise invalid_argument(f"Results cannot be sorted by {name[:100]!r}, only by: {', '.join(columns.types)}.")
    order: dict[str, bool] = {}
    for name, descends in (*fields, (columns.unique, False)):
        order.setdefault(name, descends)
    return list(order.items())


def read_cursor(text: str, order: Sequence[tuple[str, bool]], columns: Columns) -> list[str | int | None]:
    """Return the position that `write_cursor` has written. Raises `RpcError`."""
    try:
        cursor = _decode_cursor(base64.b64decode(text, validate=True))
        for value, (name, _) in zip(cursor, order, strict=True):
            if not isinstance(value, columns.types[name] | None):
                raise TypeError(name)
    except (ValueError, TypeError, msgspec.DecodeError):
        raise invalid_argument("The page's cursor is not from a search with the same sort order.") from None
    return cursor


def write_cursor(row: Row, search: Search) -> str:
    """Return the position of a row, for a client to continue from."""
    return base64.b64encode(msgspec.json.encode(_position(row, search))).decode()


def select_candidates(rows: Iterable[Row], search: Search) -> list[Row]:
    """Return the rows from the cursor to the page's far end, nearest first."""
    direction = -1 if search.is_backward else 1

    def compare(left: Sequence[Any], right: Sequence[Any]) -> int:
        return direction * _compare(left, right, search.order)

    positioned = [(_position(row, search), row) for row in rows]
    if search.cursor is not None:
        positioned = [pair for pair in positioned if compare(pair[0], search.cursor) > 0]
    key = cmp_to_key(compare)
    positioned.sort(key=lambda pair: key(pair[0]))
    return [row for _, row in positioned[: search.offset + search.limit]]


def cut_page(candidates: Iterable[Row], search: Search) -> list[Row]:
    """Return the page among the candidates of all partitions."""
    page = select_candidates(candidates, search)[search.offset :]
    return page[::-1] if search.is_backward else page


def _position(row: Row, search: Search) -> list[Any]:
    return [row[name] for name, _ in search.order]


def _compare(left: Sequence[Any], right: Sequence[Any], order: Sequence[tuple[str, bool]]) -> int:
    """Compare positions. Missing values come last in both directions."""
    for one, other, (_, descends) in zip(left, right, order, strict=True):
        if one == other:
            continue
        if one is None or other is None:
            return 1 if one is None else -1
        return 1 if (one > other) is not descends else -1
    return 0
