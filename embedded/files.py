"""Small certainties about files: whole or not there, one holder at a time. Standard library only."""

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

# Begins the name of a folder that is still being filled.
UNFINISHED = ".unfinished-"


def write_whole(path: Path, text: str, *, mode: int = 0o644) -> None:
    """Write a file so that a reader, or a crash, sees the old one or the new one and nothing between."""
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
    """Return a short name for this content."""
    whole = hashlib.sha256()
    for part in parts:
        whole.update(hashlib.sha256(part).digest())
    return whole.hexdigest()[:20]


@contextlib.contextmanager
def alone(path: Path, refusal: str | None = None) -> Iterator[None]:
    """Hold the lock on this file or folder; the kernel drops it when we die.

    Waits for another holder, unless there is a `refusal`, which is then raised as SetupError.
    """
    flags = os.O_RDONLY if path.is_dir() else os.O_RDWR | os.O_CREAT
    handle = os.open(path, flags | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | (fcntl.LOCK_NB if refusal else 0))
        yield
    except BlockingIOError:
        raise SetupError(refusal or "") from None
    finally:
        os.close(handle)


def drop_unfinished(folder: Path) -> None:
    """Remove what killed runs have left in a folder of the cache. The caller holds its lock."""
    for leftover in folder.glob(f"{UNFINISHED}*"):
        shutil.rmtree(leftover)


def make_open_folder(folder: Path) -> None:
    """Make a folder that every user may read, whatever the mask of this one."""
    folder.mkdir(exist_ok=True)
    folder.chmod(0o755)


def open_to_all(folder: Path) -> None:
    """Let everybody read, and run what lies in a bin folder (some installers drop that bit); only the owner writes."""
    folder.chmod(0o755)
    for path in folder.rglob("*"):
        if path.is_symlink():
            continue
        runnable = path.is_dir() or path.parent.name == "bin" or path.stat().st_mode & 0o100
        path.chmod(0o755 if runnable else 0o644)
