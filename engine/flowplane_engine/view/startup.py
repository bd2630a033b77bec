"""Builds the view on the settings of its folder, the log servers and a restored backup."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.entries import (
    EXPORTED,
    NOTES,
    OFFSETS,
    Entry,
    ReadEntries,
    Replica,
    Restored,
    WriteEntries,
)
from flowplane_engine.storage.versions import RESTORED_SETTINGS
from flowplane_engine.support.files import sync
from flowplane_engine.view.history.tables.database import count_rebuilds
from flowplane_engine.view.pausing import pause_outbound
from flowplane_engine.view.sender_keys.keys import SenderKeys
from flowplane_engine.view.settings.damaged_files import set_aside
from flowplane_engine.view.settings.replication.files import Files
from flowplane_engine.view.settings.replication.part import Origin, Part, write_entries
from flowplane_engine.view.settings.replication.positions import Positions
from flowplane_engine.view.settings.replication.replicator import RETRY_SECONDS, Replicator, WriteAhead
from flowplane_engine.view.settings.replication.rows import Rows, Table
from flowplane_engine.view.settings.store import SettingsStore

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.app import View

# After this, a view that has its own files begins without the log servers, so that it can report their problem.
PATIENCE_SECONDS: Final = 30.0
_CHANGE_LOG: Final = "setting_changes"
_BUILD: Final = "(SELECT user_version FROM pragma_user_version)"
# No alert is written before its messages, and no repair before its instances. No file has the build 0: an alert stays
# open although its stall's past is missing, and a restored repair stops, because the restore may be meant to undo it.
REPLICATED_TABLES: Final = (
    Table("deliveries", 32),
    Table("alerts", 32, watched="closed_at", from_replica="build = 0", from_backup="build = 0"),
    Table("interventions", 250),
    Table(_CHANGE_LOG, 50, is_copied=True),
    Table("maskings", 100),
    Table("first_attempts", 100),
    Table("task_counters", 4),
    Table("unsupported_calls", 50),
    Table("saved_views", 50, is_copied=True),
    Table(NOTES, 16, is_copied=True),
    Table("repair_items", 2000),
    Table("repair_shares", 1),
    Table(
        "repairs",
        1,
        from_replica=f"rebuilds = CASE WHEN rebuilds > 0 THEN {_BUILD} WHEN rebuilds < 0 THEN ~{_BUILD} ELSE 0 END",
        from_backup="rebuilds = 0",
    ),
)


async def start_view(
    settings: ViewSettings,
    database: sqlite3.Connection,
    ask: Callable[[ReadEntries | WriteEntries], Awaitable[Replica | None]],
    make_view: Callable[[Replicator], View],
) -> tuple[View, Replicator]:
    """Return a view that has all settings. One that may lack any waits, because an empty list would be a lie."""
    data = Path(settings.data)
    is_whole = not (data / RESTORED_SETTINGS).exists() and _has_read_log(database)
    deadline = time.monotonic() + PATIENCE_SECONDS
    while (replica := await ask(ReadEntries())) is None and (not is_whole or time.monotonic() < deadline):
        await asyncio.sleep(RETRY_SECONDS)
    # A node that has lost its folder restores again, but the cluster has moved on.
    if replica and replica.id:
        restored = Restored([], is_copy=False)
    else:
        restored = read_restored(data)
    if restored.is_copy:
        origin = Origin.OTHER_CLUSTER
    elif restored.is_move:
        origin = Origin.NEWER_REPLICA
    else:
        origin = Origin.BACKUP
    replicator = Replicator(data, ask, settings.generation)
    files = Files(data)
    write_entries(files, restored.entries, origin)
    if restored.is_copy:
        pause_outbound(SettingsStore(data))
    if restored.entries and origin is not Origin.NEWER_REPLICA:
        SenderKeys(SettingsStore(data)).disable_restored(is_copy=restored.is_copy)
    replicator.add([files], replica)
    view = make_view(replicator)
    view.store.listeners.append(files.note_change)
    files.on_reload = view.reload
    parts = _list_other_parts(view)
    for part in parts:
        write_entries(part, restored.entries, origin)
    replicator.add(parts, replica)
    log = view.change_log
    replicator.write_ahead = WriteAhead(_CHANGE_LOG, files.kind, lambda: log.recover(view.store), log.finish)
    _finish_restore(data, restored.entries)
    return view, replicator


def _list_other_parts(view: View) -> list[Part]:
    return [
        Positions(OFFSETS, lambda: view.sources.readers),
        Positions(
            EXPORTED,
            lambda: view.exports.exporters,
            lambda key, content: view.exports.exporters[key].recall_position(content),
        ),
        *(Rows(view.database, table) for table in REPLICATED_TABLES),
    ]


def _has_read_log(database: sqlite3.Connection) -> bool:
    return count_rebuilds(database) > 1 or bool(database.execute("SELECT 1 FROM partitions").fetchone())


def read_restored(data: Path) -> Restored:
    """Return the entries that a restore has left, if any."""
    try:
        return msgspec.json.decode((data / RESTORED_SETTINGS).read_bytes(), type=Restored)
    except FileNotFoundError:
        pass
    except msgspec.MsgspecError, UnicodeError:
        set_aside(data / RESTORED_SETTINGS)
    return Restored([], is_copy=False)


def _finish_restore(data: Path, entries: list[Entry]) -> None:
    file = data / RESTORED_SETTINGS
    if any(entry.content is None for entry in entries):
        set_aside(file)
    elif file.exists():
        file.unlink()
        sync(data)
