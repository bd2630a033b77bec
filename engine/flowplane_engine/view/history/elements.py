"""Applies the events of instances, their elements and their variables."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.attachment_rows import REFERENCE_MARK
from flowplane_engine.languages.variable_json import split
from flowplane_engine.view.history.aggregates import Aggregates, Change
from flowplane_engine.view.history.attachments import ADD_REFERENCES, ENCODED_MARK, list_references
from flowplane_engine.view.history.copied_values import CopiedValues
from flowplane_engine.view.history.definitions import Definitions, Role
from flowplane_engine.view.history.end_order import EndOrder
from flowplane_engine.view.history.inheritances import Inheritances, SharedList
from flowplane_engine.view.history.jobs import JobHistory
from flowplane_engine.view.history.large_trees import ROW_BYTES, TreeSampler
from flowplane_engine.view.history.output_collections import OutputCollections
from flowplane_engine.view.history.row_buffer import ElementRow, Inheritance, InstanceRow, RowBuffer
from flowplane_engine.view.history.subscriptions import SubscriptionHistory
from flowplane_engine.view.history.tables.gaps import list_gaps, overlaps
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES, StoredValue, store_value
from flowplane_engine.view.history.traces import Traces
from flowplane_engine.view.history.variable_types import VariableTypes
from flowplane_engine.view.history.variable_writes import VariableWrites

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

MAX_BUSINESS_ID_LENGTH: Final = 1000
_MAX_FLOW_BIT: Final = 62
_MAX_CACHED: Final = 10_000
_TIMED_ROLES: Final = frozenset({Role.PROCESS, Role.JOB, Role.USER_TASK, Role.EVENT})
# A constant is faster to read than an enum's member.
_TERMINATED = e.Exit.TERMINATED
_KEPT = e.Exit.KEPT
_PROCESS = Role.PROCESS
_CONTAINER = Role.CONTAINER
_BEFORE_END: Final = """
SELECT instance, parent, step, waiting_since, state = 'active', EXISTS (SELECT 1 FROM waits WHERE owner = ?1)
FROM elements WHERE key = ?1"""
# An activity that is compensated keeps the place of its first end.
_END: Final = """
UPDATE elements SET state = ?, ended_at = ?, end_distance = CASE WHEN completed_at THEN end_distance ELSE ? END,
    end_rank = CASE WHEN completed_at THEN end_rank ELSE ? END, is_final = ?
