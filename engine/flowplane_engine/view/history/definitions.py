"""Stores process definitions, with a step for each of their elements."""

from __future__ import annotations

import json
from enum import StrEnum
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Behavior, EventType
from flowplane_engine.languages.bpmn.reader import restore_process
from flowplane_engine.languages.bpmn.reading.draft import BODY_SUFFIX
from flowplane_engine.view.history.details import store_details
from flowplane_engine.view.history.former_ids import add_former_id
from flowplane_engine.view.history.tables.database import transaction

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.records.events import ProcessDeployed
    from flowplane_engine.languages.bpmn.graph import Element

_MAX_NAME_LENGTH = 200


class Role(StrEnum):
    """What a token waits for at a step."""

    PROCESS = "process"
    # A subprocess, a call activity, or all items of a multi-instance activity: its tokens wait further inside.
    CONTAINER = "container"
    # One flow of an ad hoc subprocess, which the model does not show.
    HIDDEN = "hidden"
    JOB = "job"
    USER_TASK = "user_task"
    TIMER = "timer"
    EVENT = "event"
    JOIN = "join"
    NOTHING = "nothing"


_ROLES = {
    Behavior.JOB: Role.JOB,
    Behavior.CATCH: Role.EVENT,
    Behavior.JOIN: Role.JOIN,
    Behavior.AD_HOC_FLOW: Role.HIDDEN,
    **dict.fromkeys((Behavior.SCOPE, Behavior.LOOP, Behavior.AD_HOC, Behavior.CALL), Role.CONTAINER),
}


class StoredStep(NamedTuple):
    """What the projection needs to know of a step."""

    first_step: int
    process_id: str
    role: str
    has_incoming_flows: bool
    job_type: str | None
    retries: int | None


