"""Applies the events of user tasks, once their elements are stored."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.tasks.user_tasks import decode_headers
from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, MAX_TEXT_LENGTHS, read_attribute, write_time
from flowplane_engine.languages.bpmn.dialects import parse_version, read_setting
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE, TASK_TYPES, read_form_id
from flowplane_engine.view.history.definitions import is_camunda7
from flowplane_engine.view.history.large_trees import LISTED_BYTES, ROW_BYTES, TreeSampler
from flowplane_engine.view.history.tables.database import key_range
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.task_inboxes import file_task

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Sequence

    from flowplane_engine.storage.records import StoredBatch

_NO_FORM: Final = ("", None)
_PLACE: Final = """
SELECT e.instance, e.step, s.definition, s.element_id, e.started_at, sd.headers
FROM elements e CROSS JOIN steps s ON s.id = e.step CROSS JOIN step_details sd ON sd.id = s.id WHERE e.key = ?"""
_FIND_OPEN: Final = """
SELECT j.value, t.key FROM json_each(?1) j CROSS JOIN user_tasks t ON t.key = j.value WHERE ended IS NULL
UNION ALL SELECT j.value, t.key FROM json_each(?1) j CROSS JOIN user_tasks t ON t.owner = j.value WHERE ended IS NULL"""
# Only open tasks have an index by owner, so the conditions keep the search through an instance's tasks rare.
_FIND_ENDED: Final = """
SELECT t.key FROM elements e CROSS JOIN steps s ON s.id = e.step
    CROSS JOIN user_tasks t ON t.instance = e.instance AND t.owner = e.key
