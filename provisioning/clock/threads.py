"""The threads that run periodic jobs. Each keeps one database connection, so there are as few as the work allows."""

from __future__ import annotations

import threading
from collections.abc import Callable

from django.db import close_old_connections, connection

# A thread that has had no work for this long ends, and closes its connection.
IDLE_SECONDS = 60.0


class JobThreads:
    """A thread calls `run_next` until that returns False, and then waits until it is woken."""

    def __init__(self, run_next: Callable[[], bool], limit: int) -> None:
        self._run_next = run_next
        self._limit = limit
        self._lock = threading.Lock()
        self._threads: set[threading.Thread] = set()
        # The last one is woken first, so that the others stay idle and end.
        self._idle: list[threading.Event] = []
        self._is_closed = False

    @property
    def is_any_awake(self) -> bool:
        """Whether a thread will look for further work by itself."""
        with self._lock:
            return len(self._threads) > len(self._idle)

    def wake_one(self) -> None:
        """Wake an idle thread, or start one if the limit allows that."""
        with self._lock:
            if self._idle:
                self._idle.pop().set()
            elif len(self._threads) < self._limit:
                # A daemon, because a job's work is claimed in the database and may be cut off at any point.
                thread = threading.Thread(target=self._work, name="periodic-job", daemon=True)
                self._threads.add(thread)
                thread.start()

    def abandon(self, thread: threading.Thread) -> None:
        """Free the place of a hung thread. If it ever returns, it ends."""
        with self._lock:
            self._threads.discard(thread)

    def close(self) -> list[threading.Thread]:
        """Let all threads end after their present work, and return them."""
        with self._lock:
            self._is_closed = True
            while self._idle:
                self._idle.pop().set()
            return list(self._threads)

    def _work(self) -> None:
        thread = threading.current_thread()
        try:
            while True:
                # The next statement then checks whether the connection has survived the pause.
                close_old_connections()
                while thread in self._threads and self._run_next():
                    if connection.errors_occurred and thread in self._threads:
                        close_old_connections()
                if thread not in self._threads or not self._wait():
                    return
        finally:
            connection.close()
            self.abandon(thread)

    def _wait(self) -> bool:
        """Return whether the thread was woken for further work."""
        wake = threading.Event()
        with self._lock:
            if self._is_closed:
                return False
            self._idle.append(wake)
        wake.wait(IDLE_SECONDS)
        with self._lock:
            if wake in self._idle:
                self._idle.remove(wake)
                return False
            return not self._is_closed
