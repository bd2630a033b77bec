"""Finds the rows that erasures name. No index helps with a digest, so each table is read in portions."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records.changes import Change, ChangeKind
from flowplane_engine.protocol.erasures import make_digest
from flowplane_engine.support.key_paths import find_key, split_path
from flowplane_engine.view.history.attachments import select_ids
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.shared_variables import VARIABLE_SOURCES
from flowplane_engine.view.history.tables.topics import hash_key, split_topic
from flowplane_engine.view.monitors.event_steps import locate_key
from flowplane_engine.view.monitors.other_instances import LINEAGES, Lineage

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator, Sequence

    from flowplane_engine.protocol.erasures import Erasure

_AT_ONCE: Final = 1000
# An event may have a megabyte.
_EVENTS_AT_ONCE: Final = 50
_EVALUATIONS_AT_ONCE: Final = 100
_EVALUATIONS: Final = object()
# A record has only the start of a long value, which is not valid JSON. So its texts and numbers are read one by one.
_SCALAR: Final = re.compile(r'"(?:[^"\\]|\\.)*"?|-?[0-9][0-9.eE+-]*')
_WORD: Final = re.compile(r"\w[\w@.+-]{2,}\w")
# An instance from a snapshot has the snapshot's time instead of its start.
_START: Final = "coalesce((SELECT started_at FROM instances WHERE key = {} AND NOT is_partial), 0)"
_ATTACHED: Final = f"""WITH erased AS (SELECT value FROM json_each(?1))
SELECT id, coalesce(
    (SELECT instance NOT IN erased FROM attachments WHERE id = used.id),
    EXISTS (SELECT 1 FROM attachment_references WHERE id = used.id AND instance NOT IN erased)
        OR id IN (SELECT value FROM json_each(?3))
) FROM ({select_ids("SELECT * FROM erased")} UNION SELECT value FROM json_each(?2)) used"""
# What a client can delete: its key, and the query for its start. A restore may make an instance run again.
_DELETABLE: Final = {
    "key": "CASE WHEN is_partial THEN 0 ELSE started_at END FROM instances WHERE state != 'active'",
    "evaluation": "evaluated_at FROM decision_instances WHERE number = 1",
}


class Search:
    """Each `find_` method yields the matches of one portion, so that its caller can pause.

    Attributes:
        matched: the ids of the erasures that have matched something.
        conflicts: the ids of those whose instances' keys were found in another cluster's data.
    """

    def __init__(self, erasures: Sequence[Erasure], key_sources: frozenset[str], business_key: str = "") -> None:
        """With the text of the only business key, SQLite skips most rows."""
        self.matched: set[str] = set()
        self.conflicts: set[str] = set()
        self._foreign = {it.id for it in erasures if key_sources.isdisjoint(it.key_sources) or it.has_key_conflict}
        self._secrets = {it.secret for it in erasures}
        self._until = max(it.created_at for it in erasures)
        self._has_keys = any(it.business_key for it in erasures)
        self._has_roots = any(it.roots for it in erasures if not it.is_deletion)
        self._has_deletions = any(it.is_deletion for it in erasures)
        self._event_keys = {path for it in erasures for path in it.event_keys}
        self._variable_keys = {place for it in erasures for place in it.variable_keys}
        self._shared = {digest for it in erasures for digest in it.shared_attachments}
        self._cleanings = [it for it in erasures if it.for_cell]
        self._deleted_elsewhere = [
            (it.id, secret, starts) for it in erasures for secret, starts in _list_deleted_elsewhere(it)
        ]
        self._has_instances = self._has_roots or self._has_deletions or bool(self._deleted_elsewhere)
        self._by_digest: dict[str, list[Erasure]] = {}
        for erasure in erasures:
            keys = erasure.business_key, erasure.topic_key
            for digest in (*keys, *erasure.roots, *erasure.attachments, *erasure.changes):
                self._by_digest.setdefault(digest, []).append(erasure)
        # JSON may escape any other character.
        self._hint = max(re.findall("[A-Za-z0-9]+", business_key), key=len, default="")

    def names(self, value: str | int | list[str] | None, time: int, place: object = None) -> bool:
        """Return whether a business key, an instance's key or an attachment's id was erased at or after this time."""
        if not value or (time > self._until and not self._foreign):
            return False
        if isinstance(value, str):
            value = value.strip()
        found = [
            it.id
            for secret in self._secrets
            for digest in [make_digest(secret, value)]
            for it in self._by_digest.get(digest, ())
            if digest not in it.roots or self._is_same_instance(it, it.roots[digest], time)
            if time <= it.created_at and _covers(it, place)
        ]
        self.matched.update(found)
        return bool(found)

    def names_place(self, place: object, time: int) -> bool:
        """Return whether another cell has erased an instance with this quoted place at or after this time."""
        return any(place in it.quoted_places and time <= it.created_at for it in self._cleanings)

    def find_roots(self, database: sqlite3.Connection) -> Iterator[list[int]]:
        """Yield the keys of top-level instances, some of them repeatedly."""
        root = "coalesce(root, key)"
        of_instance = "CROSS JOIN instances ON key = instance"
        if self._has_roots:
            query = """coalesce(i.root, i.key), top.started_at, top.is_partial FROM instances i
                LEFT JOIN instances top ON top.key = coalesce(i.root, i.key) WHERE 1"""
            for rows in _scan(database, "i.key", query):
                # An erasure has a called instance's own key if the view no longer knew its caller.
                yield [key for own, key, *start in rows if any(self._names_root(it, *start) for it in {own, key})]
        query = f"{root}, id, started_at FROM business_ids {of_instance} WHERE {self._may_match('id')}"
        for rows in _scan(database, "instance", query):
            yield [key for _, key, text, time in rows if self.names(text, time)]
        query = f"SELECT {root}, id, since FROM correlation_keys {of_instance} WHERE instance = ?"
        for rows in _scan(database, "instance", f"0 FROM correlation_keys WHERE {self._may_match('id')}"):
            # A portion may end among an instance's keys.
            used = (row for instance in dict(rows) for row in database.execute(query, (instance,)))
            yield [key for key, text, time in used if self.names(text, time)]
        for process_id, path in self._variable_keys:
            name, *members = split_path(path)
            place = process_id, path
            value = select_value("v")
            for source in VARIABLE_SOURCES:
                query = f"""{root}, {value}, changed_at FROM instances NOT INDEXED CROSS JOIN {source} v
                    ON (instance, scope, name) = (key, key, ?) WHERE process_id = ? AND {self._may_match(value)}"""
                for rows in _scan(database, "key", query, (name, process_id)):
                    yield [key for _, key, it, time in rows if self.names(find_key(it, members), time, place)]

    def _names_root(self, key: int, started_at: int | None, is_partial: int | None) -> bool:
        """A partial instance may have a snapshot's time as its start. So that can prove a match, but no difference."""
        if is_partial:
            digests = [make_digest(secret, key) for secret in self._secrets]
            starts = {it.roots.get(digest) for digest in digests for it in self._by_digest.get(digest, ())}
            started_at = started_at if started_at in starts else None
        return self.names(key, started_at or 0)

    def find_deleted(self, database: sqlite3.Connection) -> Iterator[list[int]]:
        """Yield the keys of the instances and evaluations that clients have deleted."""
        for column, query in _DELETABLE.items() if self._has_deletions else ():
            for rows in _scan(database, column, query):
                yield [key for key, time in rows if self.names(name_deletion(key), time)]

    def find_evaluations(self, database: sqlite3.Connection) -> Iterator[list[int]]:
        """Yield the keys of direct evaluations with a business key. A task's evaluation belongs to its instance."""
        if not self._has_keys:
            return
        may_match = self._may_match("inputs || rules || result || coalesce(failure, '')")
        query = f"""evaluation, evaluated_at, inputs, rules, result, failure FROM decision_instances NOT INDEXED
            WHERE instance IS NULL AND evaluated_at <= ? AND {may_match}"""
        for rows in _scan(database, "rowid", query, (self._until,), limit=_EVALUATIONS_AT_ONCE):
            yield [
                key
                for _, key, time, *record in rows
                if any(self.names(it, time, _EVALUATIONS) for it in _list_values(*record))
            ]

    def find_changes(self, changes: Sequence[Change]) -> list[Change]:
        """Return the entries of the change log that have a business key in a variable's value, a text or a note."""
        return [it for it in changes if any(self.names(value, it.time) for value in _list_typed_values(it))]

    def find_erased_values(self, changes: Sequence[Change]) -> list[Change]:
        """Return the entries of the change log that have values or a note again, which somebody has erased there."""
        return [it for it in changes if it.has_values and self._names_change(it)]

    def _names_change(self, change: Change) -> bool:
        digests = (make_digest(secret, name_change(change)) for secret in self._secrets)
        found = {it.id for key in digests for it in self._by_digest.get(key, ()) if change.id <= it.changes[key]}
        self.matched |= found
        return bool(found)

    def find_messages(self, database: sqlite3.Connection) -> Iterator[list[int]]:
        """Yield the keys of messages."""
        may_match = self._may_match("correlation_key || coalesce(id, '')")
        query = f"""correlation_key, id, published_at FROM messages LEFT JOIN message_business_ids USING (key)
            WHERE {may_match}"""
        for rows in _scan(database, "key", query):
            yield [key for key, *texts, time in rows if any(self.names(text, time) for text in texts)]

    def find_attachments(self, database: sqlite3.Connection) -> Iterator[list[int]]:
        """Yield the keys of attachments that were erased by their ids, or name an erased instance without a history."""
        unknown = "CASE WHEN instance NOT IN (SELECT key FROM instances) THEN instance END"
        for rows in _scan(
            database, "key", f"id, created_at, {unknown} FROM attachments WHERE created_at <= ?", (self._until,)
        ):
            yield [key for key, text, time, owner in rows if self.names([text], time) or self._names_owner(owner, time)]

    def _names_owner(self, instance: int | None, time: int) -> bool:
        """Only the erasure knows when that instance has started."""
        if instance:
            digests = [make_digest(secret, instance) for secret in self._secrets]
        else:
            digests = []
        is_earlier = any(time <= it.created_at for digest in digests for it in self._by_digest.get(digest, ()))
        return is_earlier and self.names(instance, 0)

    def list_attachments(self, database: sqlite3.Connection, instances: list[int]) -> list[int]:
        """Return the keys of the attachments of erased instances."""
        query = "SELECT key FROM attachments WHERE id = ? AND created_at <= ?"
        return [
            key
            for it in list_attachment_ids(database, instances)[0]
            if self._shared.isdisjoint(make_digest(secret, [it]) for secret in self._secrets)
            for (key,) in database.execute(query, (it, self._until))
        ]

    def find_topics(self, database: sqlite3.Connection) -> Iterator[list[tuple[str, str | bytes]]]:
        """Yield names with correlation keys or their hashes."""
        query = f"SELECT * FROM topics WHERE (name, correlation_key) > (?, ?) ORDER BY 1, 2 LIMIT {_AT_ONCE}"
        after = "", ""
        while (self._has_keys or self._has_instances) and (rows := database.execute(query, after).fetchall()):
            yield [(name, stored) for name, stored, time in rows if self._names_topic(stored, time)]
            after = rows[-1][:2]

    def _names_topic(self, stored: str | bytes, time: int) -> bool:
        if isinstance(stored, str):
            # Releases up to 1.7.0 have not noted the instance, so it may be any erased one.
            return self.names(stored, time) or self._has_instances
        key_hash, instances = split_topic(stored)
        if self._has_keys and self.names(key_hash.hex(), time):
            return True
        return bool(instances) and self._names_waiting(instances)

    def _names_waiting(self, instances: list[int]) -> bool:
        """A topic has no start to compare. In another cluster's data it goes too, which only hides a duplicate."""
        deleted = name_deletion(instances[0])
        keys = [*(instances if self._has_roots else ()), *([deleted] if self._has_deletions else ())]
        digests = (make_digest(secret, key) for secret in self._secrets for key in keys)
        found = {it.id for digest in digests for it in self._by_digest.get(digest, ())}
        found |= {it for it, secret, named in self._deleted_elsewhere if make_digest(secret, deleted) in named}
        self.matched |= found - self._foreign
        return bool(found)

    def find_events(self, database: sqlite3.Connection, after: int = 0) -> Iterator[list[int]]:
        """Yield the numbers of outside events, some of them repeatedly."""
        for path in self._event_keys:
            column, read_key = locate_key(path)
            query = f"{column}, received_at FROM events WHERE received_at <= ? AND {self._may_match(column)}"
            for rows in _scan(database, "number", query, (self._until,), after, _EVENTS_AT_ONCE):
                keys = ((number, read_key(it) if column == "content" else it, time) for number, it, time in rows)
                yield [number for number, key, time in keys if self.names(key, time, path)]

    def list_naming_event(self, database: sqlite3.Connection, number: int) -> set[str]:
        """Return the ids of the erasures for which `find_events` would yield a stored event. This resets `matched`."""
        self.matched = set()
        for path in self._event_keys:
            column, read_key = locate_key(path)
            query = f"SELECT {column}, received_at FROM events WHERE number = ?"
            value, time = database.execute(query, (number,)).fetchone()
            self.names(read_key(value) if column == "content" else value, time, path)
        return self.matched

    def find_steps(self, database: sqlite3.Connection) -> Iterator[list[tuple[Any, ...]]]:
        """Yield the ids of the monitors' steps. These may have outlived their events and instances."""
        if not has_cases(database):
            return
        # An event's own time is its sender's word.
        steps = """SELECT case_number, s.time, rank, origin, coalesce(received_at, min(s.time, ?)) FROM monitor_steps s
            LEFT JOIN events ON instance IS NULL AND number = origin WHERE case_number = ?"""
        for rows in _scan(database, "number", f"key, changed_at FROM monitor_cases WHERE {self._may_match('key')}"):
            yield [
                step[:4]
                for number, key, changed_at in rows
                if any(make_digest(secret, key) in self._by_digest for secret in self._secrets)
                for step in database.execute(steps, (changed_at, number)).fetchall()
                if self.names(key, step[4])
            ]
        query = "SELECT case_number, time, rank, origin FROM monitor_steps WHERE instance = ?"
        for rows in _scan(database, "instance", "time FROM monitor_steps WHERE 1") if self._has_roots else ():
            erased = [key for key, time in dict(rows).items() if self.names(key, time)]
            yield [step for key in erased for step in database.execute(query, (key,)).fetchall()]

    def find_other_instances(self, database: sqlite3.Connection) -> Iterator[list[int]]:
        """Yield the keys of the other cells' instances of which monitors have steps."""
        has_table = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'other_instances'").fetchone()
        if has_table and (self._has_roots or self._deleted_elsewhere):
            for rows in _scan(database, "key", f"{LINEAGES} WHERE 1"):
                yield [row[0] for row in rows if self.names_lineage(Lineage(*row))]

    def names_lineage(self, instance: Lineage) -> bool:
        """Return whether another cell's instance was deleted, or belongs to an erased tree."""
        found = set()
        for key, start in {(instance.key, instance.started_at), (instance.root, instance.root_started_at)}:
            for digest in (make_digest(secret, key) for secret in self._secrets):
                for it in self._by_digest.get(digest, ()):
                    # The start is by the other cell's clock.
                    is_earlier = start <= max((it.created_at, *it.cell_times.values()))
                    if is_earlier and self._is_same_instance(it, it.roots[digest], start):
                        found.add(it.id)
        for cleaning, secret, starts in self._deleted_elsewhere:
            deleted_start = starts.get(make_digest(secret, name_deletion(instance.key)))
            if deleted_start is not None and (deleted_start in (0, instance.started_at) or not instance.started_at):
                found.add(cleaning)
        self.matched |= found
        return bool(found)

    def _is_same_instance(self, erasure: Erasure, erased_start: int, start: int) -> bool:
        """All clusters give out the same keys, so in another one's data only a known start proves that."""
        if start and start == erased_start:
            return True
        if erasure.id in self._foreign:
            self.conflicts.add(erasure.id)
            return False
        return not (start and erased_start)

    def _may_match(self, column: str) -> str:
        if self._hint:
            return f"instr({column}, '{self._hint}')"
        return str(int(self._has_keys))