WHERE key = ? AND ended_at IS NULL"""
_BEFORE_MIGRATION: Final = """
SELECT e.flows, source.incoming_flows, target.incoming_flows
FROM elements e CROSS JOIN steps source ON source.id = e.step CROSS JOIN steps target ON target.id = ?1
WHERE e.key = ?2 AND e.step != ?1"""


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
        self.buffer = RowBuffer(database)
        self.jobs = JobHistory(database, self.buffer, self.order.last_key, partition)
        self.writes = VariableWrites(database, partition, self.buffer, self.order)
        self.types = VariableTypes(database, partition, self.order.last_key)
        self.subscriptions = SubscriptionHistory(database)
        self.collections = OutputCollections(database, self)
        self.inheritances = Inheritances(database, partition, self.buffer.shared)
        self._copies = CopiedValues(database, self.buffer, self.collections, self.locate)
        self._sampler = TreeSampler(self.buffer.defer)
        self._execute = database.execute
        self._places: dict[int, tuple[int, int]] = {}
        self._interrupted: list[tuple[int, int]] = []
        # The called instance that has just started and has no variables yet, if it may share them.
        self._heir = 0
        # Completed activities that are active only to migrate. Their rows keep their state and their times.
        self._migrating: set[int] = set()

    @property
    def appliers(self) -> dict[type[e.Event], Callable[[Any], None]]:
        """The functions that apply events."""
        return {
            e.ProcessDeployed: lambda event: self.definitions.add(event, self.now),
            e.ResourceDeleted: lambda event: self.definitions.delete(event.key, self.now),
            e.FormatRaised: lambda event: self.inheritances.store_format(event.format),
            e.InstanceStarted: self._start_instance,
            e.BusinessIdAssigned: self._assign_business_id,
            e.ElementEntered: self._enter,
            e.TokenArrived: self._add_token,
            e.ElementLeft: self._leave,
            e.VariablesSet: self.set_variables,
            e.VariablesCopied: self._copy_variables,
            e.VariableAppended: self.collections.append,
            e.LoopStarted: self.collections.start,
            e.LoopItemCompleted: self.collections.set_result,
            e.CompensationStarted: self._start_compensation,
            e.ElementMigrated: self._migrate,
        }

    def locate(self, key: int) -> tuple[int | None, int]:
        """Return the instance and step of an element instance. A definition has a step, but no instance."""
        if (row := self.buffer.elements.get(key)) is not None:
            return row.instance, row.step
        if (place := self._places.get(key)) is not None:
            return place
        if (place := self._execute("SELECT instance, step FROM elements WHERE key = ?", (key,)).fetchone()) is None:
            return None, self.definitions.find_first_step(key)
        return self._remember(key, *place)

    def end_batch(self) -> None:
        """Count the waits that an event has interrupted. They are part of an element's usual past."""
        self.jobs.last_key_before = self.order.last_key
        self._heir = 0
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
        process_id = self.definitions.find_step(step).process_id
        root = None
        if event.parent_key:
            caller, _ = self.locate(event.parent_key)
            assert caller is not None
            root = self.find_root(caller)
            if self.inheritances.is_enabled and not self.is_restoring:
                self._heir = event.key
        self.buffer.instances[event.key] = InstanceRow(
            event.key, event.process_key, process_id, self.now, event.parent_key or None, root, int(self.is_restoring)
        )
        if event.business_id:
            # A snapshot does not tell when an instance has got its id.
            self._store_business_id(event.key, event.business_id, is_from_start=not self.is_restoring)
            if root is not None:
                self._execute("REPLACE INTO passed_business_ids VALUES (?)", (event.key,))
        elif root is not None and not event.lacks_business_id:
            query = "REPLACE INTO business_ids SELECT ?, id FROM business_ids WHERE instance = ?"
            self._execute(query, (event.key, root))
        for tag in event.tags:
            self._execute("INSERT OR IGNORE INTO tags VALUES (?, ?)", (event.key, tag))
        self.add_correlation_key(event.key, event.correlation_key)
        self._add(event.key, event.key, None, step, 0)
        self._remember(event.key, event.key, step)
        self.traces.add_instance(event)
        self.aggregates.count(Change.STARTED, process_id, self.now)

    def _assign_business_id(self, event: e.BusinessIdAssigned) -> None:
        if event.business_id and self.locate(event.key)[0] is not None:
            self._store_business_id(event.key, event.business_id, is_from_start=False)

    def _store_business_id(self, instance: int, business_id: str, *, is_from_start: bool) -> None:
        stored = business_id.strip()[:MAX_BUSINESS_ID_LENGTH]
        if stored:
            self._execute("REPLACE INTO business_ids VALUES (?, ?)", (instance, stored))
        if stored != business_id or not is_from_start:
            self._execute("REPLACE INTO inexact_business_ids VALUES (?)", (instance,))

    def find_root(self, key: int) -> int:
        """Return the key of an instance's top-level instance."""
        if (row := self.buffer.instances.get(key)) is not None:
            return row.root or key
        return int(self._execute("SELECT coalesce(root, key) FROM instances WHERE key = ?", (key,)).fetchone()[0])

    def _enter(self, event: e.ElementEntered) -> None:
        instance, parent_step = self.locate(event.parent_key)
        assert instance is not None
        step = self.definitions.find_step(parent_step).first_step + event.element
        if event.position < 0:
            flows = 0
        elif self.definitions.find_step(step).has_incoming_flows:
            flows = 1 << event.position if event.position <= _MAX_FLOW_BIT else 0
        else:
            # The position is that of a loop's item, or of a compensation handler (`view.queries.scopes`).
            flows = 1
        self._add(event.key, instance, event.parent_key, step, flows)
        if event.cause is not None:
            self.subscriptions.receive_at(event.cause, event.key, instance, step, self.now)

    def _add(self, key: int, instance: int, parent: int | None, step: int, flows: int) -> None:
        self.buffer.elements[key] = ElementRow(key, instance, parent, step, self.now, self.now, flows)
        self.order.note_start(key)
        self._sampler.count(instance, ROW_BYTES)

    def _add_token(self, event: e.TokenArrived) -> None:
        if event.flow > _MAX_FLOW_BIT:
            return
        if (row := self.buffer.elements.get(event.key)) is not None:
            row.flows |= 1 << event.flow
        else:
            self._execute("UPDATE elements SET flows = flows | ? WHERE key = ?", (1 << event.flow, event.key))

    def _leave(self, event: e.ElementLeft) -> None:
        key = event.key
        now = self.now
        is_terminated = event.how is _TERMINATED
        state = "terminated" if is_terminated else "completed"
        is_final = 0 if event.how is _KEPT else 1
        self.buffer.drop_waits(key)
        self._places.pop(key, None)
        since: int | None
        if (row := self.buffer.elements.get(key)) is None:
            if key in self._migrating:
                self._migrating.remove(key)
                self._execute("UPDATE elements SET is_final = ? WHERE key = ?", (is_final, key))
                return
            step_id, since = self._end_stored(key, state, is_final)
        else:
            step_id = row.step
            since = row.waiting_since
            self.traces.end_span(row.instance, key, row.parent, state, now)
            row.state = state
            row.ended_at = now
            row.is_final = is_final
            row.end_distance, row.end_rank = self.order.place_end(key)
        if (step := self.definitions.find_step(step_id)).role not in _TIMED_ROLES:
            if step.role == _CONTAINER:
                self.collections.end(key)
            return
        if since is not None:
            if is_terminated:
                self._interrupted.append((step_id, since))
            else:
                self._add_wait(step_id, since)
        if step.role == _PROCESS:
            self._end_instance(key, step.process_id, is_canceled=is_terminated)

    def _end_stored(self, key: int, state: str, is_final: int) -> tuple[int, int | None]:
        """Return the element's step, and since when it has waited."""
        now = self.now
        execute = self._execute
        instance, parent, step, since, is_active, has_waits = execute(_BEFORE_END, (key,)).fetchone()
        if has_waits:
            execute("DELETE FROM waits WHERE owner = ?", (key,))
        if since is None or not is_active:
            ending = execute("UPDATE incidents SET ended_at = ? WHERE owner = ? AND ended_at IS NULL", (now, key))
            if ending.rowcount:
                process_id = self.definitions.find_step(step).process_id
                self.aggregates.count(Change.RESOLVED, process_id, now, ending.rowcount)
        # A compensation ends an element again, without a second span.
        if is_active and not self.is_restoring:
            self.traces.end_span(instance, key, parent, state, now)
        execute(_END, (state, now, *self.order.place_end(key), is_final, key))
        return step, since

    def _end_instance(self, key: int, process_id: str, *, is_canceled: bool) -> None:
        state = "canceled" if is_canceled else "completed"
        if (row := self.buffer.instances.get(key)) is not None:
            row.state = state
            row.ended_at = self.now
        else:
            self.buffer.instance_ends.append((key, state, self.now))
        self.aggregates.count(Change.ENDED, process_id, self.now)
        if is_canceled:
            # People cancel what is stuck, so these waits are not usual.
            self._interrupted.clear()

    def set_variables(self, event: e.VariablesSet) -> None:
        """Store variables of one scope, and note the write."""
        instance, _ = self.locate(event.key)
        self.note_references(instance, event.variables)
        variables = split(event.variables)
        if event.key == self._heir:
            # The log has a small call's values in full. They are shared like those that it only names.
            values = {name: StoredValue.from_json(value) for name, value in variables.items()}
            if shared := self._share(values):
                written: dict[str, e.CopiedValue] = {name: bytes(value) for name, value in variables.items()}
                as_copy = e.VariablesCopied(event.key, written, len(event.variables), event.source, event.types)
                self._store_copies(as_copy, values, shared)
                return
        if self.is_restoring:
            noted_bytes = 0
            self._execute("DELETE FROM variable_types WHERE instance = ? AND scope = ?", (instance, event.key))
        else:
            noted_bytes = self.writes.add(event, variables, instance, self.now)
        for name, value in variables.items():
            self.buffer.variables.append((instance, event.key, name, self.now, len(value), store_value(value)))
            if len(value) > MAX_VALUE_BYTES:
                self.buffer.large_values[event.key, name] = str(value, "utf-8", "ignore"), instance, len(value)
        self._sampler.count(instance, noted_bytes + len(event.variables) + ROW_BYTES * len(variables))
        if event.types:
            self._change_types(instance, event.key, event.types)

    def _copy_variables(self, event: e.VariablesCopied) -> None:
        values = self._copies.read(event, self.now)
        self._store_copies(event, values, self._share(values) if event.key == self._heir else None)

    def _share(self, values: dict[str, StoredValue]) -> SharedList | None:
        heir = self._heir
        self._heir = 0
        return self.inheritances.share(heir, self.find_root(heir), values)

    def _inherit(self, instance: int, values: dict[str, StoredValue], shared: SharedList) -> dict[str, StoredValue]:
        """Let an instance use a list, and return its other variables. Their rows and their write must come next."""
        variables = list(values.items())
        places = [place for place in range(len(variables)) if place not in shared.by_place]
        self.buffer.inheritances[instance] = Inheritance(
            shared.id, self.now, self.writes.last_number + 1, len(self.buffer.variables), places, values
        )
        for text in shared.texts_with_references:
            self.note_references(instance, text.encode())
        if shared.id == instance:
            self._sampler.count(instance, sum(ROW_BYTES + it.size for _, it in shared.by_place.values()))
        return dict(variables[place] for place in places)

    def _store_copies(
        self, event: e.VariablesCopied, values: dict[str, StoredValue], shared: SharedList | None
    ) -> None:
        instance, _ = self.locate(event.key)
        buffer = self.buffer
        if shared:
            values = self._inherit(event.key, values, shared)
        changed = {name: value for name, value in values.items() if event.values[name] != 0}
        for name, (size, text, whole) in changed.items():
            if REFERENCE_MARK in (whole or text):
                self.note_references(instance, (whole or text).encode())
            store = str if isinstance(event.values[name], bytes) else buffer.shared.refer_to
            buffer.variables.append((instance, event.key, name, self.now, size, store(text)))
            if size > MAX_VALUE_BYTES:
                buffer.large_values[event.key, name] = whole and store(whole), instance, size
        noted_bytes = self.writes.add_copies(event, values, instance, self.now, shared.write_bytes if shared else 0)
        self._sampler.count(instance, noted_bytes + sum(ROW_BYTES + value.size for value in changed.values()))
        if event.types:
            self._change_types(instance, event.key, event.types)

    def note_references(self, instance: int | None, content: bytes) -> None:
        """Note the attachments to which some JSON of an instance refers."""
        if content.find(ENCODED_MARK) > 0:
            self._execute(ADD_REFERENCES, (instance, list_references(content)))

    def _change_types(self, instance: int | None, scope: int, types: dict[str, str]) -> None:
        self.types.change(instance, scope, types, None if self.is_restoring else self.writes.last_number)

    def _start_compensation(self, event: e.CompensationStarted) -> None:
        if event.is_migration:
            self._migrating.add(event.key)
            return
        self._execute(
            "UPDATE elements SET state = 'compensating', completed_at = coalesce(completed_at, ended_at, ?1), "
            "ended_at = NULL, waiting_since = ?1, parent = ?2 WHERE key = ?3",
            (self.now, event.parent_key, event.key),
        )

    def _migrate(self, event: e.ElementMigrated) -> None:
        instance, _ = self.locate(event.key)
        assert instance is not None
        step = self.definitions.find_first_step(event.process_key) + event.element
        self.jobs.separate(event.key, self.now)
        for taken, old_ids, new_ids in self._execute(_BEFORE_MIGRATION, (step, event.key)).fetchall():
            flows = _renumber_flows(taken, json.loads(old_ids), json.loads(new_ids))
            self._execute("UPDATE elements SET step = ?, flows = ? WHERE key = ?", (step, flows, event.key))
        self._execute("UPDATE waits SET step = ? WHERE owner = ? AND kind = 'job'", (step, event.key))
        self._execute("UPDATE incidents SET step = ? WHERE owner = ? AND ended_at IS NULL", (step, event.key))
        self._remember(event.key, instance, step)
        if self.definitions.find_step(step).role == _CONTAINER:
            self.collections.migrate(event.key, step)
        if event.key == instance:
            self._execute(
                "UPDATE instances SET definition = ?1, process_id = ?2 WHERE key = ?3 AND definition != ?1",
                (event.process_key, self.definitions.find_step(step).process_id, instance),
            )


def _renumber_flows(taken: int, old_ids: list[str], new_ids: list[str]) -> int:
    """Return the bits of the taken flows in another version. A flow whose id is gone there keeps its position."""
    if not old_ids and not new_ids:
        return taken
    renumbered = 0
    for bit, flow_id in enumerate(old_ids):
        if flow_id and flow_id in new_ids:
            position = new_ids.index(flow_id)
        else:
            position = bit
        if taken >> bit & 1 and position <= _MAX_FLOW_BIT:
            renumbered |= 1 << position
    return renumbered
