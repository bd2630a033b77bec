"""A lock that lets reconciliations run concurrently, but isolates one that may crash the process.

A crash also aborts the other reconciliations in the process. Their leases all expire at once, so without isolation they
would run together again, and collect as many crashes as the cluster that causes them.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from threading import Condition


class SharedLock:
    """A lock with any number of shared holders, or one best-effort exclusive holder."""

    def __init__(self) -> None:
        self._changed = Condition()
        self._shared_holders = 0
        self._is_reserved = False

    @contextmanager
    def shared(self) -> Iterator[None]:
        """Acquire in shared mode. Blocks while another thread holds, or waits for, exclusive mode."""
        with self._changed:
            self._changed.wait_for(lambda: not self._is_reserved)
            self._shared_holders += 1
        try:
            yield
        finally:
            with self._changed:
                self._shared_holders -= 1
                self._changed.notify_all()

    @contextmanager
    def exclusive(self, *, timeout_seconds: float) -> Iterator[None]:
        """Acquire in exclusive mode. After the timeout, proceed even if shared holders remain."""
        with self._changed:
            self._changed.wait_for(lambda: not self._is_reserved)
            self._is_reserved = True
            self._changed.wait_for(lambda: not self._shared_holders, timeout=timeout_seconds)
        try:
            yield
        finally:
            with self._changed:
                self._is_reserved = False
                self._changed.notify_all()