def _list_deleted_elsewhere(cleaning: Erasure) -> Iterator[tuple[bytes, dict[str, int]]]:
    """Yield each deletion's secret, and the start of each instance by its digest. Without a start, it is 0."""
    for index, (secret, digests) in enumerate(cleaning.deleted_elsewhere):
        if cleaning.deleted_starts:
            yield secret, dict(zip(digests, cleaning.deleted_starts[index], strict=True))
        else:
            yield secret, dict.fromkeys(digests, 0)


def _covers(erasure: Erasure, place: object) -> bool:
    """Return whether an erasure's business key counts at a place. None is a place where every key does."""
    if place is _EVALUATIONS:
        return not erasure.keeps_evaluations
    return place is None or place in (*erasure.event_keys, *erasure.variable_keys)


def _list_values(inputs: str, rules: str, result: str, failure: str | None) -> set[str | None]:
    """Return all that may be a business key in the record of one decision, at any depth."""
    cells = [*json.loads(inputs), *(cell for _, _, outputs in json.loads(rules) for cell in outputs)]
    texts = [result, failure or "", *(value for _, _, value in cells)]
    values = {find_key(scalar, []) for text in texts for scalar in _SCALAR.findall(text)}
    # The message of a failure may repeat an input, with or without quotes.
    if failure:
        return values.union(re.findall("'([^']*)'", failure), failure.split())
    return values