class Definitions:
    """The definitions in the file."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self.find_step = lru_cache(maxsize=10_000)(self._read_step)
        self.find_first_step = lru_cache(maxsize=1000)(self._read_first_step)

    def add(self, event: ProcessDeployed, now: int) -> None:
        """Store a definition, unless another partition's log has brought it already."""
        execute = self._database.execute
        if execute("SELECT 1 FROM definitions WHERE key = ?", (event.key,)).fetchone():
            query = "UPDATE definition_details SET resource_name = ? WHERE key = ? AND resource_name = ''"
            execute(query, (event.resource_name, event.key))
            return
        process = restore_process(
            event.xml, event.process_id, event.element_ids, event.key, event.version, is_camunda7=event.is_camunda7
        )
        if event.is_camunda7:
            execute("REPLACE INTO camunda7_models VALUES (?)", (event.key,))
        if event.imported_key:
            execute("REPLACE INTO imported_models VALUES (?)", (event.key,))
        add_former_id(self._database, event.key, event.former_id)
        (first_step,) = execute("SELECT coalesce(max(id), 0) + 1 FROM steps").fetchone()
        name = _shorten(process.name) or process.id
        row = event.key, process.id, event.version, name, now, first_step, event.xml
        execute("INSERT INTO definitions VALUES (?, ?, ?, ?, ?, ?, ?)", row)
        by_id = index_elements(event.xml)
        process.resource_name = event.resource_name
        process.start_messages = event.start_messages
        store_details(self._database, process, by_id, first_step)
        incoming: dict[str, list[str]] = {}
        for flow in document.descendants(by_id[process.id], "sequenceFlow"):
            incoming.setdefault(document.reference(flow, "targetRef"), []).append(document.attribute(flow, "id"))
        for element in filter(None, process.elements):
            xml = by_id.get(element.id)
            if xml is None:
                kind = ""
                name = ""
            else:
                kind = document.kind(xml)
                name = _shorten(document.attribute(xml, "name"))
            if element.behavior is Behavior.AD_HOC_FLOW and element.scope is not None:
                # The model has no such element, so pages call it by its subprocess.
                name = _shorten(element.scope.name) or element.scope.id
            flows = json.dumps(incoming.get(element.id, []) if element.incoming else [])
            step = first_step + element.index, event.key, process.id, element.id, name or element.id, kind
            execute("INSERT INTO steps VALUES (?, ?, ?, ?, ?, ?, ?, ?)", (*step, _find_role(element, kind), flows))

    def delete(self, key: int, now: int) -> None:
        """Mark a definition as deleted. The history of its instances still needs it."""
        query = "UPDATE definition_details SET deleted_at = ? WHERE key = ? AND deleted_at IS NULL"
        self._database.execute(query, (now, key))

    def add_missing_details(self) -> None:
        """Complete what an earlier release has stored. That has kept no file names and no evaluated message names."""
        execute = self._database.execute
        for (key,) in execute("SELECT key FROM definitions EXCEPT SELECT key FROM definition_details").fetchall():
            query = "SELECT xml, process_id, version, first_step FROM definitions WHERE key = ?"
            xml, process_id, version, first_step = execute(query, (key,)).fetchone()
            query = "SELECT id, element_id FROM steps WHERE process_id = ? AND definition = ?"
            known = dict(execute(query, (process_id, key)))
            seen = set()
            element_ids = [known.get(step, "") for step in range(first_step, max(known) + 1)]
            # The activity in a loop follows that loop, and has the same id.
            for index, name in enumerate(element_ids):
                element_ids[index] += BODY_SUFFIX if name in seen else ""
                seen.add(name)
            process = restore_process(
                xml, process_id, element_ids, key, version, is_camunda7=is_camunda7(self._database, key)
            )
            process.start_messages = {
                it.event.name.text: it.index
                for it in process.start_events
                if it.event and it.event.type is EventType.MESSAGE
            }
            with transaction(self._database):
                store_details(self._database, process, index_elements(xml), first_step)

    def _read_first_step(self, key: int) -> int:
        (first_step,) = self._database.execute("SELECT first_step FROM definitions WHERE key = ?", (key,)).fetchone()
        return int(first_step)

    def _read_step(self, step: int) -> StoredStep:
        query = """SELECT definition, process_id, role, incoming_flows != '[]', job_type, retries
            FROM steps LEFT JOIN step_details USING (id) WHERE id = ?"""
        definition, process_id, role, has_flows, job_type, retries = self._database.execute(query, (step,)).fetchone()
        return StoredStep(self.find_first_step(definition), process_id, role, bool(has_flows), job_type, retries)


def is_camunda7(database: sqlite3.Connection, key: int) -> bool:
    """Return whether a version of a process or a DMN file is read as Camunda 7."""
    return database.execute("SELECT 1 FROM camunda7_models WHERE key = ?", (key,)).fetchone() is not None


def read_step_xml(database: sqlite3.Connection, step: int) -> document.XmlElement | None:
    """Return a step's element in its file, which this parses. The flow of an ad hoc subprocess has none."""
    query = "SELECT xml, element_id FROM steps s CROSS JOIN definitions d ON d.key = s.definition WHERE s.id = ?"
    xml, element_id = database.execute(query, (step,)).fetchone()
    return index_elements(xml).get(element_id)


def index_elements(xml: bytes) -> dict[str, document.XmlElement]:
    """Parse a file, and return its elements by their ids."""
    return {document.attribute(it, "id"): it for it in document.parse_xml(xml).iter(f"{document.BPMN}*")}


def _find_role(element: Element, kind: str) -> Role:
    if element.scope is None:
        return Role.PROCESS
    if element.behavior is Behavior.JOB and kind == "userTask":
        return Role.USER_TASK
    if element.behavior is Behavior.CATCH and element.event is not None and element.event.type is EventType.TIMER:
        return Role.TIMER
    return _ROLES.get(element.behavior, Role.NOTHING)


def _shorten(name: str) -> str:
    return " ".join(name.split())[:_MAX_NAME_LENGTH]
