"""Who has done something to an instance. The log does not say that, so the table is replicated like the repairs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.protocol.cancellations import REPORT_ROUTE, CancellationReport
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, Router
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.support.times import MINUTE, SECOND
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.merges import take_first
from flowplane_engine.view.queries.request import ViewRequest

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.protocol.cells import CellMap
    from flowplane_engine.view.queries.schemas import Intervention

# A row without an instance says who has started a repair. One without an element concerns the whole instance.
INTERVENTION_TABLES: Final = """
CREATE TABLE IF NOT EXISTS interventions (id INTEGER PRIMARY KEY AUTOINCREMENT, instance INT, element INT, kind TEXT,
    actor TEXT, done_at INT, repair INT);
CREATE INDEX IF NOT EXISTS interventions_by_instance ON interventions (instance, repair);
"""
# Every view and every backup has them all. The oldest ones go.
MAX_INTERVENTIONS: Final = 250_000
MAX_OF_AN_INSTANCE: Final = 200
_TRIM: Final = "DELETE FROM interventions WHERE id <= (SELECT max(id) FROM interventions) - ? AND +instance NOT NULL"
_TRIM_INSTANCE: Final = """
DELETE FROM interventions WHERE id IN (
    SELECT id FROM interventions WHERE instance = ? ORDER BY id DESC LIMIT -1 OFFSET ?)"""
_IS_UNDONE: Final = "EXISTS (SELECT 1 FROM undone_periods WHERE done_at > since AND done_at < until)"
# What was done to the whole instance concerns each step that was open. A cancellation also ends the called instances.
_LIST: Final = f"""
SELECT n.kind, actor AS actor_id, done_at, element AS element_key, s.name AS element_name, repair AS repair_id
FROM instances i CROSS JOIN interventions n ON n.instance IN (i.key, i.root)
LEFT JOIN elements e ON e.key = element LEFT JOIN steps s ON s.id = e.step
WHERE i.key = ?1 AND NOT {_IS_UNDONE} AND (i.is_partial OR done_at > i.started_at - {MINUTE})
    AND (n.instance = i.key OR n.kind = 'cancel' AND i.state = 'canceled' AND i.ended_at >= done_at)
    AND (?2 IS NULL OR element = ?2 OR element IS NULL AND n.kind != 'start' AND EXISTS (SELECT 1 FROM elements
        WHERE key = ?2 AND coalesce(ended_at >= done_at, 1)
            AND iif(n.kind = 'cancel', state != 'completed', started_at <= done_at)))
ORDER BY done_at, n.id"""
_DELETE_ORPHANS: Final = f"""
DELETE FROM interventions WHERE {_IS_UNDONE} OR done_at < ? AND iif(
    instance IS NULL, repair NOT IN (SELECT id FROM repairs),
    instance BETWEEN ? AND ? AND instance NOT IN (SELECT key FROM instances))"""
_OF_OTHER_CELLS: Final = f"""
SELECT id, instance, element, kind, actor, done_at FROM interventions
WHERE (instance BETWEEN 0 AND ? - 1 OR instance > ?) AND NOT {_IS_UNDONE}"""
# A node repeats a report that got no answer.
_ADD_CANCELLED: Final = f"""
INSERT INTO interventions SELECT NULL, key, NULL, 'cancel', ?, ended_at, NULL FROM instances
WHERE +process_id = ? AND state = 'canceled' AND caller IS NULL AND ended_at BETWEEN ? AND ? AND NOT EXISTS (
    SELECT 1 FROM interventions WHERE instance = key AND kind = 'cancel' AND NOT {_IS_UNDONE}) LIMIT 100000"""

route = Router[ViewRequest](FIRST_SEARCHES, dialect=Dialect.REST, is_internal=True, merge=take_first)


class ForeignIntervention(NamedTuple):
    """A row about an instance of another cell. It stays in this table only until that cell has it."""

    id: int
    instance: int
    element: int | None
    kind: str
    actor: str | None
    done_at: int


def record_intervention(
    request: ViewRequest, kind: str, instance: int, element: int | None = None, *, actor_id: str | None = None
) -> None:
    """Note what the caller has done, after the engine has accepted it.

    `element` is an element instance. `actor_id` is the caller of a request that another cell has passed on.
    """
    # A time before the command keeps it in a restore that ends with that command. The history's time may lag.
    time = max(request.now, request.view.follower.progress.now - SECOND)
    _add(request.database, instance, element, kind, actor_id or request.actor_id, time, None)


def has_starter(database: sqlite3.Connection, instance: int) -> bool:
    """Return whether an instance's start is noted. The engine answers a repeated request like the first."""
    query = f"SELECT 1 FROM interventions WHERE instance = ? AND kind = 'start' AND NOT {_IS_UNDONE}"
    return bool(database.execute(query, (instance,)).fetchone())


