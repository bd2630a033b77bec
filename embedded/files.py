"""File helpers: atomic writes, locks and permissions. Standard library only."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import shutil
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.errors import SetupError

if TYPE_CHECKING:
    from collections.abc import Iterator

# The name prefix of a folder that is still being filled.
UNFINISHED = ".unfinished-"


def write_atomically(path: Path, text: str, *, mode: int = 0o644) -> None:
    """Write a file so that readers see either the old or the new content, even after a crash."""
    handle, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with os.fdopen(handle, "w", encoding="utf-8") as stream:
            stream.write(text)
            stream.flush()
            os.fsync(stream.fileno())
        Path(temporary).chmod(mode)
        Path(temporary).replace(path)
    except BaseException:
        Path(temporary).unlink(missing_ok=True)
        raise


def digest(*parts: bytes) -> str:
    """Return a short hash of this content."""
    combined = hashlib.sha256()
    for part in parts:
        combined.update(hashlib.sha256(part).digest())
    return combined.hexdigest()[:20]


@contextlib.contextmanager
def file_lock(path: Path, busy_message: str | None = None) -> Iterator[None]:
    """Hold an exclusive lock on a file or folder. The kernel releases it when the process exits.

    Wait if it is already locked or, with `busy_message`, raise that message as a SetupError.
    """
    flags = os.O_RDONLY if path.is_dir() else os.O_RDWR | os.O_CREAT
    handle = os.open(path, flags | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | (fcntl.LOCK_NB if busy_message else 0))
        yield
    except BlockingIOError:
        raise SetupError(busy_message or "") from None
    finally:
        os.close(handle)


def drop_unfinished(folder: Path) -> None:
    """Delete what killed runs left in a cache folder. The caller must hold the folder's lock."""
    for path in folder.glob(f"{UNFINISHED}*"):
        shutil.rmtree(path)


def create_readable_folder(folder: Path) -> None:
    """Create a folder that every user can read, regardless of the umask."""
    folder.mkdir(exist_ok=True)
    folder.chmod(0o755)


def make_world_readable(folder: Path) -> None:
    """Make a tree readable by all users and writable only by its owner.

    Files in bin folders become executable, because some installers drop that bit.
    """
    folder.chmod(0o755)
    for path in folder.rglob("*"):
        if path.is_symlink():
            continue
        runnable = path.is_dir() or path.parent.name == "bin" or path.stat().st_mode & 0o100
        path.chmod(0o755 if runnable else 0o644)
