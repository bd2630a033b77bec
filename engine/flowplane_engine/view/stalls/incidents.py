"""Groups the open incidents by their element and their error."""

from __future__ import annotations

import hashlib
import json
from functools import lru_cache
from itertools import groupby
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.view.history.tables.database import count_rebuilds
from flowplane_engine.view.stalls.error_messages import keep_beginnings, mask_values, strip_frames
from flowplane_engine.view.stalls.incident_advice import advise
from flowplane_engine.view.stalls.shared_rows import SharedRows, share_query
from flowplane_engine.view.stalls.stall import MIXED, Reason, Stall, Tokens, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.view.stalls.stall import Place

_MAX_SUMMARY_LENGTH: Final = 120
_MAX_GROUPS_AT_ELEMENT: Final = 10
# Many elements get fewer groups each, so that the list of stalls has room for the other reasons.
_MAX_GROUPS: Final = 200
# A search reads so many new messages. After a flood or a restart, the others wait in the mixed stall.
_READ_AT_ONCE: Final = 5000
_READ_IN_STEP: Final = 250
_UNREAD: Final = -1
# A family is the errors that begin alike. Two of them may well have two causes, but more suggest a name in the message.
_MIN_FAMILY_SIZE: Final = 3
# Each message is read once. The table is in memory, so the file stays as earlier releases know it.
_TABLE: Final = """
CREATE TABLE IF NOT EXISTS notes.incident_errors (incident INTEGER PRIMARY KEY, error INT, wording INT, family INT)"""
_LIST_UNREAD: Final = """
SELECT json_group_array(key) FROM (
    SELECT key FROM incidents WHERE ended_at IS NULL AND key NOT IN (SELECT incident FROM incident_errors) LIMIT ?)"""
_ADD: Final = """
INSERT OR IGNORE INTO incident_errors SELECT key, error_of(message), wording_of(message), family_of(message)
FROM incidents WHERE key IN (SELECT value FROM json_each(?))"""
_HAS_ENDED_ONES: Final = """
SELECT (SELECT count(*) FROM incident_errors) > 2 * (SELECT count(*) FROM incidents WHERE ended_at IS NULL)"""
_FORGET: Final = "DELETE FROM incident_errors WHERE incident NOT IN (SELECT key FROM incidents WHERE ended_at IS NULL)"
_ERROR: Final = "coalesce((SELECT iif(family IN ({}), family, error) FROM incident_errors WHERE incident = key), {})"
_NEW_ERROR: Final = "iif(family_of(message) IN ({}), family_of(message), error_of(message))"
_GROUPS: Final = f"""
SELECT s.process_id, s.element_id, reason, error, sum(size), min(since), max(newest), min(low), max(high), min(family)
FROM (
    SELECT step, reason, coalesce(error, {_UNREAD}) AS error, count(*) AS size, min(raised_at) AS since,
        max(key) AS newest, min(wording) AS low, max(wording) AS high, min(family) AS family
    FROM incidents LEFT JOIN incident_errors ON incident = key WHERE ended_at IS NULL GROUP BY 1, 2, 3
) CROSS JOIN steps s ON s.id = step GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3"""
_GROUPS_ELSEWHERE: Final = share_query("incident_groups", f"SELECT * FROM ({_GROUPS}) ORDER BY 5 DESC LIMIT 5000")


class _Group(NamedTuple):
    """The incidents of one error or family. Only the `own` members are limited to this cell."""

    error: int
    size: int
    since: int
    newest: int
    own_size: int
    own_newest: int
    has_several_wordings: bool
    family: int
    error_count: int = 1


