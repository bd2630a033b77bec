"""Reads when instances have started, which the engine's state does not keep. No view needs to run for that."""

from __future__ import annotations

import sqlite3
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import Event, InstanceStarted
from flowplane_engine.node.backup.contents import file_names, name_earlier_log
from flowplane_engine.node.backup.cut import read_batches
from flowplane_engine.protocol.history import HISTORY_COPY, ORIGINALS
from flowplane_engine.storage.log import frames
from flowplane_engine.storage.log.errors import LogDamaged
from flowplane_engine.storage.log.stream import stream_name
from flowplane_engine.storage.records import UnknownRecord
from flowplane_engine.storage.versions import RESTORED_HISTORY

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from flowplane_engine.storage.folder import DataFolder

_STARTS: Final = "SELECT key, started_at FROM instances WHERE key IN (SELECT value FROM json_each(?))"


def read_backup_starts(folder: Path, partition: int, keys: set[int]) -> Iterator[tuple[int, int]]:
    """Yield these keys with their starts, as far as a downloaded backup has them."""
    yield from _read_history(folder / HISTORY_COPY, keys, "immutable=1")
    for name in (name_earlier_log(partition), file_names(partition)[1]):
        yield from _read_log((record for _, record in frames.read_all(folder / name)), keys)


def read_own_starts(folder: DataFolder, partition: int, keys: set[int]) -> Iterator[tuple[int, int]]:
    """Yield these keys with their starts, as far as a stopped node has them."""
    if (restored := folder.path / RESTORED_HISTORY).exists():
        # The view's own file is still that of the data before the restore.
        yield from read_backup_starts(restored, partition, keys)
    else:
        yield from _read_history(folder.path / ORIGINALS[HISTORY_COPY], keys, "mode=ro")
    records = frames.find_records(folder.log, stream_name(partition))
    yield from _read_log((records[position] for position in sorted(records)), keys)


def _read_history(file: Path, keys: set[int], option: str) -> Iterator[tuple[int, int]]:
    # The view reports a missing or damaged history. It must not keep the engine's data from being restored.
    address = f"{file.absolute().as_uri()}?{option}"
    with suppress(sqlite3.DatabaseError), closing(sqlite3.connect(address, uri=True)) as database:
        yield from database.execute(_STARTS, (str(list(keys)),))


def _read_log(records: Iterable[bytes], keys: set[int]) -> Iterator[tuple[int, int]]:
    with suppress(FileNotFoundError, LogDamaged, UnknownRecord):
        for _, batch in read_batches(records, 0):
            events: list[Event] = batch.events
            started = {event.key for event in events if isinstance(event, InstanceStarted)}
            # The history takes the batch's time too.
            yield from ((key, batch.time) for key in started & keys)
