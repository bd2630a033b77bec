"""Run code that may kill its own process."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable


def is_killed_during(work: Callable[[], object]) -> bool:
    """Run `work` in a child process, and return whether the child was killed. It must not raise."""
    child = os.fork()
    if child == 0:
        failed = 1
        try:
            work()
            failed = 0
        finally:
            os._exit(failed)  # otherwise the child would continue as a second test run
    _, status = os.waitpid(child, 0)
    if os.WIFEXITED(status):
        assert os.WEXITSTATUS(status) == 0, "the child process raised an exception"
        return False
    assert os.WTERMSIG(status) == signal.SIGKILL
    return True