class IncidentGroups:
    """Finds a stall for each error at each element. The rarest errors of an element share one."""

    def __init__(self, shared: SharedRows) -> None:
        add_error_functions(shared.database)
        shared.database.execute(_TABLE)
        self._shared = shared
        self._rebuilds = -1

    def find(self) -> Iterator[Stall]:
        """Yield the stalls. Read the new messages first."""
        by_place = self._read_groups()
        limit = _MAX_GROUPS_AT_ELEMENT
        while limit > 1 and sum(min(len(groups), limit) for groups in by_place.values()) > _MAX_GROUPS:
            limit -= 1
        for (process_id, element_id, kind), groups in by_place.items():
            if not any(group.own_size for group in groups):
                continue
            place = find_place(self._shared.database, process_id, element_id)
            read = [group for group in groups if group.error != _UNREAD]
            if len(groups) <= limit:
                named = read
            else:
                named = read[: limit - 1]
            families = ", ".join(str(group.family) for group in named if group.error_count > 1)
            error = _ERROR.format(families, _NEW_ERROR.format(families) if len(read) == len(groups) else _UNREAD)
            for group in named:
                if group.own_size:
                    yield self._describe(place, kind, group, _select(place, kind, f"{error} IN", [group]))
            rest = [group for group in groups if group not in named]
            if any(group.own_size for group in rest):
                yield _describe_rest(place, kind, rest, _select(place, kind, f"{error} NOT IN", named))

    def read_new_messages(self) -> Iterator[None]:
        """Note the errors of the incidents that were raised since the last call. Yields between steps."""
        database = self._shared.database
        # After a rebuild, a key may belong to another incident.
        if self._rebuilds != count_rebuilds(database):
            database.execute("DELETE FROM incident_errors")
            self._rebuilds = count_rebuilds(database)
        elif database.execute(_HAS_ENDED_ONES).fetchone()[0]:
            database.execute(_FORGET)
        keys = json.loads(database.execute(_LIST_UNREAD, (_READ_AT_ONCE,)).fetchone()[0])
        for start in range(0, len(keys), _READ_IN_STEP):
            yield
            database.execute(_ADD, (json.dumps(keys[start : start + _READ_IN_STEP]),))

    def _read_groups(self) -> dict[tuple[str, str, str], list[_Group]]:
        """Group the errors of all cells, so that each cell gives an incident's stall the same id."""
        own = self._shared.database.execute(_GROUPS).fetchall()
        rows = [(*row, row[4], row[6]) for row in own]
        if own:
            rows += [(*row, 0, 0) for row in self._shared.read_others(_GROUPS_ELSEWHERE) if row[3] != _UNREAD]
        by_place: dict[tuple[str, str, str], list[_Group]] = {}
        for identity, same in groupby(sorted(rows), lambda row: row[:4]):
            by_place.setdefault(identity[:3], []).append(_add_cells(identity[3], [row[4:] for row in same]))
        return {place: _merge_families(groups) for place, groups in by_place.items()}

    def _describe(self, place: Place, kind: str, group: _Group, tokens: Tokens) -> Stall:
        (message,) = self._shared.database.execute(
            "SELECT message FROM incidents WHERE key = ?", (group.own_newest,)
        ).fetchone()
        text = strip_frames(message) or "An incident"
        if group.has_several_wordings:
            text = mask_values(text)
        advice = advise(kind, message)
        if group.error_count > 1:
            text = keep_beginnings(text)
            advice += f" These are {group.error_count:,} messages that begin alike. Check that they have one cause."
        if len(text) <= _MAX_SUMMARY_LENGTH:
            summary = text
        else:
            summary = f"{text[:_MAX_SUMMARY_LENGTH]}…"
        return Stall(
            Reason.INCIDENT,
            summary,
            message,
            advice,
            group.own_size,
            group.since,
            kind,
            place,
            tokens,
            str(group.error),
        )


def add_error_functions(database: sqlite3.Connection) -> None:
    """Give a connection the SQL functions that the conditions of these stalls use."""
    database.create_function("error_of", 1, lambda message: _identify(message)[0], deterministic=True)
    database.create_function("wording_of", 1, lambda message: _identify(message)[1], deterministic=True)
    database.create_function("family_of", 1, lambda message: _identify(message)[2], deterministic=True)


def _add_cells(error: int, rows: list[Any]) -> _Group:
    size, since, newest, low, high, family, own_size, own_newest = zip(*rows, strict=True)
    own = sum(own_size), max(own_newest)
    return _Group(error, sum(size), min(since), max(newest), *own, min(low) != max(high), family[0])


def _merge_families(groups: list[_Group]) -> list[_Group]:
    """Return the groups with one for each large family, the largest group first."""
    families: dict[int, list[_Group]] = {}
    for group in groups:
        families.setdefault(group.family, []).append(group)
    merged = []
    for family, members in families.items():
        if len(members) < _MIN_FAMILY_SIZE:
            merged += members
            continue
        size = sum(it.size for it in members)
        since = min(it.since for it in members)
        newest = max(it.newest for it in members)
        own = sum(it.own_size for it in members), max(it.own_newest for it in members)
        merged.append(
            _Group(
                family, size, since, newest, *own, has_several_wordings=True, family=family, error_count=len(members)
            )
        )
    return sorted(merged, key=lambda group: (-group.size, group.since, group.newest))


def _describe_rest(place: Place, kind: str, rest: list[_Group], tokens: Tokens) -> Stall:
    summary = f"{len(rest):,} different errors"
    explanation = "This step has too many different errors to list each one."
    if any(group.error == _UNREAD for group in rest):
        summary = "Incidents that are not grouped yet"
        explanation = "The history is still reading their messages."
    advice = "Filter the instances by their incident's message, and retry those whose cause is fixed."
    count = sum(it.own_size for it in rest)
    since = min(it.since for it in rest)
    return Stall(Reason.INCIDENT, summary, explanation, advice, count, since, kind, place, tokens, MIXED)


def _select(place: Place, kind: str, test: str, groups: list[_Group]) -> Tokens:
    errors = ", ".join(str(group.error) for group in groups)
    condition = f"ended_at IS NULL AND step IN {place.step_list} AND reason = ? AND {test} ({errors})"
    return Tokens("incidents", "owner", "raised_at", condition, (kind,))


@lru_cache(maxsize=64)
def _identify(message: str) -> tuple[int, ...]:
    """Return a number for a message's error, one for its exact words, and one for its family."""
    text = strip_frames(message)
    masked = mask_values(text)
    # No error has a line break, so no family has the number of an error.
    family = f"{keep_beginnings(masked)}\n"
    return tuple(int.from_bytes(hashlib.sha256(it.encode()).digest()[:6]) for it in (masked, text, family))
