"""The pages of searches without the view. Each partition selects candidates, and the gateway cuts the page."""

from __future__ import annotations

from bisect import insort
from dataclasses import dataclass
from operator import itemgetter
from typing import TYPE_CHECKING, Any, TypeAlias

import msgspec

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from flowplane_engine.node.gateway.filters import Row

_Rank: TypeAlias = list[tuple[bool, Any]]


class Search(msgspec.Struct):
    """A filter and a page. Nodes of neighbouring releases exchange this, so its fields are fixed.

    Attributes:
        filter: the client's JSON, which each partition's leader parses again.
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


class Candidates:
    """The rows from the cursor to the page's far end, nearest first. Further rows are dropped, so adding is quick."""

    def __init__(self, search: Search) -> None:
        self._search = search
        self._ranked: list[tuple[_Rank, Row]] = []
        self._cursor: _Rank | None = None
        if search.cursor is not None:
            self._cursor = self._rank(search.cursor)

    @property
    def rows(self) -> list[Row]:
        """The rows so far."""
        return [row for _, row in self._ranked]

    def add(self, row: Row) -> None:
        """Keep a row if it may be on the page."""
        rank = self._rank(position_of(row, self._search))
        if self._cursor is None or self._cursor < rank:
            insort(self._ranked, (rank, row), key=itemgetter(0))
            del self._ranked[self._search.offset + self._search.limit :]

    def _rank(self, position: Sequence[Any]) -> _Rank:
        """Missing values come last, whether a column ascends or descends."""
        is_backward = self._search.is_backward
        rank: _Rank = []
        for value, (name, descends) in zip(position, self._search.order, strict=True):
            comes_last = (value is None) != is_backward
            compared = value
            if name.endswith("Key") and isinstance(value, str):
                # From the fifth partition on, keys have another digit. The view sorts them as numbers.
                compared = len(value), value
            if descends == is_backward:
                rank.append((comes_last, compared))
            else:
                rank.append((comes_last, _Reversed(compared)))
        return rank


@dataclass(frozen=True, slots=True)
class _Reversed:
    value: Any

    def __lt__(self, other: _Reversed) -> bool:
        return bool(other.value < self.value)


def cut_page(rows: Iterable[Row], search: Search) -> list[Row]:
    """Return the page among the candidates of all partitions."""
    candidates = Candidates(search)
    for row in rows:
        candidates.add(row)
    page = candidates.rows[search.offset :]
    return page[::-1] if search.is_backward else page


def position_of(row: Row, search: Search) -> list[Any]:
    """Return the values by which a row is sorted. Its cursor holds them."""
    return [row[name] for name, _ in search.order]
