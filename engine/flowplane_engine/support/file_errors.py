"""Tells a file that is lost from one that cannot be used now, such as for lack of descriptors or permissions."""

from __future__ import annotations

import errno
import os
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.exit_codes import Problem

if TYPE_CHECKING:
    from pathlib import Path

# File systems report a failed checksum as EBADMSG, and a broken structure as EUCLEAN.
_LOST: Final = frozenset({errno.EIO, errno.EBADMSG, errno.EUCLEAN, errno.ENOENT, errno.EISDIR, errno.ENOTDIR})
_LACKS: Final = {
    **dict.fromkeys((errno.ENOSPC, errno.EDQUOT), Problem.DISK_FULL),
    **dict.fromkeys((errno.EACCES, errno.EPERM, errno.EROFS), Problem.FOLDER_NOT_WRITABLE),
    **dict.fromkeys((errno.EMFILE, errno.ENFILE, errno.EAGAIN, errno.ENOLCK, errno.EFBIG), Problem.LACKS_RESOURCES),
    errno.ENOMEM: Problem.OUT_OF_MEMORY,
}


def is_file_lost(error: OSError) -> bool:
    """Return whether the file is missing or damaged. Any other error, also an unknown one, says nothing about it."""
    return error.errno in _LOST


def find_lack(error: Exception) -> Problem | None:
    """Return what the node lacks, if that is the cause of an error."""
    if isinstance(error, OSError):
        return _LACKS.get(error.errno or 0)
    return None


def read_unless_lost(file: Path) -> bytes:
    """Return a file's content, or nothing if it is lost. Other errors are raised, because it may be intact."""
    try:
        return file.read_bytes()
    except OSError as error:
        if is_file_lost(error):
            return b""
        raise


def list_folder(folder: Path) -> list[Path]:
    """Return a folder's entries, or none if it is lost. `Path.glob` would also return none for other errors."""
    try:
        return list(folder.iterdir())
    except OSError as error:
        if is_file_lost(error):
            return []
        raise


def check_access(folder: Path) -> None:
    """Raise `OSError` unless this process may read and write everything in a folder."""
    for path in list_folder(folder):
        if not os.access(path, os.R_OK | os.W_OK) and path.exists():
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
        if path.is_dir():
            check_access(path)
