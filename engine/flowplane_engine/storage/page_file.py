"""A partition's `PageStore`, in SQLite. All changes between two checkpoints are one transaction."""

from __future__ import annotations

import errno
import logging
import shutil
import sqlite3
import stat
import threading
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any, Final
from zlib import crc32

from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.storage.disk import FULL_BYTES
from flowplane_engine.storage.scrubbing import BLOCK_BYTES, scrub
from flowplane_engine.support.file_errors import check_access, is_file_lost

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from flowplane_engine.core.paging.page_rows import Entry

logger = logging.getLogger(__name__)

# The log has everything, so a commit need not wait for the disk. Deleted rows are overwritten, for erasures.
_SETUP: Final = f"""
PRAGMA page_size = {BLOCK_BYTES};
PRAGMA auto_vacuum = FULL;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA wal_autocheckpoint = 0;
PRAGMA secure_delete = ON;
PRAGMA cell_size_check = ON;
PRAGMA temp_store = MEMORY;
CREATE TABLE IF NOT EXISTS pages (key INTEGER PRIMARY KEY, kind INTEGER, checksum INTEGER, content BLOB);
CREATE TABLE IF NOT EXISTS entries (
    name INTEGER, rank INTEGER, key INTEGER, distance INTEGER, PRIMARY KEY (name, rank, key)
) WITHOUT ROWID;
"""
_FIND: Final = """
SELECT rank, key, key - distance FROM entries WHERE name = ? AND (rank, key) > (?, ?) ORDER BY rank, key LIMIT ?"""
_SUM: Final = "SELECT coalesce(sum(name % ?1 + rank % ?1 + key % ?1 + (key - distance) % ?1), 0) FROM entries"
# Longer than one of the node's own reads.
_LOCK_SECONDS: Final = 0.05
# Each partition has a cache of its own, so a small node with many partitions needs smaller ones.
_MIN_CACHE_BYTES: Final = 256 * 1024
_MAX_CACHE_BYTES: Final = 2000 * 1024
_PRIME: Final = 2**31 - 1
# With these errors, the system has refused something, and SQLite has found nothing wrong with the content.
_REFUSALS: Final = (
    "SQLITE_BUSY",
    "SQLITE_CANTOPEN",
    "SQLITE_IOERR_ACCESS",
    "SQLITE_IOERR_DELETE",
    "SQLITE_IOERR_LOCK",
    "SQLITE_IOERR_MMAP",
    "SQLITE_IOERR_NOMEM",
    "SQLITE_IOERR_RDLOCK",
    "SQLITE_IOERR_SHM",
    "SQLITE_IOERR_WRITE",
    "SQLITE_PERM",
    "SQLITE_READONLY",
)
# The row that describes the last checkpoint.
CHECKPOINT_KEY: Final = 0


