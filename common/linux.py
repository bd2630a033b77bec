"""What Flowplane needs of Linux. Standard library only, because setup uses it before anything is installed.

A Python that was built for old systems, such as conda-forge's, lacks `os.pidfd_open`, so the C library makes the calls.
"""

from __future__ import annotations

import ctypes
import os
import sys
from functools import cache

# These numbers are the same on x86-64 and arm64.
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434


def require_linux() -> None:
    """On another system, exit with one line that says what to do instead."""
    if sys.platform != "linux":
        way = "WSL 2" if sys.platform in ("win32", "cygwin", "msys") else "a Linux container"
        sys.exit(f"Flowplane needs Linux: run it in {way}. docs/start/demo.md shows how, under 'macOS and Windows'.")


def open_pidfd(pid: int) -> int:
    """Return a descriptor that refers to this process, and never to a later one. Raises `ProcessLookupError`."""
    return _call(_PIDFD_OPEN, pid, 0)


def signal_pidfd(descriptor: int, number: int) -> None:
    """Send a signal to a descriptor's process. Raises `ProcessLookupError`."""
    _call(_PIDFD_SEND_SIGNAL, descriptor, number, 0, 0)


@cache
def _load_c_library() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _call(*arguments: int) -> int:
    result: int = _load_c_library().syscall(*map(ctypes.c_long, arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
