"""Limits the time of a query, and moves a long one out of the view's thread.

Design: docs/design/view.md#scans-and-pacing
"""

from __future__ import annotations

import asyncio
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, asynccontextmanager, closing, contextmanager, suppress
from contextvars import Context
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.messages import MAX_READ_SECONDS
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.fair_lock import FairLock
from flowplane_engine.view.history.tables.database import add_functions
from flowplane_engine.view.history.tables.readers import find_file, open_reader, using_readers

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Hashable, Iterable, Iterator, Sequence


# These are CPU times, so that a busy machine makes an answer slow, but not impossible.
_TURN_SECONDS: Final = 0.025
_SHORT_SCAN_SECONDS: Final = 0.25
_MAX_SECONDS: Final = 3.0
_STEPS_BETWEEN_CHECKS: Final = 5000
# In another thread, each check has to wait for the interpreter's lock.
_STEPS_BETWEEN_SCAN_CHECKS: Final = 200_000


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
    """Gives a query up to three attempts: a turn of the view's thread, a short scan, and a long scan.

    Each stage runs one query at a time, and alternates between their kinds. So a query never waits for a longer one.
    """

    _loop: asyncio.AbstractEventLoop

    def __init__(
        self,
        database: sqlite3.Connection,
        list_others: Callable[[], Sequence[sqlite3.Connection]] = tuple,
        extensions: Sequence[Callable[[sqlite3.Connection], object]] = (),
    ) -> None:
        """`list_others` returns the view's other files. `extensions` add SQL functions to each reader."""
        self._database = database
        self._list_others = list_others
        self._extensions = (add_functions, *extensions)
        self._file = find_file(database)
        self._threads = ThreadPoolExecutor(2, "scan")
        self._turns = FairLock()
        self._short_scans = FairLock()
        self._long_scans = FairLock()

    async def run[Result](
        self, read: Callable[[sqlite3.Connection], Result], kind: Hashable = "", seconds: float | None = None
    ) -> Result:
        """Return the result of a function that only reads, and that may be called again.

        Raises:
            TooBroad: its last attempt has used `seconds` of CPU time, by default those of a client's search.
        """
        if not self._file:
            # A database in memory has no second connection.
            return self._read_in_turn(read, seconds)
        self._loop = asyncio.get_running_loop()
        async with self._turns.holding(kind):
            # Queries that have woken together must line up here, or all would run in one turn of the loop.
            await asyncio.sleep(0)
            with suppress(TooBroad):
                return self._read_in_turn(read, _TURN_SECONDS)
        async with self._short_scans.holding(kind):
            self._empty_log()
            with suppress(TooBroad):
                return await self._scan_in_thread(read, _SHORT_SCAN_SECONDS)
        async with self._long_scans.holding(kind):
            async with self._short_scans.holding(None):
                self._empty_log()
            return await self._scan_in_thread(read, seconds or _MAX_SECONDS)

    async def run_steps(self, steps: Iterable[None], kind: Hashable) -> None:
        """Do work in the view's thread that may write. Each of its steps takes a turn."""
        remaining = iter(steps)
        while True:
            async with self._turns.holding(kind):
                await asyncio.sleep(0)
                try:
                    next(remaining)
                except StopIteration:
                    return

    @asynccontextmanager
    async def pausing(self) -> AsyncIterator[None]:
        """Run no scan during the block. The file cannot shrink or be rewritten while one reads it."""
        async with self._long_scans.holding(None), self._short_scans.holding(None):
            yield

    def call_back[Result](self, read: Callable[[sqlite3.Connection], Result]) -> Result:
        """From a scan, run a function in the view's own thread and with its connection."""

        async def take_turn() -> Result:
            return self._read_in_turn(read)

        # The task must not inherit this thread's readers.
        return Context().run(asyncio.run_coroutine_threadsafe, take_turn(), self._loop).result(MAX_READ_SECONDS)

    def _read_in_turn[Result](
        self, read: Callable[[sqlite3.Connection], Result], seconds: float | None = None
    ) -> Result:
        with limiting_time(self._database, *self._list_others(), seconds=seconds):
            return read(self._database)

    def _empty_log(self) -> None:
        """Scans that follow each other would otherwise let the write-ahead log grow without end."""
        for database in (self._database, *self._list_others()):
            with suppress(sqlite3.OperationalError):
                database.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()

    async def _scan_in_thread[Result](self, read: Callable[[sqlite3.Connection], Result], seconds: float) -> Result:
        is_abandoned = threading.Event()
        readers = {}
        # Connections that stayed open would keep memory, and pages of erased data.
        with ExitStack() as opening:
            for database in (self._database, *self._list_others()):
                readers[database] = opening.enter_context(closing(open_reader(database)))
                for extend in self._extensions:
                    extend(readers[database])
            opened = opening.pop_all()

        def scan() -> Result:
            deadline = time.thread_time() + seconds

            def is_over() -> bool:
                return is_abandoned.is_set() or time.thread_time() > deadline

            with (
                opened,
                using_readers(readers),
                _interrupting((*readers.values(),), is_over, _STEPS_BETWEEN_SCAN_CHECKS),
            ):
                return read(readers[self._database])

        scanning = self._loop.run_in_executor(self._threads, scan)
        try:
            return await asyncio.shield(scanning)
        except asyncio.CancelledError:
            is_abandoned.set()
            # Whoever gets the lock next relies on the readers being closed.
            await asyncio.gather(scanning, return_exceptions=True)
            raise
