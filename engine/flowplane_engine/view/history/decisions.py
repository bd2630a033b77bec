"""Stores deployed decisions and forms, and the evaluations of decisions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.requests import AddDecisions, AddForm
from flowplane_engine.core.tables.files import read_form_tag
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.dmn.reader import restore_file
from flowplane_engine.view.history.former_ids import add_former_id
from flowplane_engine.view.history.large_trees import ROW_BYTES, TreeSampler
from flowplane_engine.view.history.tables.rows import to_json

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.records.decision_records import EvaluationRecord
    from flowplane_engine.core.records.requests import AddResource

_ADD: Final = "REPLACE INTO resources VALUES (?, ?, ?, ?, ?, ?, ?)"
_PLACE: Final = "SELECT key, instance, definition FROM elements CROSS JOIN steps ON id = step WHERE key = ?"


class Decisions:
    """Writes the tables `resources`, `forms`, `imported_forms`, and those of decisions and their evaluations."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._execute = database.execute
        self._sampler = TreeSampler(database.execute)

    def list_resources(self) -> set[int]:
        """Return the keys of the forms and DMN files."""
        return {key for (key,) in self._execute("SELECT key FROM forms UNION ALL SELECT key FROM decision_files")}

    def add_resource(self, resource: AddResource, deployed_at: int | None) -> None:
        """Store a version of a form or a DMN file."""
        if isinstance(resource, AddForm):
            # JSON can hold half of a character, which SQLite refuses.
            tag = read_form_tag(resource.content).encode(errors="replace").decode()
            self._execute("REPLACE INTO forms VALUES (?, ?, ?)", (resource.key, resource.form_id, tag))
            if resource.source_version:
                self._execute("REPLACE INTO imported_forms VALUES (?, ?)", (resource.key, resource.source_version))
            model_id = resource.form_id
            self._execute(_ADD, (resource.key, "form", model_id, model_id, resource.version, "", deployed_at))
        if isinstance(resource, AddDecisions):
            file = restore_file(resource.content, is_camunda7=resource.is_camunda7)
            if resource.is_camunda7:
                self._execute("REPLACE INTO camunda7_models VALUES (?)", (resource.key,))
            listed = "dmn", file.id, shorten(file.name or file.id, 200), resource.version, resource.resource_name
            self._execute(_ADD, (resource.key, *listed, deployed_at))
            row = resource.key, file.id, file.name, resource.version, resource.resource_name
            self._execute("REPLACE INTO decision_files VALUES (?, ?, ?, ?, ?)", row)
            for decision in file.decisions:
                key, version = resource.decisions[decision.id]
                values = key, resource.key, decision.id, decision.name, version
                self._execute("REPLACE INTO decisions VALUES (?, ?, ?, ?, ?)", values)
                add_former_id(self._database, key, resource.former_ids.get(decision.id, ""))

    def delete_resource(self, key: int) -> None:
        """Delete a version. Its evaluations stay."""
        for table in ("resources", "forms", "imported_forms", "decision_files"):
            self._execute(f"DELETE FROM {table} WHERE key = ?", (key,))
        self._execute("DELETE FROM decisions WHERE file = ?", (key,))

    def add_evaluation(self, key: int, record: EvaluationRecord, now: int) -> None:
        """Store an evaluation, unless the history of its task is deleted by now."""
        if record.owner_key:
            place = self._execute(_PLACE, (record.owner_key,)).fetchone()
        else:
            place = (None, None, None)
        if place is None:
            return
        for number, it in enumerate(record.decisions, 1):
            if number == len(record.decisions):
                failure = record.failure
            else:
                failure = ""
            details = it.result, to_json(it.inputs), to_json(it.rules)
            size = ROW_BYTES + len(failure) + sum(map(len, details))
            decision = record.file_key, record.decision_key, it.key, it.id, it.name, it.version, it.is_table
            row = key, number, *place, now, *decision, size, failure or None, *details
            self._execute(f"REPLACE INTO decision_instances VALUES ({', '.join('?' * len(row))})", row)
            self._sampler.count(place[1], size)
