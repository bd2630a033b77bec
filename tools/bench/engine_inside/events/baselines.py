"""The same work in bare SQLite: storing events, and computing their graph from scratch."""

from __future__ import annotations

import sqlite3
import time
from contextlib import closing
from typing import TYPE_CHECKING, Final

import msgspec

if TYPE_CHECKING:
    from pathlib import Path

_TABLE: Final = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
CREATE TABLE events (source TEXT, id TEXT, content BLOB, UNIQUE (source, id));
"""
_EDGES: Final = """
SELECT source, target, count(*), avg(wait_ms) FROM (
    SELECT lag(type) OVER path AS source, type AS target, time - lag(time) OVER path AS wait_ms FROM events
    WINDOW path AS (PARTITION BY subject ORDER BY time)
) WHERE source IS NOT NULL GROUP BY source, target"""


def time_bare_inserts(bodies: list[bytes], file: Path) -> float:
    """Return the seconds that it takes to store each event once, with a synced commit for each batch."""
    with closing(sqlite3.connect(file)) as database:
        database.executescript(_TABLE)
        started_at = time.perf_counter()
        for body in bodies:
            rows = [(it["source"], it["id"], msgspec.json.encode(it)) for it in msgspec.json.decode(body)]
            with database:
                database.executemany("INSERT OR IGNORE INTO events VALUES (?, ?, ?)", rows)
        return time.perf_counter() - started_at


def compute_edges(file: Path) -> tuple[dict[tuple[str, str], int], float]:
    """Return how often each type of event follows another in a node's file, and the seconds that this took."""
    with closing(sqlite3.connect(f"{file.as_uri()}?mode=ro", uri=True)) as database:
        started_at = time.perf_counter()
        edges = {(source, target): count for source, target, count, _ in database.execute(_EDGES)}
        return edges, time.perf_counter() - started_at
