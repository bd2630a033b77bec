"""Asks the kernel which pages of a file are in memory only."""

import ctypes
import os

_CACHESTAT = 451
_libc = ctypes.CDLL(None, use_errno=True)


def unwritten_pages(path):
    """Count the pages that a power failure would lose now. Needs Linux 6.5."""
    everything = (ctypes.c_uint64 * 2)(0, 0)
    found = (ctypes.c_uint64 * 5)()
    file = os.open(path, os.O_RDONLY)
    try:
        if _libc.syscall(_CACHESTAT, file, everything, found, 0):
            raise OSError(ctypes.get_errno(), "cachestat failed")
    finally:
        os.close(file)
    _, dirty, writeback, _, _ = found
    return dirty + writeback