def record_repair(database: sqlite3.Connection, repair: int, actor_id: str | None, now: int) -> None:
    """Note who has started a repair."""
    _add(database, None, None, "repair", actor_id, now, repair)


def record_repaired(database: sqlite3.Connection, repair: int, instance: int, elements: list[int], time: int) -> None:
    """Note that a repair has changed these element instances, or else the whole instance."""
    query = """SELECT type, (SELECT actor FROM interventions WHERE instance IS NULL AND repair = ?1 ORDER BY id DESC)
        FROM repairs WHERE id = ?1"""
    with transaction(database):
        for kind, actor in database.execute(query, (repair,)).fetchall():
            for element in elements[: MAX_OF_AN_INSTANCE // 4] or (None,):
                _add(database, instance, element, kind, actor, time, repair)


@route(*REPORT_ROUTE.split())
def record_cancellation(request: ViewRequest) -> None:
    """Note who has cancelled all of a process's instances. The history has their ends already."""
    database = request.database
    it = request.read_body(CancellationReport)
    database.execute(_ADD_CANCELLED, (it.actor_id, it.process_id, it.since, it.until))
    database.execute(_TRIM, (MAX_INTERVENTIONS,))


def list_foreign(database: sqlite3.Connection, cells: CellMap) -> list[ForeignIntervention]:
    """Return what was done through this cell to the instances of others."""
    return [ForeignIntervention(*row) for row in database.execute(_OF_OTHER_CELLS, cells.own_keys)]


def adopt_foreign(database: sqlite3.Connection, rows: list[ForeignIntervention]) -> None:
    """Store the rows that another cell has handed over. It repeats them if it gets no answer."""
    query = "SELECT 1 FROM interventions WHERE (instance, element, kind, actor, done_at) IS (?, ?, ?, ?, ?)"
    with transaction(database):
        for row in rows:
            is_second_start = row.kind == "start" and has_starter(database, row.instance)
            if not is_second_start and not database.execute(query, row[1:]).fetchone():
                _add(database, *row[1:], None)


def delete_foreign(database: sqlite3.Connection, rows: list[ForeignIntervention]) -> None:
    """Delete the rows that their cell has confirmed."""
    database.executemany("DELETE FROM interventions WHERE id = ?", [(row.id,) for row in rows])


def _add(database: sqlite3.Connection, instance: int | None, *columns: object) -> None:
    database.execute("INSERT INTO interventions VALUES (NULL, ?, ?, ?, ?, ?, ?)", (instance, *columns))
    database.execute(_TRIM_INSTANCE, (instance, MAX_OF_AN_INSTANCE))
    database.execute(_TRIM, (MAX_INTERVENTIONS,))


def list_interventions(database: sqlite3.Connection, instance: int, element: int | None = None) -> list[Intervention]:
    """Return what was done to an instance or to one of its steps, the oldest first."""
    return read_rows(database, _LIST, (instance, element))


def delete_orphans(database: sqlite3.Connection, as_of: int, cells: CellMap) -> None:
    """Delete what a restore has undone, and what has outlived its instance. The history must be whole up to `as_of`."""
    database.execute(_DELETE_ORPHANS, (as_of - MINUTE, *cells.own_keys))
