"""Reads from the history all that is known of an ended instance and of those that it has called."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.records.causes import FROM_CLIENT
from flowplane_engine.core.variables.juel_host import TASK_PROPERTIES
from flowplane_engine.languages.variable_json import join
from flowplane_engine.languages.variable_types import attach_types
from flowplane_engine.support.times import to_ms
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.playing.recorded_types import IN_TREE, RecordedTypes
from flowplane_engine.view.queries.step_details.variables import VariableHistory

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Collection, Container, Iterable

    import msgspec

    from flowplane_engine.view.queries.step_details.variables import Write

MAX_RECORDED_STEPS: Final = 5000
_INCOMPLETE: Final = "The history lacks a part of this instance or of its variables."
_NO_TYPE: Final = "An earlier release has recorded this instance without the types of its replaced values."
_TOO_LARGE: Final = f"The instance has more than {MAX_RECORDED_STEPS:,} steps, which is too many to replay."
# Each query finds the instances with one state, the last ended first.
_ENDED: Final = """
SELECT ended_at, coalesce(root, key) FROM instances i INDEXED BY instances_by_end
WHERE state = ?1 AND ended_at NOT NULL AND (process_id IN (SELECT value FROM json_each(?2)) OR ?3 != '[]' AND EXISTS (
    SELECT 1 FROM decision_instances d INDEXED BY evaluations_by_instance
    WHERE d.instance = i.key AND d.id IN (SELECT value FROM json_each(?3))))
ORDER BY ended_at DESC"""
_ROOT: Final = """
SELECT ended_at, state = 'canceled', (SELECT id FROM business_ids WHERE instance = key),
    key IN inexact_business_ids
FROM instances WHERE key = ? AND state IN ('completed', 'canceled')"""
_TREE: Final = """
SELECT key, caller FROM instances WHERE key = ?1 UNION ALL SELECT key, caller FROM instances WHERE root = ?1 LIMIT ?2"""
# An activity that was compensated has ended for the first time at `completed_at`.
_ELEMENTS: Final = f"""
SELECT e.key, parent, s.definition, e.step - d.first_step, flows, e.state = 'completed' OR completed_at NOT NULL,
    started_at, coalesce(completed_at, ended_at, 0), e.key + coalesce(end_distance, 0), coalesce(end_rank, 0),
    coalesce(job, 0), completed_at NOT NULL
FROM elements e CROSS JOIN steps s ON s.id = e.step CROSS JOIN definitions d ON d.key = s.definition
WHERE {IN_TREE} LIMIT {MAX_RECORDED_STEPS + 1}"""
_JOBS: Final = f"""
SELECT key, owner, kind, listener_event, created_at, ended_at, state, error_code, message, denied_reason NOT NULL,
    worker