class PageFile:
    """The file is created with the first page. After one failure, every call fails.

    Attributes:
        entry_sum: a checksum of the index. SQLite has none.
        damage_mark: exists once any process has found the file damaged.
    """

    def __init__(self, folder: Path, *, is_read_only: bool = False, cache_bytes: int = _MAX_CACHE_BYTES) -> None:
        self.entry_sum = 0
        self.damage_mark = folder / "damaged"
        self._folder = folder
        self._path = folder / "pages.db"
        self._journal = folder / "pages.db-wal"
        self._is_read_only = is_read_only
        self._cache_blocks = min(max(cache_bytes, _MIN_CACHE_BYTES), _MAX_CACHE_BYTES) // BLOCK_BYTES
        self._connection: sqlite3.Connection | None = None
        self._syncing: threading.Thread | None = None
        self._failure: tuple[int, str] | None = None
        self._journal_start = 0
        self._owes_scrub = False

    # See `PageStore` --------------------------------------------------------------------------------------------------

    def put(self, key: int, kind: int, content: bytes, entries: Sequence[Entry]) -> None:
        """See `PageStore`."""
        self._write("INSERT INTO pages VALUES (?, ?, ?, ?)", [(key, kind, _compute_checksum(key, content), content)])
        self._write("INSERT INTO entries VALUES (?, ?, ?, ?)", [(*it, it[2] - key) for it in entries])
        self.entry_sum = (self.entry_sum + sum(map(sum, entries)) + key * len(entries)) % _PRIME

    def read(self, key: int) -> bytes:
        """See `PageStore`."""
        if not (found := self._read("SELECT key, checksum, content FROM pages WHERE key = ?", key)):
            raise self.give_up("a page is missing")
        return self._check_content(*found[0])

    def delete(self, key: int, entries: Sequence[Entry]) -> None:
        """See `PageStore`."""
        self._write("DELETE FROM pages WHERE key = ?", [(key,)])
        self._write("DELETE FROM entries WHERE name = ? AND rank = ? AND key = ?", entries)
        self.entry_sum = (self.entry_sum - sum(map(sum, entries)) - key * len(entries)) % _PRIME

    def find(self, name: int, after: tuple[int, int], limit: int) -> list[tuple[int, int, int]]:
        """See `PageStore`."""
        return self._read(_FIND, name, *after, limit)

    def scan(self, kind: int) -> Iterator[bytes]:
        """See `PageStore`."""
        try:
            for row in self._connect().execute("SELECT key, checksum, content FROM pages WHERE kind = ?", (kind,)):
                yield self._check_content(*row)
        except sqlite3.Error as error:
            raise self.explain(error) from None

    def give_up(self, reason: str) -> PagesFailed:
        """See `PageStore`."""
        logger.error("page_file_damaged file=%s reason=%s", self._path, reason)
        with suppress(OSError):
            self.damage_mark.touch()
        self._failure = errno.EIO, "the page file is damaged"
        return PagesFailed(*self._failure)

    # Checkpoints ------------------------------------------------------------------------------------------------------

    @property
    def is_open(self) -> bool:
        """Whether it is in use."""
        return self._connection is not None

    @property
    def is_syncing(self) -> bool:
        """Whether a change would have to wait."""
        return self._syncing is not None and self._syncing.is_alive()

    @property
    def uncommitted_bytes(self) -> int:
        """How much disk the open transaction takes."""
        is_writing = self._connection is not None and self._connection.in_transaction
        return self._measure_journal() - self._journal_start if is_writing else 0

    def commit(self, checkpoint: bytes) -> None:
        """End the transaction, with a description of the state that these pages belong to."""
        row = CHECKPOINT_KEY, _compute_checksum(CHECKPOINT_KEY, checkpoint), checkpoint
        self._write("REPLACE INTO pages VALUES (?, 0, ?, ?)", [row])
        self._read("COMMIT")

    def start_sync(self, *, scrubs: bool = False) -> None:
        """Write what is committed to the disk on a thread. That also empties the journal."""

        def run() -> None:
            # The next sync does what this one leaves undone, such as while an export reads.
            with (
                suppress(OSError, sqlite3.Error),
                closing(sqlite3.connect(self._path, timeout=_LOCK_SECONDS)) as connection,
            ):
                is_busy, *_ = connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
                if self._owes_scrub and not is_busy:
                    scrub(self._path)
                    self._owes_scrub = False

        self._owes_scrub |= scrubs
        self._syncing = threading.Thread(target=run, name="page-sync")
        self._syncing.start()

    def check_entries(self, entry_sum: int) -> None:
        """Read the whole index, and raise `PagesFailed` unless it has this checksum."""
        if self._read(_SUM, _PRIME)[0][0] % _PRIME != entry_sum:
            raise self.give_up("the checksum of the index differs")

    def check(self) -> None:
        """Raise `PagesFailed` if any call has."""
        if self._failure is not None:
            raise PagesFailed(*self._failure)

    def close(self) -> None:
        """Roll back to the last commit. Whoever still reads the old state gets an error."""
        self._failure = errno.EIO, "the state was loaded again"
        self._wait_for_sync()
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def explain(self, error: Exception) -> PagesFailed:
        """Return the failure for an error. A lack of resources or permissions leaves the last checkpoint intact."""
        name = getattr(error, "sqlite_errorname", type(error).__name__)
        folder = next(it for it in self._folder.absolute().parents if it.exists())
        if name == "SQLITE_FULL" or shutil.disk_usage(folder).free < FULL_BYTES:
            self._failure = errno.ENOSPC, "the disk has no space for the page file"
        elif isinstance(error, OSError) and not is_file_lost(error):
            self._failure = error.errno or errno.EAGAIN, f"the page file cannot be used now ({error.strerror})"
        elif name.startswith(_REFUSALS) and not self._is_gone():
            self._failure = self._find_refusal(), f"the page file cannot be used now ({name})"
        else:
            return self.give_up(name)
        return PagesFailed(*self._failure)

    def _is_gone(self) -> bool:
        """Return whether a file that should exist was deleted or replaced, which SQLite reports like a refusal."""
        try:
            return not stat.S_ISREG(self._path.stat().st_mode)
        except OSError as error:
            return is_file_lost(error) and (self.is_open or self._is_read_only)

    def _find_refusal(self) -> int:
        """Return the system's error number as far as it can be found, because SQLite does not pass it on."""
        try:
            check_access(self._folder.parent)
        except OSError as error:
            return error.errno or errno.EAGAIN
        return errno.EAGAIN

    # SQLite -----------------------------------------------------------------------------------------------------------

    def _connect(self) -> sqlite3.Connection:
        self.check()
        if self._connection is None:
            # Without the folder, connecting fails.
            with suppress(OSError):
                self._folder.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                self._folder.mkdir(mode=0o700, exist_ok=True)
            address = f"{self._path.absolute().as_uri()}?mode={'ro' if self._is_read_only else 'rwc'}"
            self._connection = sqlite3.connect(address, uri=True, isolation_level=None)
            self._connection.executescript("BEGIN" if self._is_read_only else _SETUP)
            self._connection.execute(f"PRAGMA cache_size = {self._cache_blocks}")
        return self._connection

    def _read(self, statement: str, *values: int) -> list[Any]:
        try:
            return self._connect().execute(statement, values).fetchall()
        except sqlite3.Error as error:
            raise self.explain(error) from None

    def _write(self, statement: str, rows: Sequence[tuple[object, ...]]) -> None:
        try:
            if not (connection := self._connect()).in_transaction:
                # The journal would grow for ever if transactions always began before it is empty.
                self._wait_for_sync()
                self._journal_start = self._measure_journal()
                # Cached blocks may still have what was scrubbed.
                connection.execute("PRAGMA shrink_memory")
                connection.execute("BEGIN IMMEDIATE")
            changed = connection.executemany(statement, rows).rowcount
        except sqlite3.Error as error:
            raise self.explain(error) from None
        if changed != len(rows):
            raise self.give_up("a row is missing")

    def _check_content(self, key: int, checksum: int, content: object) -> bytes:
        if not isinstance(content, bytes) or _compute_checksum(key, content) != checksum:
            raise self.give_up("the checksum of a page differs")
        return content

    def _measure_journal(self) -> int:
        try:
            return self._journal.stat().st_size
        except OSError as error:
            raise self.explain(error) from None

    def _wait_for_sync(self) -> None:
        if self._syncing is not None:
            self._syncing.join()


def _compute_checksum(key: int, content: bytes) -> int:
    """Return a checksum that also fails for another key's content. Its start value has only 32 bits."""
    return crc32(content, key & 0xFFFFFFFF)
