"""The periods of which the view lacks the history or the outside events."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable

GapKind = Literal["history", "events"]
# Of each kind. Beyond it the two nearest gaps become one, so nothing that is unknown ever counts as known.
MAX_GAPS: Final = 50


class Gap(NamedTuple):
    """The time after `since`, which is 0 if it is not known, up to and including `until`."""

    since: int
    until: int


def merge_gaps(given: Iterable[Gap]) -> list[Gap]:
    """Return at most `MAX_GAPS` gaps that cover the given ones and do not touch, the oldest first."""
    gaps: list[Gap] = []
    for gap in sorted(given):
        if gaps and gap.since <= gaps[-1].until:
            gaps[-1] = Gap(gaps[-1].since, max(gaps[-1].until, gap.until))
        else:
            gaps.append(gap)
    while len(gaps) > MAX_GAPS:
        _, index = min((later.since - gap.until, index) for index, (gap, later) in enumerate(pairwise(gaps)))
        gaps[index : index + 2] = [Gap(gaps[index].since, gaps[index + 1].until)]
    return gaps


def add_gap(database: sqlite3.Connection, kind: GapKind, since: int, until: int) -> None:
    """Store a gap, and merge it with those that it touches. This works inside and outside a transaction."""
    gaps = merge_gaps([*list_gaps(database, kind), Gap(min(since, until), until)])
    # The new rows cover the old ones, so a crash between the statements loses no gap.
    (last,) = database.execute("SELECT max(rowid) FROM gaps").fetchone()
    rows = ", ".join(["(?, ?, ?)"] * len(gaps))
    database.execute(f"INSERT INTO gaps VALUES {rows}", [value for gap in gaps for value in (kind, *gap)])
    database.execute("DELETE FROM gaps WHERE kind = ? AND rowid <= ?", (kind, last))


def list_gaps(database: sqlite3.Connection, kind: GapKind) -> list[Gap]:
    """Return the gaps of a kind, the oldest first."""
    return [Gap(*row) for row in database.execute("SELECT since, until FROM gaps WHERE kind = ? ORDER BY 1", (kind,))]


def overlaps(gaps: Iterable[Gap], since: int, until: int) -> bool:
    """Return whether a part of this period is unknown. A time within a gap may be a snapshot's, not the true one."""
    return any(since <= gap.until and until > gap.since for gap in gaps)


def find_known_since(gaps: Iterable[Gap]) -> int:
    """Return the time after which nothing is missing."""
    return max((gap.until for gap in gaps), default=0)
