"""Tells the first cell, which runs the connectors, which process versions have running instances in another cell."""

from __future__ import annotations

import zlib
from typing import TYPE_CHECKING, Final

import msgspec

if TYPE_CHECKING:
    import sqlite3

_PAGE_BYTES: Final = 512 * 1024
_RUNNING: Final = """
SELECT key FROM definitions d WHERE EXISTS (SELECT 1 FROM instances WHERE definition = d.key AND state = 'active')"""


class RunningVersions(msgspec.Struct):
    """A cell's versions with running instances.

    Attributes:
        files: the key, process id and compressed file of some that the first cell lacks. A deleted version stays only
            on the partitions that have instances of it.
    """

    keys: set[int]
    files: list[tuple[int, str, bytes]]


def read_running_versions(database: sqlite3.Connection, known: set[int]) -> RunningVersions:
    """Return this cell's versions, with a page of the files that are not known."""
    versions = RunningVersions({key for (key,) in database.execute(_RUNNING)}, [])
    size = 0
    for key in versions.keys - known:
        process_id, xml = database.execute("SELECT process_id, xml FROM definitions WHERE key = ?", (key,)).fetchone()
        packed = zlib.compress(xml, 1)
        versions.files.append((key, process_id, packed))
        size += len(packed)
        if size > _PAGE_BYTES:
            break
    return versions
