"""Applies the events of instances, their elements and their variables."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core import events as e
from flowplane_engine.core.documents import split
from flowplane_engine.projection.aggregates import Aggregates, Change
from flowplane_engine.projection.definitions import Definitions, Role
from flowplane_engine.projection.end_order import EndOrder
from flowplane_engine.projection.gaps import list_gaps, overlaps
from flowplane_engine.projection.large_trees import ROW_BYTES, TreeSampler
from flowplane_engine.projection.traces import Traces

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

# Of a longer value the view keeps the start.
MAX_VALUE_BYTES: Final = 64 * 1024
MAX_BUSINESS_ID_LENGTH: Final = 1000
_MAX_FLOW_BIT: Final = 62
_MAX_CACHED: Final = 10_000
_TIMED_ROLES: Final = frozenset({Role.PROCESS, Role.JOB, Role.USER_TASK, Role.EVENT})
# An activity that is compensated keeps the place of its first end.
_END: Final = """
UPDATE elements SET state = ?, ended_at = ?, end_distance = CASE WHEN completed_at THEN end_distance ELSE ? END,
    end_rank = CASE WHEN completed_at THEN end_rank ELSE ? END, is_final = ?
WHERE key = ? AND ended_at IS NULL"""


class Elements:
    """Writes the tables `definitions`, `instances`, `elements` and `variables`.

    Attributes:
        now: the time of the batch that is being applied.
        is_restoring: the events come from a snapshot, so they have not happened just now.
    """

    def __init__(self, database: sqlite3.Connection, partition: int) -> None:
        self.now = 0
        self.is_restoring = False
        self.gaps = list_gaps(database, "history")
        self.aggregates = Aggregates()
        self.definitions = Definitions(database)
        self.traces = Traces(database)
        self.order = EndOrder(database, partition)
        self._sampler = TreeSampler(database)
        self._database = database
        self._execute = database.execute
        self._places: dict[int, tuple[int, int]] = {}
        self._interrupted: list[tuple[int, int]] = []

    @property
    def appliers(self) -> dict[type[e.Event], Callable[[Any], None]]:
        """The functions that apply events."""
        return {
            e.ProcessDeployed: lambda event: self.definitions.add(event, self.now),
            e.InstanceStarted: self._start_instance,
            e.ElementEntered: self._enter,
            e.TokenArrived: self._add_token,
            e.ElementLeft: self._leave,
            e.VariablesSet: self._set_variables,
            e.CompensationStarted: self._start_compensation,
            e.ElementMigrated: self._migrate,
        }

    def locate(self, key: int) -> tuple[int | None, int]:
        """Return the instance and step of an element instance. A definition has a step, but no instance."""
        if (place := self._places.get(key)) is not None:
            return place
        if (place := self._execute("SELECT instance, step FROM elements WHERE key = ?", (key,)).fetchone()) is None:
            return None, self.definitions.find_first_step(key)
        return self._remember(key, *place)

    def end_batch(self) -> None:
        """Count the waits that an event has interrupted. They are part of an element's usual past."""
        for step, since in self._interrupted:
            self._add_wait(step, since)
        self._interrupted.clear()

    def add_correlation_key(self, instance: int | None, key: str) -> None:
        """Note an instance's key, unless it is too long for an erasure to name it."""
        if 0 < len(key := key.strip()) <= MAX_BUSINESS_ID_LENGTH:
            self._execute("INSERT OR IGNORE INTO correlation_keys VALUES (?, ?, ?)", (instance, key, self.now))

    def _add_wait(self, step: int, since: int) -> None:
        # A wait that began in a gap was longer than it seems.
        if not (self.gaps and overlaps(self.gaps, since, since)):
            self.aggregates.add_wait(step, since, self.now)

    def _remember(self, key: int, instance: int, step: int) -> tuple[int, int]:
        if len(self._places) >= _MAX_CACHED:
            self._places.clear()
        place = self._places[key] = instance, step
        return place

    def _start_instance(self, event: e.InstanceStarted) -> None:
        step = self.definitions.find_first_step(event.process_key)
        process_id, root = self.definitions.find_step(step).process_id, None
        if event.parent_key:
            caller, _ = self.locate(event.parent_key)
            (root,) = self._execute("SELECT coalesce(root, key) FROM instances WHERE key = ?", (caller,)).fetchone()
        self._execute(
            "INSERT OR IGNORE INTO instances VALUES (?, ?, ?, 'active', ?, NULL, ?, ?, ?)",
            (event.key, event.process_key, process_id, self.now, event.parent_key or None, root, self.is_restoring),
        )
        if root is not None:
            query = "REPLACE INTO business_ids SELECT ?, id FROM business_ids WHERE instance = ?"
            self._execute(query, (event.key, root))
        elif business_id := event.business_id.strip()[:MAX_BUSINESS_ID_LENGTH]:
            self._execute("REPLACE INTO business_ids VALUES (?, ?)", (event.key, business_id))
        self.add_correlation_key(event.key, event.correlation_key)
        self._add(event.key, event.key, None, step, 0)
        self.traces.add_instance(event)
        self.aggregates.count(Change.STARTED, process_id, self.now)

    def _enter(self, event: e.ElementEntered) -> None:
        instance, parent_step = self.locate(event.parent_key)
        assert instance is not None
        step = self.definitions.find_step(parent_step).first_step + event.element
        # In a loop the position is the item.
        is_flow = 0 <= event.position <= _MAX_FLOW_BIT and self.definitions.find_step(step).has_incoming_flows
        self._add(event.key, instance, event.parent_key, step, 1 << event.position if is_flow else 0)

    def _add(self, key: int, instance: int, parent: int | None, step: int, flows: int) -> None:
        self._execute(
            "INSERT OR IGNORE INTO elements (key, instance, parent, step, state, started_at, waiting_since, flows) "
            "VALUES (?, ?, ?, ?, 'active', ?, ?, ?)",
            (key, instance, parent, step, self.now, self.now, flows),
        )
        self.order.note_start(key)
        self._sampler.count(instance, ROW_BYTES)
        self._remember(key, instance, step)

    def _add_token(self, event: e.TokenArrived) -> None:
        if event.flow <= _MAX_FLOW_BIT:
            self._execute("UPDATE elements SET flows = flows | ? WHERE key = ?", (1 << event.flow, event.key))

    def _leave(self, event: e.ElementLeft) -> None:
        key, now, execute = event.key, self.now, self._execute
        instance, step_id = self.locate(key)
        assert instance is not None
        del self._places[key]
        step, is_terminated = self.definitions.find_step(step_id), event.how is e.Exit.TERMINATED
        query = "SELECT waiting_since FROM elements WHERE key = ?"
        since = execute(query, (key,)).fetchone()[0] if step.role in _TIMED_ROLES else None
        execute("DELETE FROM waits WHERE owner = ?", (key,))
        if since is None:
            ending = execute("UPDATE incidents SET ended_at = ? WHERE owner = ? AND ended_at IS NULL", (now, key))
            if ending.rowcount:
                self.aggregates.count(Change.RESOLVED, step.process_id, now, ending.rowcount)
        elif not is_terminated:
            self._add_wait(step_id, since)
        elif step.role != Role.PROCESS:
            self._interrupted.append((step_id, since))
        state = "terminated" if is_terminated else "completed"
        if not self.is_restoring:
            self.traces.end_span(instance, key, state, now)
        execute(_END, (state, now, *self.order.place_end(key), event.how is not e.Exit.KEPT, key))
        if step.role == Role.PROCESS:
            state = "canceled" if is_terminated else "completed"
            execute("UPDATE instances SET state = ?, ended_at = ? WHERE key = ?", (state, now, key))
            self.aggregates.count(Change.ENDED, step.process_id, now)
            if is_terminated:
                # People cancel what is stuck, so these waits are not usual.
                self._interrupted.clear()

    def _set_variables(self, event: e.VariablesSet) -> None:
        instance, _ = self.locate(event.key)
        rows = [
            (instance, event.key, name, self.now, len(value), store_value(value))
            for name, value in split(event.variables).items()
        ]
        self._sampler.count(instance, len(event.variables) + ROW_BYTES * len(rows))
        self._database.executemany(
            "INSERT INTO variables VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (instance, scope, name) DO UPDATE "
            "SET changed_at = excluded.changed_at, size = excluded.size, value = excluded.value "
            "WHERE value != excluded.value OR size != excluded.size",
            rows,
        )

    def _start_compensation(self, event: e.CompensationStarted) -> None:
        self._execute(
            "UPDATE elements SET state = 'compensating', completed_at = coalesce(completed_at, ended_at, ?1), "
            "ended_at = NULL, waiting_since = ?1, parent = ?2 WHERE key = ?3",
            (self.now, event.parent_key, event.key),
        )

    def _migrate(self, event: e.ElementMigrated) -> None:
        instance, _ = self.locate(event.key)
        assert instance is not None
        step = self.definitions.find_first_step(event.process_key) + event.element
        self._execute("UPDATE elements SET step = ?1 WHERE key = ?2 AND step != ?1", (step, event.key))
        self._execute("UPDATE waits SET step = ? WHERE owner = ? AND kind = 'job'", (step, event.key))
        self._execute("UPDATE incidents SET step = ? WHERE owner = ? AND ended_at IS NULL", (step, event.key))
        self._remember(event.key, instance, step)
        if event.key == instance:
            self._execute(
                "UPDATE instances SET definition = ?1, process_id = ?2 WHERE key = ?3 AND definition != ?1",
                (event.process_key, self.definitions.find_step(step).process_id, instance),
            )


def store_value(value: msgspec.Raw) -> str:
    """Return a variable's JSON as it is stored. Clients escape strings in different ways, and a search needs one."""
    content = bytes(memoryview(value)[:MAX_VALUE_BYTES])
    if content.startswith(b'"') and b"\\" in content:
        with suppress(msgspec.DecodeError):
            content = msgspec.json.encode(msgspec.json.decode(content))
    return content.decode(errors="ignore")