FROM jobs WHERE {IN_TREE} ORDER BY key"""
_FAILURES: Final = f"SELECT element, ended_at FROM attempts WHERE {IN_TREE} AND outcome = 'failed'"
# All that an expression can read of a task is replayed, except the time of its creation, which no client can change.
_TASK_ATTRIBUTES: Final = [attribute for attribute, _ in TASK_PROPERTIES.values() if attribute != "creationDate"]
_TASK_COLUMNS: Final = {
    "assignee": "assignee",
    "dueDate": "due",
    "followUpDate": "follow_up",
    "priority": "priority",
    "name": "name",
}
_TASKS: Final = f"""
SELECT owner, ended, {", ".join(_TASK_COLUMNS[it] for it in _TASK_ATTRIBUTES)}
FROM user_tasks LEFT JOIN task_names USING (key)
WHERE {IN_TREE} AND is_native AND state = 'COMPLETED'"""
_INCIDENTS: Final = f"""
SELECT owner, reason, ended_at, EXISTS (SELECT 1 FROM incident_jobs j WHERE j.key = n.key)
FROM incidents n WHERE {IN_TREE}"""
_FILES: Final = f"SELECT DISTINCT file FROM decision_instances WHERE {IN_TREE}"


class Unknown(Exception):
    """The history cannot tell what an instance would do. The text says why, as a sentence."""


class RecordedStep(NamedTuple):
    """An element instance.

    Attributes:
        parent: the scope around it, or the call activity of a called process. A top-level instance has 0.
        element: its element's index in its definition.
        flows, job_distance: as in the table `elements`.
        end_key, end_rank: where its end is in the log's order.
    """

    key: int
    parent: int
    definition: int
    element: int
    flows: int
    is_completed: bool
    started_at: int
    ended_at: int
    end_key: int
    end_rank: int
    job_distance: int
    is_compensated: bool


class RecordedJob(NamedTuple):
    """A job that has its own row, because its element does not describe it."""

    key: int
    owner: int
    kind: str
    listener_event: str
    created_at: int
    ended_at: int | None
    state: str
    error_code: str | None
    message: str | None
    is_denied: bool
    worker: str | None


class RecordedIncident(NamedTuple):
    """An incident, which has ended with its instance at the latest."""

    owner: int
    reason: str
    ended_at: int
    is_of_job: bool


@dataclass
class Recording:
    """A top-level instance with those that it has called.

    Attributes:
        has_inexact_id: its steps have not all seen `business_key` as its business id.
        steps: in the order of their beginnings.
        completed_tasks: when each user task without a worker was completed, by its element instance.
        task_attributes: the last attributes of each of these tasks.
        failed_steps: the element instances with a job that has failed at least once.
        version_keys: the processes and DMN files that it has used.
    """

    key: int
    ended_at: int
    is_cancelled: bool
    business_key: str | None
    has_inexact_id: bool = False
    steps: list[RecordedStep] = field(default_factory=list)
    jobs: list[RecordedJob] = field(default_factory=list)
    completed_tasks: dict[int, int] = field(default_factory=dict)
    task_attributes: dict[int, dict[str, str | int | None]] = field(default_factory=dict)
    failed_steps: set[int] = field(default_factory=set)
    incidents: list[RecordedIncident] = field(default_factory=list)
    writes: list[Write] = field(default_factory=list)
    version_keys: frozenset[int] = frozenset()
    _histories: dict[int, VariableHistory] = field(default_factory=dict)
    _types: RecordedTypes = field(init=False)

    def read_details(self, history: sqlite3.Connection) -> None:
        """Fill the attributes. Raises `Unknown`."""
        callers = dict(history.execute(_TREE, (self.key, MAX_RECORDED_STEPS)).fetchall())
        tree = (to_json(list(callers)),)
        rows = history.execute(_ELEMENTS, tree).fetchall()
        if len(rows) > MAX_RECORDED_STEPS:
            raise Unknown(_TOO_LARGE)
        self.steps = [RecordedStep(key, parent or callers[key] or 0, *rest) for key, parent, *rest in sorted(rows)]
        if not self.steps or self.steps[0].key != self.key:
            raise Unknown(_INCOMPLETE)
        for instance in callers:
            variables = VariableHistory(history, instance)
            if (writes := variables.list_all_writes()) is None:
                raise Unknown(_INCOMPLETE)
            self.writes += writes
            self._histories |= {write.number: variables for write in writes}
        failures = set(history.execute(_FAILURES, tree))
        self.failed_steps = {owner for owner, _ in failures}
        # A failure only delays its job, so its variables count like those that a client sets.
        self.writes = [
            write._replace(source=FROM_CLIENT) if (write.source, write.written_at) in failures else write
            for write in sorted(self.writes)
        ]
        self.jobs = [RecordedJob(*row) for row in history.execute(_JOBS, tree)]
        self.incidents = [RecordedIncident(*row) for row in history.execute(_INCIDENTS, tree)]
        for owner, ended, *attributes in history.execute(_TASKS, tree):
            self.completed_tasks[owner] = to_ms(datetime.fromisoformat(ended))
            self.task_attributes[owner] = dict(zip(_TASK_ATTRIBUTES, attributes, strict=True))
        self._types = RecordedTypes(history, self.key, list(callers))
        files = (key for (key,) in history.execute(_FILES, tree))
        self.version_keys = frozenset({*(step.definition for step in self.steps), *files})

    def join_writes(self, writes: Iterable[Write], typed_scopes: Container[int] = ()) -> bytes | None:
        """Return the variables of some writes as those of one command, or None if they disagree. Raises `Unknown`.

        `typed_scopes` are the element instances of Camunda 7's models, whose variables have types.
        """
        values: dict[str, msgspec.Raw] = {}
        types: dict[str, str] = {}
        replaces = False
        for write in writes:
            if (written := self._histories[write.number].read_written(write)) is None:
                raise Unknown(_INCOMPLETE)
            for name, value in written.items():
                if values.setdefault(name, value) != value:
                    return None
                type_name = self._types.find_last(write.scope, name)
                if type_name or write.scope in typed_scopes:
                    numbers = self._write_numbers[write.scope, name]
                    replaces |= write.number != numbers[0]
                    if write.number != numbers[-1]:
                        type_name = self._find_replaced_type(write, name)
                if type_name:
                    types[name] = type_name
        # Without attached types, a value would keep the type of the one that it replaces.
        return attach_types(join(values), types) if types or replaces else join(values)

    def _find_replaced_type(self, write: Write, name: str) -> str:
        type_name = self._types.find_earlier(write.scope, name, write.number)
        if type_name is None:
            raise Unknown(_NO_TYPE)
        return type_name

    @cached_property
    def _write_numbers(self) -> dict[tuple[int, str], list[int]]:
        """The writes of each variable in their order."""
        numbers = defaultdict(list)
        for write in self.writes:
            for name in self._histories[write.number].list_written(write):
                numbers[write.scope, name].append(write.number)
        return numbers


def find_ended(
    history: sqlite3.Connection, process_ids: Collection[str], decision_ids: Collection[str], limit: int
) -> list[Recording]:
    """Return the top-level instances that have ended last after using some models. They lack their details."""
    found: dict[int, Recording] = {}
    for state in ("completed", "canceled"):
        before = len(found)
        rows = history.execute(_ENDED, (state, to_json(list(process_ids)), to_json(list(decision_ids))))
        for _, key in rows:
            if key not in found and (root := history.execute(_ROOT, (key,)).fetchone()):
                found[key] = Recording(key, *root)
                if len(found) == before + limit:
                    break
        rows.close()
    return sorted(found.values(), key=lambda it: (it.ended_at, it.key), reverse=True)[:limit]