def _list_typed_values(change: Change) -> set[str | None]:
    """Outside of variables, a number is a limit or a version, which a short business key must not erase."""
    is_variable = change.kind == ChangeKind.CLUSTER_VARIABLE
    texts = [*(change.before or {}).values(), *(change.after or {}).values()]
    scalars = [it for text in texts for it in _SCALAR.findall(text) if is_variable or it.startswith('"')]
    values = {find_key(it, []) for it in scalars} | {change.note}
    if is_variable:
        values.add(change.name)
    return values | {word for it in values for word in _WORD.findall(it or "")}


def has_cases(database: sqlite3.Connection) -> bool:
    """Return whether the file of events has any case."""
    has_table = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'monitor_cases'").fetchone()
    return bool(has_table and database.execute("SELECT 1 FROM monitor_cases").fetchone())


def list_attachment_ids(
    database: sqlite3.Connection,
    instances: list[int],
    further: Sequence[str] = (),
    shared_elsewhere: Sequence[str] = (),
) -> tuple[list[str], list[str]]:
    """Return the ids of the attachments that are these instances' own, and of those that they share with others.

    The instance in the metadata decides, or else the references do. Deleted ones count, because backups have them.
    In other cells, these instances refer to the `further` ids, and other instances to those `shared_elsewhere`.
    """
    rows = database.execute(_ATTACHED, [json.dumps(it) for it in (instances, further, shared_elsewhere)]).fetchall()
    return [it for it, is_shared in rows if not is_shared], [it for it, is_shared in rows if is_shared]


