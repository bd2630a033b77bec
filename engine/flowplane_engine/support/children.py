"""Processes that the node starts must not outlive it."""

from __future__ import annotations

import ctypes
import os
import signal
import sys
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

_PR_SET_PDEATHSIG: Final = 1


def python_command(module: str) -> list[str]:
    """Return the command that runs a module with this process's flags, which decide which packages it finds."""
    flags = {"-S": sys.flags.no_site, "-P": sys.flags.safe_path, "-B": sys.flags.dont_write_bytecode}
    return [sys.executable, *(flag for flag, is_set in flags.items() if is_set), "-m", module]


def exit_with_parent(by_signal: signal.Signals = signal.SIGTERM, *, parent: int = 0) -> Callable[[], None]:
    """Return a `preexec_fn` that makes the child exit whenever this process exits. A child can name its `parent`."""
    parent, prctl = parent or os.getpid(), ctypes.CDLL(None).prctl

    def prepare() -> None:
        prctl(_PR_SET_PDEATHSIG, by_signal)
        if os.getppid() != parent:
            os._exit(1)

    return prepare
