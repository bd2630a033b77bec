"""Limits the time of a query, and moves a long one out of the view's thread (docs/adr/0058-scans-and-pace.md)."""

from __future__ import annotations

import asyncio
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, TypeVar

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.history.tables.database import connect_reader

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_Result = TypeVar("_Result")

# Both are CPU times, so that a busy machine makes an answer slow, but not impossible.
_TURN_SECONDS: Final = 0.025
_MAX_SECONDS: Final = 3.0
_STEPS_BETWEEN_CHECKS: Final = 5000
# In the second thread, each check has to wait for the interpreter's lock.
_STEPS_BETWEEN_SCAN_CHECKS: Final = 200_000
# An erasure can only empty the write-ahead log while nobody reads, so a pause follows each scan.
_PAUSE_SHARE: Final = 0.1
_RESPONSE_SECONDS: Final = 10.0


class TooBroad(Refused):
    """A query has used up its time."""

    def __init__(self) -> None:
        detail = f"The search takes more than {_MAX_SECONDS:.0f} s. Narrow it down, such as by process, state or time."
        super().__init__(detail, HTTPStatus.UNPROCESSABLE_ENTITY, "TOO_BROAD")


@contextmanager
def limiting_time(*databases: sqlite3.Connection, seconds: float | None = None) -> Iterator[None]:
    """Raise `TooBroad` if the block's queries take too long. It must not await anything."""
    deadline = time.thread_time() + (_MAX_SECONDS if seconds is None else seconds)
    with _interrupting(databases, lambda: time.thread_time() > deadline, _STEPS_BETWEEN_CHECKS):
        yield


@contextmanager
def _interrupting(databases: tuple[sqlite3.Connection, ...], is_over: Callable[[], bool], steps: int) -> Iterator[None]:
    for database in databases:
        database.set_progress_handler(is_over, steps)
    try:
        yield
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode != sqlite3.SQLITE_INTERRUPT:
            raise
        raise TooBroad from None
    finally:
        for database in databases:
            database.set_progress_handler(None, 0)


class Scans:
    """Runs the queries that have overrun their turn, one at a time, in a second thread."""

    _loop: asyncio.AbstractEventLoop

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        (self._file,) = database.execute("SELECT file FROM pragma_database_list WHERE name = 'main'").fetchone()
        self._thread = ThreadPoolExecutor(1, "scan")
        self._running = asyncio.Lock()
        self._paused_until = 0.0

    async def run(self, read: Callable[[sqlite3.Connection], _Result]) -> _Result:
        """Return the result of a function that only reads, and that may be called twice. Raises `TooBroad`."""
        if not self._file:
            # A database in memory has no second connection.
            return self._read_in_turn(read)
        with suppress(TooBroad), limiting_time(self._database, seconds=_TURN_SECONDS):
            return read(self._database)
        self._loop = asyncio.get_running_loop()
        async with self._running:
            await asyncio.sleep(self._paused_until - time.monotonic())
            # Otherwise, scans that follow each other would let the write-ahead log grow without end.
            with suppress(sqlite3.OperationalError):
                self._database.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()
            is_abandoned = threading.Event()
            try:
                return await self._loop.run_in_executor(self._thread, self._scan, read, is_abandoned)
            finally:
                is_abandoned.set()

    def call_back(self, read: Callable[[sqlite3.Connection], _Result]) -> _Result:
        """From a scan, run a function in the view's own thread and with its connection."""

        async def take_turn() -> _Result:
            return self._read_in_turn(read)

        return asyncio.run_coroutine_threadsafe(take_turn(), self._loop).result(_RESPONSE_SECONDS)

    def _read_in_turn(self, read: Callable[[sqlite3.Connection], _Result]) -> _Result:
        with limiting_time(self._database):
            return read(self._database)

    def _scan(self, read: Callable[[sqlite3.Connection], _Result], is_abandoned: threading.Event) -> _Result:
        began_at = time.thread_time()

        def is_over() -> bool:
            return is_abandoned.is_set() or time.thread_time() - began_at > _MAX_SECONDS

        try:
            # A connection that stayed open would keep memory, and pages of erased data.
            with closing(connect_reader(self._file)) as reader:
                # A page, its total and its items must come from one state.
                reader.execute("BEGIN")
                with _interrupting((reader,), is_over, _STEPS_BETWEEN_SCAN_CHECKS):
                    return read(reader)
        finally:
            self._paused_until = time.monotonic() + _PAUSE_SHARE * (time.thread_time() - began_at)
