"""Deletes rows with everything that quotes them, and their bytes from the files."""

from __future__ import annotations

import json
import re
import sqlite3
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.view.actions.erasure.search import has_cases
from flowplane_engine.view.actions.repairs.shares import STOPPED
from flowplane_engine.view.history.retention import delete_instances
from flowplane_engine.view.history.tables.database import measure_bytes, transaction
from flowplane_engine.view.monitors.cases import Cases, StepId
from flowplane_engine.view.monitors.names import delete_unused_names
from flowplane_engine.view.stalls.near_misses import quote
from flowplane_engine.view.stalls.stall import Reason

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

_LISTED: Final = "IN (SELECT value FROM json_each(?))"
_STEPS: Final = "SELECT case_number, time, rank, origin FROM monitor_steps"
_OWN_TOPICS: Final = """WITH erased AS (SELECT value FROM json_each(?))
SELECT name, correlation_key FROM (
    SELECT name, correlation_key FROM subscriptions WHERE instance IN erased
    UNION SELECT name, correlation_key FROM correlations WHERE instance IN erased
) own WHERE correlation_key != '' AND NOT EXISTS (
    SELECT 1 FROM subscriptions WHERE correlation_key = own.correlation_key AND name = own.name
        AND instance NOT IN erased
)"""
_ERASED: Final = {"summary": "Erased", "explanation": "This text quoted data that was erased.", "advice": ""}
# An alert has only the start of a long message.
_QUOTED_LENGTH: Final = 200
_QUOTE: Final = re.compile(r"“([^”]*)”|(\w[\w@.+-]{3,}\w)")


def remove_instances(database: sqlite3.Connection, events: sqlite3.Connection | None, keys: list[int]) -> None:
    """Delete instances that have ended. Their own rows go last, so that the next pass finds them after a crash."""
    listed = (json.dumps(keys),)
    if events is not None and has_cases(events):
        remove_from_monitors(events, keys)
    query = f"""SELECT process_id, element_id, substr(message, 1, {_QUOTED_LENGTH})
        FROM incidents CROSS JOIN steps ON id = step WHERE message != '' AND instance {_LISTED}"""
    if incidents := set(database.execute(query, listed)):
        redact_alerts(database, lambda stall, _: any(_quotes_incident(stall, *it) for it in incidents))
    _remove_correlation_keys(database, listed)
    # That message quotes nothing, and without it a batch operation would count the instance as done.
    query = f"UPDATE repair_items SET message = NULL WHERE message != ? AND instance {_LISTED}"
    database.execute(query, (STOPPED, *listed))
    database.execute(f"DELETE FROM interventions WHERE instance {_LISTED}", listed)
    database.execute(f"DELETE FROM task_notes WHERE instance {_LISTED}", listed)
    delete_instances(database, list(zip(keys)))


def remove_from_monitors(events: sqlite3.Connection, keys: list[int]) -> None:
    """Delete what the monitors have of these instances."""
    listed = (json.dumps(keys),)
    remove_steps(events, events.execute(f"{_STEPS} WHERE instance {_LISTED}", listed).fetchall())
    events.execute(f"DELETE FROM monitor_keyless WHERE instance {_LISTED}", listed)


def _remove_correlation_keys(database: sqlite3.Connection, listed: tuple[str]) -> None:
    """Delete the texts that quote these instances' keys, and their topics that name no instance."""
    query = f"SELECT id FROM correlation_keys WHERE instance {_LISTED}"
    if quotes := {quote(key) for (key,) in database.execute(query, listed)}:
        redact_alerts(database, lambda stall, _: _quotes_key(stall, quotes))
    with transaction(database):
        query = "DELETE FROM topics WHERE name = ?1 AND correlation_key = hash_key(?2)"
        database.executemany(query, database.execute(_OWN_TOPICS, listed).fetchall())


def _quotes_key(stall: dict[str, Any], quotes: set[str]) -> bool:
    return stall.get("reason") == Reason.UNMATCHED_MESSAGE and any(it in str(stall["explanation"]) for it in quotes)


def remove_deleted(database: sqlite3.Connection, events: sqlite3.Connection | None, keys: list[int]) -> None:
    """Delete ended instances and evaluations of decisions. No key is that of both."""
    remove_evaluations(database, keys)
    remove_instances(database, events, keys)


