"""Writes a snapshot in a separate process, so that no caller waits for it.

The process is a fork: it has the state as of that moment, while the node continues. It takes memory for what the
node changes meanwhile, and for each page in which it reads an object, because that changes the count of references.
"""

from __future__ import annotations

import ctypes
import gc
import logging
import os
import signal
import sys
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Callable

logger = logging.getLogger(__name__)

_NICENESS: Final = 10
_PR_SET_PDEATHSIG: Final = 1


class BackgroundWork:
    """A fork of this process that runs one task and exits."""

    def __init__(self, work: Callable[[], None]) -> None:
        """Fork and start the task."""
        self.was_cancelled = False
        self._status: int | None = None
        parent = os.getpid()
        self._pid = os.fork()
        if self._pid == 0:
            _run(work, parent)

    @property
    def has_ended(self) -> bool:
        """Return whether the process has exited, successfully or not."""
        if self._status is None:
            pid, status = os.waitpid(self._pid, os.WNOHANG)
            if pid:
                self._status = status
        return self._status is not None

    @property
    def has_succeeded(self) -> bool:
        """Return whether the process has exited successfully."""
        return self.has_ended and self._status == 0

    def cancel(self) -> None:
        """Kill the process if it is still running."""
        if not self.has_ended:
            self.was_cancelled = True
            os.kill(self._pid, signal.SIGKILL)
            _, self._status = os.waitpid(self._pid, 0)


def _run(work: Callable[[], None], parent: int) -> None:
    """Do the work in the new process, and never return: everything else in memory belongs to the parent."""
    status = 1
    try:
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        if sys.platform.startswith("linux"):
            ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.getppid() == parent:
            # Otherwise this process would keep client connections and locks open after the node closes them.
            os.closerange(3, os.sysconf("SC_OPEN_MAX"))
            # Garbage collection would touch, and so copy, all memory.
            gc.disable()
            os.nice(_NICENESS)
            work()
            status = 0
    except Exception as error:  # noqa: BLE001 - this process has no caller to handle it
        logger.error("background_work_failed reason=%s", describe_failure(error))
    finally:
        os._exit(status)