def list_quoted_places(database: sqlite3.Connection, instances: list[int]) -> frozenset[tuple[str, str]]:
    """Return the process and element ids of these instances' incidents, and the places of their subscriptions."""
    query = """SELECT process_id, element_id FROM incidents CROSS JOIN steps ON id = step
        WHERE message != '' AND instance IN (SELECT value FROM json_each(?))"""
    listed = (json.dumps(instances),)
    incidents = frozenset(database.execute(query, listed))
    query = "SELECT DISTINCT name FROM subscriptions WHERE instance IN (SELECT value FROM json_each(?))"
    return incidents | {make_message_place(name) for (name,) in database.execute(query, listed)}


def make_message_place(name: str) -> tuple[str, str]:
    """Return the place of a message's alerts. A name may come from a variable, so all names share 4,096 places."""
    return "", hash_key(name).hex()[:3]


def name_change(change: Change) -> list[str]:
    """Return what stands for an entry in an erasure. A backup may have entries of a setting that the log has lost."""
    return [change.kind, change.subject, str(change.id) if change.versions else ""]


def name_deletion(key: int) -> int:
    """Return what stands for a key in a deletion. The key itself would erase and cancel a whole tree."""
    return -key


def find_deletable(database: sqlite3.Connection, keys: list[int]) -> dict[int, int]:
    """Return the starts of the ended instances and the evaluations among these keys."""
    listed = "IN (SELECT value FROM json_each(?1))"
    query = " UNION ALL ".join(f"SELECT {column}, {rest} AND {column} {listed}" for column, rest in _DELETABLE.items())
    return dict(database.execute(query, (str(keys),)))


def find_start(database: sqlite3.Connection, key: int) -> int:
    """Return when an instance has started, or 0 if that is not known."""
    return int(database.execute(f"SELECT {_START.format('?')}", (key,)).fetchone()[0])


def list_tree(database: sqlite3.Connection, root: int) -> list[tuple[int, bool]]:
    """Return a tree's instances, the top-level one last, and whether each runs."""
    query = "SELECT key, state = 'active' FROM instances WHERE key = ?1 OR root = ?1"
    return sorted(database.execute(query, (root,)), reverse=True)


def _scan(
    database: sqlite3.Connection,
    key: str,
    rest: str,
    values: Sequence[object] = (),
    after: int = 0,
    limit: int = _AT_ONCE,
) -> Iterator[list[Any]]:
    query = f"SELECT {key}, {rest} AND {key} > ? ORDER BY {key} LIMIT {limit}"
    while rows := database.execute(query, (*values, after)).fetchall():
        yield rows
        after = rows[-1][0]
