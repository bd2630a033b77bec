"""Deletes history by its age and outcome, and sooner if the file grows too large. What is running always stays."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.losses import LossKind
from flowplane_engine.support.times import DAY, HOUR, MINUTE
from flowplane_engine.view.history.aggregates import ADD_PACE
from flowplane_engine.view.history.sums.summing import sum_before_deletion
from flowplane_engine.view.history.tables.database import TRACE_TABLES, measure_bytes, release_unused, transaction

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterator, Sequence

    from flowplane_engine.view.history.losses import LossCounter

COMPLETED_MS: Final = 7 * DAY
# Instances that were canceled or had an incident: these are the ones that people ask about.
TROUBLED_MS: Final = 30 * DAY
MESSAGES_MS: Final = 30 * DAY
EVENTS_MS: Final = 90 * DAY
# The past by which stalls are judged. It has several of each weekday.
PAST_MS: Final = 8 * 7 * DAY
_ACTIVITY_MS: Final = 25 * HOUR
_PACE_BY_MINUTE_MS: Final = 3 * HOUR
# Exports need this time to report the end of a discarded copy.
_DISCARDED_MS: Final = 10 * MINUTE
_AT_ONCE: Final = 500
_TOPICS_SHARE: Final = 0.1
# The table and its index both have the name and the key.
_TOPIC_BYTES: Final = """
SELECT avg(40 + 2 * length(CAST(name || correlation_key AS BLOB)))
FROM (SELECT * FROM topics ORDER BY seen_at DESC LIMIT 100)"""

_DELETE_LARGE_VALUES: Final = (
    "DELETE FROM {0} WHERE rowid IN (SELECT rowid FROM {0} WHERE {1} ORDER BY rowid LIMIT {2})"
)
# The large values of active scopes go last, because later copies are made from them.
_HAS_ENDED: Final = "NOT EXISTS (SELECT 1 FROM elements WHERE key = scope AND ended_at IS NULL)"
_VALUES: Final = (("earlier_values", "1", 200), ("large_values", _HAS_ENDED, 8), ("large_values", "1", 8))
_HAD_INCIDENT: Final = "EXISTS (SELECT 1 FROM incidents WHERE instance = instances.key)"
# The order in which they are deleted for space, and whether they count as troubled.
_OUTCOMES: Final = (
    (f"state = 'completed' AND NOT {_HAD_INCIDENT}", False),
    ("state = 'unknown'", False),
    (f"state = 'completed' AND {_HAD_INCIDENT}", True),
    ("state = 'canceled'", True),
)


def delete_old(
    database: sqlite3.Connection,
    now: int,
    completed_ms: int = COMPLETED_MS,
    troubled_ms: int = TROUBLED_MS,
    messages_ms: int = MESSAGES_MS,
) -> Iterator[None]:
    """Delete what has outlived its retention. Yields between transactions."""
    while delete_discarded(database, now - _DISCARDED_MS):
        yield
    for outcome, is_troubled in _OUTCOMES:
        while _delete_instances(database, outcome, now - (troubled_ms if is_troubled else completed_ms)):
            yield
    while _delete_evaluations(database, now - completed_ms) or _delete_messages(database, now - messages_ms):
        yield
    with transaction(database):
        _merge_pace(database, now - _PACE_BY_MINUTE_MS)
        database.execute("DELETE FROM activity WHERE minute < ?", (now - _ACTIVITY_MS,))
        database.execute("DELETE FROM pace WHERE slot < ?", (now - PAST_MS,))
        database.execute("DELETE FROM presence WHERE until < ?", (now - PAST_MS,))
        database.execute("DELETE FROM workers WHERE seen_at < ?", (now - COMPLETED_MS,))


def delete_discarded(database: sqlite3.Connection, until: int) -> bool:
    """Delete some copies that an import has discarded until a time. An application would take them for finished."""
    keys = database.execute(
        "SELECT instance FROM discarded_copies WHERE time <= ? LIMIT ?", (until, _AT_ONCE)
    ).fetchall()
    if keys:
        delete_instances(database, keys)
        with transaction(database):
            database.executemany("DELETE FROM discarded_copies WHERE instance = ?", keys)
    return bool(keys)


def delete_large_values(database: sqlite3.Connection, max_bytes: int, losses: LossCounter) -> Iterator[None]:
    """Delete earlier values, and then cut large ones, until the file is this small. Yields between transactions."""
    for table, condition, at_once in _VALUES:
        query = _DELETE_LARGE_VALUES.format(table, condition, at_once)
        while measure_bytes(database)[0] > max_bytes:
            with transaction(database):
                count = database.execute(query).rowcount
                losses.add(LossKind.VALUES, count)
            if not count:
                break
            yield


def free_space(
    database: sqlite3.Connection, max_bytes: int, now: int, losses: LossCounter, measure_exempt: Callable[[], int] = int
) -> Iterator[None]:
    """Delete the oldest history until the file is this small, or has none left. Yields between transactions.

    `measure_exempt` returns the bytes that do not count. They may grow meanwhile.
    """

    def measure_excess() -> int:
        return measure_bytes(database)[0] - max_bytes - measure_exempt()

    for outcome, _ in _OUTCOMES:
        # The batches begin small, so that a small excess costs only a few instances.
        at_once = 1
        while (excess := measure_excess()) > 0 and (
            _delete_evaluations(database, _find_oldest(database, outcome) or now + 1, losses, at_once)
            or _delete_instances(database, outcome, now + 1, losses, at_once)
        ):
            _delete_messages_before_instances(database, now, losses, max_bytes)
            left = measure_excess()
            still_needed = at_once * left // max(excess - left, 1)
            at_once = max(min(still_needed, 2 * at_once, _AT_ONCE), 1)
            yield
    while measure_excess() > 0 and _delete_messages(database, now + 1, losses):
        yield
    yield from release_unused(database)


def _delete_instances(
    database: sqlite3.Connection, outcome: str, before: int, losses: LossCounter | None = None, at_once: int = _AT_ONCE
) -> bool:
    query = f"SELECT key FROM instances WHERE {outcome} AND started_at < ?1 AND ended_at < ?1 ORDER BY started_at"
    keys = database.execute(f"{query} LIMIT ?2", (before, at_once)).fetchall()
    delete_instances(database, keys, losses)
    return bool(keys)


def delete_instances(
    database: sqlite3.Connection, keys: Sequence[tuple[int]], losses: LossCounter | None = None
) -> None:
    """Delete instances that have ended. Give `losses` unless they have expired or a person has asked for this."""
    with transaction(database):
        if losses:
            losses.add(LossKind.INSTANCES, len(keys))
        sum_before_deletion(database, [key for (key,) in keys])
        database.executemany("DELETE FROM tree_sizes WHERE root = ?", keys)
        for table in ("elements", "variables", "incidents"):
            database.executemany(f"DELETE FROM {table} WHERE instance = ?", keys)
        database.executemany("DELETE FROM instances WHERE key = ?", keys)
        # Afterwards, so that an export can count the instances whose spans it loses.
        for table in TRACE_TABLES:
            database.executemany(f"DELETE FROM {table} WHERE instance = ?", keys)


def _find_oldest(database: sqlite3.Connection, outcome: str) -> int:
    query = f"SELECT started_at FROM instances WHERE {outcome} ORDER BY started_at LIMIT 1"
    return int((database.execute(query).fetchone() or (0,))[0])


def _delete_evaluations(
    database: sqlite3.Connection, before: int, losses: LossCounter | None = None, at_once: int = _AT_ONCE
) -> bool:
    """The evaluation of a decision outside any instance counts as a completed instance."""
    old = "SELECT evaluation FROM decision_instances WHERE instance IS NULL AND evaluated_at < ? ORDER BY evaluated_at"
    query = f"DELETE FROM decision_instances WHERE evaluation IN ({old} LIMIT ?)"
    with transaction(database):
        count = database.execute(query, (before, at_once)).rowcount
        if losses:
            losses.add(LossKind.DECISIONS, count)
    return bool(count)


def _delete_messages_before_instances(
    database: sqlite3.Connection, now: int, losses: LossCounter, max_bytes: int
) -> None:
    """Keep messages as far back as the instances that they belong to.

    The messages that have reached no instance stay for at least an hour, because they show a problem. If all messages
    stayed that long, a busy hour of them would displace every ended instance. The topics of that hour stay as
    far as their share of the space allows, because they tell a duplicate from a message that nobody has waited for.
    """
    (oldest,) = database.execute("SELECT min(started_at) FROM instances WHERE state = 'completed'").fetchone()
    _delete_messages(database, min(oldest or now, now - HOUR), losses)
    if oldest is not None and oldest > now - HOUR:
        topics_before = min(oldest, _find_topics_cutoff(database, _TOPICS_SHARE * max_bytes))
        _delete_messages(database, oldest, losses, states="'received', 'late'", topics_before=topics_before)


def _find_topics_cutoff(database: sqlite3.Connection, max_bytes: float) -> int:
    """Return the time since which the topics take about so many bytes, or 0 if all of them take less."""
    (row_bytes,) = database.execute(_TOPIC_BYTES).fetchone()
    query = "SELECT seen_at FROM topics ORDER BY seen_at DESC LIMIT 1 OFFSET ?"
    (cutoff,) = database.execute(query, (int(max_bytes / (row_bytes or 1)),)).fetchone() or (0,)
    return int(cutoff)


def _delete_messages(
    database: sqlite3.Connection,
    before: int,
    losses: LossCounter | None = None,
    states: str = "'received', 'late', 'unmatched'",
    topics_before: int | None = None,
) -> bool:
    ended = f"SELECT key FROM messages WHERE state IN ({states}) AND published_at < ? LIMIT ?"
    unused = "SELECT name, correlation_key FROM topics WHERE seen_at < ? LIMIT ?"
    values = (before, 4 * _AT_ONCE)
    topic_values = values if topics_before is None else (topics_before, 4 * _AT_ONCE)
    changes = database.total_changes
    with transaction(database):
        count = database.execute(f"DELETE FROM messages WHERE key IN ({ended})", values).rowcount
        if losses:
            losses.add(LossKind.MESSAGES, count)
        database.execute(f"DELETE FROM topics WHERE (name, correlation_key) IN ({unused})", topic_values)
    return database.total_changes > changes


def _merge_pace(database: sqlite3.Connection, before: int) -> None:
    """Merge the minutes of each earlier hour."""
    minutes = f"FROM pace WHERE slot < ? AND slot % {HOUR} != 0"
    merged = database.execute(
        f"SELECT step, slot - slot % {HOUR}, sum(count), sum(log_sum), max(longest), longest_ended_at {minutes} "
        "GROUP BY 1, 2",
        (before,),
    ).fetchall()
    database.execute(f"DELETE {minutes}", (before,))
    database.executemany(ADD_PACE, merged)
