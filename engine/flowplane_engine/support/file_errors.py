"""Tells a file that is lost from one that cannot be used now, such as for lack of descriptors or permissions."""

from __future__ import annotations

import errno
import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.exit_codes import Problem

if TYPE_CHECKING:
    from collections.abc import Iterator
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


@contextmanager
def ignoring_lost_file(*parse_errors: type[Exception]) -> Iterator[None]:
    """Suppress the errors of a missing or damaged file, but not those after which an intact file would be replaced."""
    try:
        yield
    except parse_errors:
        pass
    except OSError as error:
        if not is_file_lost(error):
            raise


def list_folder(folder: Path) -> list[Path]:
    """Return a folder's entries, or none if it is lost. `Path.glob` would also return none for other errors."""
    with ignoring_lost_file():
        return list(folder.iterdir())
    return []


def check_access(folder: Path) -> None:
    """Raise `OSError` unless this process may read and write everything in a folder."""
    for path in list_folder(folder):
        if not os.access(path, os.R_OK | os.W_OK) and path.exists():
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
        if path.is_dir():
            check_access(path)