WHERE e.key = ? AND s.role = 'user_task' AND NOT EXISTS (SELECT 1 FROM user_tasks WHERE owner = e.key AND ended IS NULL)
"""
# In `form_tag`, this precedes the number of the version to which a task is bound. No tag in XML can hold it.
NUMBER_MARK: Final = "\x01"
# The `form_tag` of a Camunda 7 task with the binding `latest`, whose form changes until the task ends.
LATEST_MARK: Final = "\x02"
_LIST_UNMARKED: Final = """
SELECT t.key, s.definition, s.element_id FROM user_tasks t INDEXED BY open_tasks CROSS JOIN steps s ON s.id = t.step
WHERE t.ended IS NULL AND t.form_id != '' AND t.form_tag IS NULL
    AND s.definition IN (SELECT key FROM camunda7_models)"""
_ADD: Final = """
INSERT INTO user_tasks (key, owner, instance, step, is_native, state, created, form_id, form_tag)
VALUES (?, ?, ?, ?, ?, 'CREATED', ?, ?, ?) ON CONFLICT (key) DO UPDATE
SET step = excluded.step, form_id = excluded.form_id, form_tag = excluded.form_tag, state = 'CREATED'"""
_SINGLE_ATTRIBUTES: Final = ("assignee", "dueDate", "followUpDate", "priority", "formKey", "externalReference")
_SET_ATTRIBUTES: Final = """
UPDATE user_tasks SET assignee = ?, due = ?, follow_up = ?, priority = ?, form_key = ?, external_form = ?,
    candidate_groups = ?, candidate_users = ?, headers = ?, follows_model = ? WHERE key = ?"""
_LIST: Final = "INSERT INTO task_lists SELECT key, ?, ?, state, created FROM user_tasks WHERE key = ? AND is_native"
_NOTE_TAKEN: Final = """
UPDATE elements SET taken_at = ?
WHERE key = (SELECT owner FROM user_tasks WHERE key = ? AND is_native AND coalesce(assignee, '') != ?)"""
_LIST_OPEN: Final = "SELECT key, owner FROM user_tasks WHERE ended IS NULL AND owner BETWEEN ? AND ?"
_OUTCOME: Final = """
SELECT CASE WHEN state = 'completed' OR completed_at THEN 'COMPLETED' ELSE 'CANCELED' END,
    coalesce(completed_at, ended_at) FROM elements WHERE key = ? AND state NOT IN ('active', 'unknown')"""


class UserTasks:
    """Writes the tables `user_tasks`, `task_lists` and `task_inboxes`."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._execute = database.execute
        self._sampler = TreeSampler(database.execute)
        self._find_forms = lru_cache(maxsize=1000)(self._read_forms)
        self._has_marked_earlier_tasks = False
        # Each gets the key of the open task that its event names, or whose element it names, and the time.
        self._changes: dict[type[e.Event], Callable[[int, Any, int], object]] = {
            e.JobHeadersChanged: self._change_headers,
            e.WaitEnded: lambda key, _, now: self._set_state(key, "COMPLETED", now),
            e.ElementLeft: lambda key, _, now: self._set_state(key, "CANCELED", now),
            e.JobCancelled: lambda key, _, now: self._set_state(key, "CANCELED", now),
            e.ListeningChanged: lambda key, event, _: self._set_state(
                key, event.listening.event.name if event.listening else "CREATED"
            ),
            e.ElementMigrated: lambda key, event, _: self._migrate(key, event.key),
        }

    def apply(self, batches: Sequence[StoredBatch], *, creates_tasks: bool) -> None:
        """Apply a transaction's events. One query finds the few that concern a task."""
        if not self._has_marked_earlier_tasks:
            self._mark_earlier_tasks()
        if not creates_tasks and not self._execute("SELECT 1 FROM user_tasks WHERE ended IS NULL LIMIT 1").fetchone():
            return
        changes = self._changes
        events: list[tuple[Any, int]] = [(it, batch.time) for batch in batches for it in batch.events]
        tasks = dict(self._execute(_FIND_OPEN, (to_json([it.key for it, _ in events if type(it) in changes]),)))
        for event, now in events if tasks or creates_tasks else ():
            if type(event) in changes and event.key in tasks:
                changes[type(event)](tasks[event.key], event, now)
            elif type(event) is e.JobCreated and event.type in TASK_TYPES and self._add(event):
                tasks[event.key] = tasks[event.owner_key] = event.key

    def migrate_ended(self, owner: int) -> None:
        """Let a task follow its element, which outlives it while an end listener runs."""
        for (key,) in self._execute(_FIND_ENDED, (owner,)).fetchall():
            self._migrate(key, owner)

    def end_others(self, partition: int, open_keys: set[int]) -> None:
        """End the tasks that a snapshot lacks as their elements have ended, or delete them if that is not known."""
        for key, owner in self._execute(_LIST_OPEN, key_range(partition)).fetchall():
            if key in open_keys:
                continue
            if outcome := self._execute(_OUTCOME, (owner,)).fetchone():
                self._set_state(key, *outcome)
            else:
                self._execute("DELETE FROM user_tasks WHERE key = ?", (key,))

    def _mark_earlier_tasks(self) -> None:
        """Add the `LATEST_MARK` to open tasks that the engine 1.8.0 has stored, also after a rollback to it."""
        for key, definition, element_id in self._execute(_LIST_UNMARKED).fetchall():
            if self._find_forms(definition).get(element_id, _NO_FORM)[1] == LATEST_MARK:
                self._execute("UPDATE user_tasks SET form_tag = ? WHERE key = ?", (LATEST_MARK, key))
        self._has_marked_earlier_tasks = True

    def _add(self, event: e.JobCreated) -> bool:
        """Return false for a task of an earlier release whose history is deleted by now."""
        if (place := self._execute(_PLACE, (event.owner_key,)).fetchone()) is None:
            return False
        instance, step, definition, element_id, started_at, model_headers = place
        headers = decode_headers(event.headers or model_headers)
        is_native = event.type == NATIVE_USER_TASK_TYPE
        if is_native:
            created = read_attribute(headers, "creationDate")
        else:
            created = write_time(started_at)
        form = self._find_forms(definition).get(element_id, _NO_FORM)
        self._execute(_ADD, (event.key, event.owner_key, instance, step, is_native, created, *form))
        self._store_texts(event.key, headers)
        lists = self._set_attributes(event.key, headers, follows_model=not event.headers)
        self._sampler.count(instance, ROW_BYTES + len(event.headers) + LISTED_BYTES * lists)
        return True

    def _change_headers(self, key: int, event: e.JobHeadersChanged, now: int) -> None:
        headers = decode_headers(event.headers)
        assignee = read_attribute(headers, "assignee") or ""
        self._execute(_NOTE_TAKEN, (now if assignee else 0, key, assignee))
        self._execute("DELETE FROM task_names WHERE key = ?", (key,))
        self._store_texts(key, headers)
        self._set_attributes(key, headers)

    def _store_texts(self, key: int, headers: dict[str, str]) -> None:
        """Store a task's own name and description, if it has any."""
        texts = [(read_attribute(headers, name) or "")[:limit] or None for name, limit in MAX_TEXT_LENGTHS.items()]
        if any(texts):
            self._execute("REPLACE INTO task_names VALUES (?, ?, ?)", (key, *texts))

    def _set_attributes(self, key: int, headers: dict[str, str], *, follows_model: bool = False) -> int:
        """Return on how many lists the task is."""
        assignee, *others = (read_attribute(headers, name) for name in _SINGLE_ATTRIBUTES)
        groups = read_attribute(headers, "candidateGroups")
        users = read_attribute(headers, "candidateUsers")
        custom = {name: text for name, text in headers.items() if not name.startswith(HEADER_PREFIX)}
        self._execute(_SET_ATTRIBUTES, (assignee, *others, *map(to_json, (groups, users, custom)), follows_model, key))
        lists = {"": [""], "assignee": [assignee] if assignee else [], "candidateGroup": groups, "candidateUser": users}
        self._execute("DELETE FROM task_lists WHERE task = ?", (key,))
        rows = {(kind, name, key) for kind, names in lists.items() for name in names}
        return self._database.executemany(_LIST, rows).rowcount + file_task(self._database, key)

    def _set_state(self, key: int, state: str, ended_at: int | None = None) -> None:
        query = "UPDATE user_tasks SET state = ?, ended = ? WHERE key = ? AND ended IS NULL"
        if ended_at is None:
            ended = None
        else:
            ended = write_time(ended_at)
        if self._execute(query, (state, ended, key)).rowcount and ended:
            file_task(self._database, key)

    def _migrate(self, key: int, owner: int) -> None:
        _, step, definition, element_id, _, model_headers = self._execute(_PLACE, (owner,)).fetchone()
        form = self._find_forms(definition).get(element_id, _NO_FORM)
        self._execute("UPDATE user_tasks SET step = ?, form_id = ?, form_tag = ? WHERE key = ?", (step, *form, key))
        if self._execute("SELECT 1 FROM user_tasks WHERE key = ? AND follows_model", (key,)).fetchone():
            self._set_attributes(key, decode_headers(model_headers), follows_model=True)

    def _read_forms(self, definition: int) -> dict[str, tuple[str, str | None]]:
        (xml,) = self._execute("SELECT xml FROM definitions WHERE key = ?", (definition,)).fetchone()
        tasks = document.descendants(document.parse_xml(xml), "userTask")
        if is_camunda7(self._database, definition):
            return {document.attribute(it, "id"): _read_camunda7_form(it) for it in tasks}
        return {document.attribute(it, "id"): _read_form(it) for it in tasks}


def _read_camunda7_form(task: document.XmlElement) -> tuple[str, str | None]:
    """Like `_read_form`. A number that an expression gives is left out, so that no version matches it."""
    form_id = read_setting(task, "formRef")
    binding = read_setting(task, "formRefBinding") or "latest"
    if form_id and binding == "latest":
        return form_id, LATEST_MARK
    if binding != "version":
        return form_id, None
    return form_id, f"{NUMBER_MARK}{parse_version(read_setting(task, 'formRefVersion')) or ''}"


def _read_form(task: document.XmlElement) -> tuple[str, str | None]:
    """Return the id of a task's form, and the version tag that it is bound to."""
    if (form := document.extension(task, "formDefinition")) is None:
        return _NO_FORM
    if document.attribute(form, "bindingType") == "versionTag":
        tag = document.attribute(form, "versionTag")
    else:
        tag = ""
    return read_form_id(task), tag or None
