"""Copies the view's files into a folder while the view runs, and prints a `Checkpoint`.

The arguments are the data folder, the origin of its data, and the target folder. Without the last two, it only looks
for damage.
"""

from __future__ import annotations

import sqlite3
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import msgspec

from flowplane_engine.protocol.history import EVENTS_COPY, HISTORY_COPY, ORIGINALS, Checkpoint
from flowplane_engine.support.redaction import start_logging
from flowplane_engine.view.history.tables.database import is_damage, read_origin


def take_checkpoint(data: Path, origin: str, target: Path) -> Checkpoint:
    """Leave out a file that is damaged, or that belongs to other data. Whoever uses the copy then finds a gap."""
    checkpoint = Checkpoint()
    for name, original in ORIGINALS.items():
        with _noting_damage(original, checkpoint):
            if (data / original).exists() and _copy(data / original, target / name, origin, checkpoint):
                checkpoint.sizes[name] = (target / name).stat().st_size
        if name not in checkpoint.sizes:
            (target / name).unlink(missing_ok=True)
    checkpoint.lacks_events = ORIGINALS[EVENTS_COPY] in checkpoint.damaged_files
    return checkpoint


def scrub(data: Path) -> Checkpoint:
    """Read each page of the files, and copy nothing."""
    checkpoint = Checkpoint()
    for original in ORIGINALS.values():
        if (file := data.resolve() / original).exists():
            # Read-only, because a copy from another node may replace the file meanwhile.
            address = f"{file.as_uri()}?mode=ro"
            with _noting_damage(original, checkpoint), closing(sqlite3.connect(address, uri=True)) as database:
                _check_pages(database)
    return checkpoint


class _PageDamaged(Exception):
    pass


@contextmanager
def _noting_damage(original: str, checkpoint: Checkpoint) -> Iterator[None]:
    try:
        yield
    except (_PageDamaged, sqlite3.DatabaseError) as error:
        if isinstance(error, sqlite3.DatabaseError) and not is_damage(error):
            raise
        checkpoint.damaged_files.append(original)


def _check_pages(database: sqlite3.Connection) -> None:
    if database.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
        raise _PageDamaged


def _copy(original: Path, target: Path, origin: str, checkpoint: Checkpoint) -> bool:
    with closing(sqlite3.connect(original)) as source, closing(sqlite3.connect(target)) as copy:
        copy.execute("PRAGMA synchronous = OFF")
        # In one step, because each change of the original would make it begin again.
        source.backup(copy)
        # Pages are copied unread, so damage that no query has met yet would spread to other nodes and to backups.
        _check_pages(copy)
        if target.name != HISTORY_COPY:
            checkpoint.event_positions = _read_positions(copy, "event_logs")
            return True
        if (positions := _read_positions(copy, "partitions")) and read_origin(copy) == origin:
            checkpoint.positions = positions
        return bool(checkpoint.positions)


def _read_positions(database: sqlite3.Connection, table: str) -> dict[Any, int]:
    exists = database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (table,)).fetchone()
    if exists:
        return dict(database.execute(f"SELECT id, position FROM {table}"))
    return {}


def _main(data: str, origin: str = "", target: str = "") -> None:
    if target:
        checkpoint = take_checkpoint(Path(data), origin, Path(target))
    else:
        checkpoint = scrub(Path(data))
    sys.stdout.buffer.write(msgspec.json.encode(checkpoint))


if __name__ == "__main__":
    start_logging()
    _main(*sys.argv[1:])
