"""Copies the view's files into a folder while the view runs, and prints a `Checkpoint`.

The arguments are the data folder, the origin of its data, and the target folder. Without the last two, it only looks
for damage.
"""

from __future__ import annotations

import sqlite3
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec

from flowplane_engine.contract.history import HISTORY_COPY, ORIGINALS, Checkpoint
from flowplane_engine.projection.database import is_damage, read_origin


def take_checkpoint(data: Path, origin: str, target: Path) -> Checkpoint:
    """Leave out a file that is damaged, or that belongs to other data. Whoever uses the copy then finds a gap."""
    checkpoint = Checkpoint()
    for name, original in ORIGINALS.items():
        if (data / original).exists() and _copy(data / original, target / name, origin, checkpoint):
            checkpoint.sizes[name] = (target / name).stat().st_size
        else:
            (target / name).unlink(missing_ok=True)
            checkpoint.lacks_events |= name != HISTORY_COPY and checkpoint.has_damage and (data / original).exists()
    return checkpoint


def has_damage(data: Path) -> bool:
    """Read each page of the files."""
    try:
        for file in filter(Path.exists, (data.resolve() / it for it in ORIGINALS.values())):
            # Read-only, because a copy from another node may replace the file meanwhile.
            with closing(sqlite3.connect(f"{file.as_uri()}?mode=ro", uri=True)) as database:
                if not _is_whole(database):
                    return True
    except sqlite3.DatabaseError as error:
        if not is_damage(error):
            raise
        return True
    return False


def _is_whole(database: sqlite3.Connection) -> bool:
    return bool(database.execute("PRAGMA quick_check(1)").fetchone() == ("ok",))


def _copy(original: Path, target: Path, origin: str, checkpoint: Checkpoint) -> bool:
    try:
        with closing(sqlite3.connect(original)) as source, closing(sqlite3.connect(target)) as copy:
            copy.execute("PRAGMA synchronous = OFF")
            # In one step, because each change of the original would make it begin again.
            source.backup(copy)
            # Pages are copied unread, so damage that no query has met yet would spread to other nodes and to backups.
            if not _is_whole(copy):
                checkpoint.has_damage = True
                return False
            if target.name != HISTORY_COPY:
                checkpoint.event_positions = _read_positions(copy, "event_logs")
                return True
            if (positions := _read_positions(copy, "partitions")) and read_origin(copy) == origin:
                checkpoint.positions = positions
            return bool(checkpoint.positions)
    except sqlite3.DatabaseError as error:
        if not is_damage(error):
            raise
        checkpoint.has_damage = True
        return False


def _read_positions(database: sqlite3.Connection, table: str) -> dict[Any, int]:
    exists = database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (table,)).fetchone()
    return dict(database.execute(f"SELECT id, position FROM {table}")) if exists else {}


def _main(data: str, origin: str = "", target: str = "") -> None:
    if target:
        checkpoint = take_checkpoint(Path(data), origin, Path(target))
    else:
        checkpoint = Checkpoint(has_damage=has_damage(Path(data)))
    sys.stdout.buffer.write(msgspec.json.encode(checkpoint))


if __name__ == "__main__":
    _main(*sys.argv[1:])