def remove_evaluations(database: sqlite3.Connection, keys: list[int]) -> None:
    """Delete evaluations, each with all of its decisions."""
    database.execute(f"DELETE FROM decision_instances WHERE evaluation {_LISTED}", (json.dumps(keys),))


def _quotes_incident(stall: dict[str, Any], process_id: str, element_id: str, message: str) -> bool:
    place = stall.get("reason"), stall.get("process_id"), stall.get("element_id")
    return place == (Reason.INCIDENT, process_id, element_id) and message in str(stall["explanation"])


def remove_events(database: sqlite3.Connection, numbers: Iterable[int]) -> None:
    """Delete outside events, with their steps in any case."""
    listed = (json.dumps(list(numbers)),)
    if has_cases(database):
        query = f"{_STEPS} WHERE instance IS NULL AND origin {_LISTED}"
        remove_steps(database, database.execute(query, listed).fetchall())
    with _join_transaction(database):
        types = database.execute(f"SELECT source, type FROM events WHERE number {_LISTED}", listed).fetchall()
        database.execute(f"DELETE FROM events WHERE number {_LISTED}", listed)
        database.executemany("UPDATE event_types SET count = count - 1 WHERE (source, type) = (?, ?)", types)
        database.execute("DELETE FROM event_types WHERE count <= 0")


def remove_steps(database: sqlite3.Connection, steps: Iterable[tuple[Any, ...]]) -> None:
    """Delete steps, and the cases that have no others."""
    by_monitor: dict[int, list[StepId]] = {}
    for step in steps:
        (monitor,) = database.execute("SELECT monitor FROM monitor_cases WHERE number = ?", step[:1]).fetchone()
        by_monitor.setdefault(monitor, []).append(StepId(*step))
    for monitor, removed in by_monitor.items():
        with _join_transaction(database):
            Cases(database, monitor).change((), removed)
            delete_unused_names(database, monitor)


def _join_transaction(database: sqlite3.Connection) -> AbstractContextManager[None]:
    return nullcontext() if database.in_transaction else transaction(database)


def list_quotes(stall: dict[str, Any]) -> set[str]:
    """Return the parts of a stall's texts that may be a business key."""
    text = "\n".join(str(stall.get(name)) for name in _ERASED)
    return {quoted or word for quoted, word in _QUOTE.findall(text)}


def redact_alerts(database: sqlite3.Connection, quotes: Callable[[dict[str, Any], int], bool]) -> None:
    """Replace the texts of alerts and deliveries. `quotes` gets each stall with its time."""
    # Only a write to `closed_at` replicates an alert.
    places = ("alerts", "stall", "opened_at", ", closed_at = closed_at"), ("deliveries", "body", "created_at", "")
    with transaction(database):
        for table, column, time, also in places:
            for row, content, at in database.execute(f"SELECT id, {column}, {time} FROM {table}").fetchall():
                with suppress(msgspec.MsgspecError, UnicodeError):
                    stall = _find_stall(decoded := msgspec.json.decode(content or b""))
                    if stall and quotes(stall, at):
                        stall |= _ERASED
                        query = f"UPDATE {table} SET {column} = ?{also} WHERE id = ?"
                        database.execute(query, (msgspec.json.encode(decoded), row))


def _find_stall(value: Any) -> dict[str, Any] | None:
    if not isinstance(value, dict):
        return None
    if "explanation" in value:
        return value
    return next(filter(None, map(_find_stall, value.values())), None)


def rewrite_file(database: sqlite3.Connection, spare_bytes: int) -> bool:
    """Write a file again, and return whether that has worked. Even `secure_delete` leaves copies of moved rows."""
    (file,) = database.execute("SELECT file FROM pragma_database_list WHERE name = 'main'").fetchone()
    size = measure_bytes(database)[0]
    # One copy is temporary, and one is in the write-ahead log.
    if spare_bytes < 2 * size:
        return False
    # The view's own connection would keep the temporary copy in memory.
    with closing(sqlite3.connect(file, isolation_level=None, timeout=0)) as other:
        folder = str(Path(file).parent).replace("'", "''")
        try:
            other.executescript(f"PRAGMA temp_store = FILE; PRAGMA temp_store_directory = '{folder}';")
            other.executescript("VACUUM")
            return not other.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0]
        except sqlite3.OperationalError:
            return False
        finally:
            other.execute("PRAGMA temp_store_directory = ''")
