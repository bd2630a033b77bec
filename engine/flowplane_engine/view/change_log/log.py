"""The view's part of the change log, in a replicated table, and the way to the first partition's part."""

from __future__ import annotations

import codecs
import errno
import os
import sqlite3
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.core.records.changes import Change, choose_id
from flowplane_engine.core.tables.change_log import ChangeFilter, ChangePage, find_surplus
from flowplane_engine.protocol.messages import MODELS_FOLDER, Section
from flowplane_engine.view.change_log.fields import SECTIONS, describe_version, has_member, name_setting, split_setting
from flowplane_engine.view.connectors.settings import Switch
from flowplane_engine.view.history.tables.database import sync_commits
from flowplane_engine.view.monitors.comparison.comparisons import StoredModel
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.settings.authors import CHANGING_REQUEST
from flowplane_engine.view.settings.retention import Periods

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.client import NodeClient
    from flowplane_engine.view.settings.store import SettingsStore

# Neighbouring rows are replicated together, so they are numbered without the gaps that ids have. An entry is written
# before its setting. Until that is replicated too, `unfinished` says how to tell whether it was stored.
_TABLE: Final = """
CREATE TABLE IF NOT EXISTS setting_changes (number INTEGER PRIMARY KEY, id INT UNIQUE, kind TEXT, content BLOB,
    unfinished BLOB)"""
_INDEX: Final = "CREATE INDEX IF NOT EXISTS unfinished_entries ON setting_changes (id) WHERE unfinished NOT NULL"
_UNFINISHED: Final = "SELECT id, unfinished FROM setting_changes WHERE unfinished NOT NULL ORDER BY id DESC"
_FINISH: Final = "UPDATE setting_changes SET unfinished = NULL WHERE id = ?"
_DELETE: Final = "DELETE FROM setting_changes WHERE id = ?"
_decode = msgspec.msgpack.Decoder(Change).decode


class _Unfinished(NamedTuple):
    section: str
    subject: str
    earlier_version: bytes
    later_version: bytes


class ChangeLog:
    """Watches the store of settings, so that no route can forget to log its change."""

    def __init__(self, database: sqlite3.Connection, follower: Follower) -> None:
        self._database = database
        self._follower = follower
        database.execute(_TABLE)
        database.execute(_INDEX)

    @contextmanager
    def recording(
        self, section: str, subject: str, before: msgspec.Struct | None, after: msgspec.Struct | None
    ) -> Iterator[None]:
        """Log the change that the block stores. Raises `OSError` before the block if there is no room for the entry."""
        change = self._describe(section, subject, before or self.find_default(section), after)
        if change is None:
            yield
            return
        versions = describe_version(section, before), describe_version(section, after)
        self._add(change, _Unfinished(section, subject, *versions))
        try:
            sync_commits(self._database)
            yield
        except Exception:
            self._database.execute(_DELETE, (change.id,))
            raise
        # The setting is stored by now. After a failure, the next change removes the surplus.
        with suppress(sqlite3.OperationalError):
            self._database.executemany(_DELETE, zip(find_surplus(read_own(self._database, change.kind))))

    def recover(self, store: SettingsStore) -> None:
        """Delete the entries whose changes a crash or a failover has lost. All sections must be open."""
        by_setting: dict[tuple[str, str], dict[int, _Unfinished]] = {}
        for change_id, content in self._database.execute(_UNFINISHED):
            entry = msgspec.msgpack.decode(content, type=_Unfinished)
            by_setting.setdefault((entry.section, entry.subject), {})[change_id] = entry
        for (section, subject), entries in by_setting.items():
            version = describe_version(section, read_setting(store, section, subject))
            self._database.executemany(_DELETE, zip(_list_lost(entries, version)))

    def finish(self) -> None:
        """Note that the settings of all entries are replicated. On a full disk, a later call does that."""
        with suppress(sqlite3.OperationalError):
            for change_id, _ in reversed(self._database.execute(_UNFINISHED).fetchall()):
                self._database.execute(_FINISH, (change_id,))

    def find_default(self, section: str) -> msgspec.Struct | None:
        """Return the setting that is in effect while a section is empty."""
        if section == Section.CONNECTORS:
            return Switch.by_default(self._follower.progress)
        return Periods() if section == Section.RETENTION else None

    def _describe(
        self, section: str, subject: str, earlier: msgspec.Struct | None, later: msgspec.Struct | None
    ) -> Change | None:
        request = CHANGING_REQUEST.get()
        if request is None or section not in SECTIONS:
            return None
        before, earlier_secrets = split_setting(section, earlier)
        after, secrets = split_setting(section, later)
        # An equal value counts too. Otherwise the log would confirm a guessed secret.
        sets_secret = later is not None and (secrets != earlier_secrets or _has_any(request.body, secrets))
        if before == after and not sets_secret:
            return None
        kind = SECTIONS[section].kind
        now = self._follower.progress.now
        (last_id,) = self._database.execute("SELECT coalesce(max(id), 0) FROM setting_changes").fetchone()
        change_id = choose_id(now, last_id, is_of_view=True)
        name = name_setting(kind, subject, after or before or {})
        return Change(change_id, now, kind.value, subject, name, request.actor_id or "", before, after, sets_secret)

    def _add(self, change: Change, unfinished: _Unfinished) -> None:
        row = change.id, change.kind, msgspec.msgpack.encode(change), msgspec.msgpack.encode(unfinished)
        try:
            self._database.execute("INSERT INTO setting_changes VALUES (NULL, ?, ?, ?, ?)", row)
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_FULL:
                raise
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC)) from None


def _list_lost(newest_first: dict[int, _Unfinished], stored_version: bytes) -> list[int]:
    """Return the ids of a setting's entries that came after its stored version."""
    lost: list[int] = []
    for change_id, entry in newest_first.items():
        if entry.later_version == stored_version:
            return lost
        lost.append(change_id)
        if entry.earlier_version == stored_version:
            return lost
    # The view itself has changed the setting since.
    return []


def read_setting(store: SettingsStore, section: str, subject: str) -> msgspec.Struct | None:
    """Return the stored setting that an entry is about."""
    if section == MODELS_FOLDER:
        return store.read_model(subject, StoredModel)
    return store.opened[Section(section)].get(subject)


def read_own(database: sqlite3.Connection, kind: str = "") -> list[Change]:
    """Return the view's entries, the oldest first."""
    rows = database.execute("SELECT content FROM setting_changes WHERE ? IN ('', kind) ORDER BY id", (kind,))
    return [_decode(content) for (content,) in rows]


def erase_own(database: sqlite3.Connection, changes: Iterable[Change], *, with_names: bool) -> None:
    """Erase the values of the view's entries."""
    rows = [(msgspec.msgpack.encode(it.erase(with_name=with_names)), it.id) for it in changes]
    database.executemany("UPDATE setting_changes SET content = ? WHERE id = ?", rows)


async def fetch_from_engine(node: NodeClient, wanted: ChangeFilter) -> ChangePage:
    """Return entries of the first partition. Raises `Refused`."""
    return msgspec.json.decode(await node.fetch(commands.list_changes(wanted)), type=dict[str, ChangePage])["page"]


def _has_any(content: bytes, paths: Iterable[str]) -> bool:
    try:
        body = msgspec.json.decode(content.removeprefix(codecs.BOM_UTF8))
    except msgspec.MsgspecError, UnicodeError:
        return False
    return any(has_member(body, path) for path in paths)
