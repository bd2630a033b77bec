"""Changes of files that survive a power failure."""

from __future__ import annotations

import mmap
import os
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


def sync(path: Path | str) -> None:
    """Return once a file's content, or a folder's list of names, is on the disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def sync_tree(folder: Path) -> None:
    """Return once a folder and all below it is on the disk."""
    for path in (*folder.rglob("*"), folder):
        sync(path)


def rename_durably(old: Path, new: Path) -> None:
    """Rename a file or folder."""
    old.replace(new)
    sync(new.parent)


def write_durably(path: Path, content: bytes) -> None:
    """Write a file atomically."""
    unfinished = path.with_suffix(".new")
    unfinished.write_bytes(content)
    sync(unfinished)
    rename_durably(unfinished, path)


def map_file(path: Path, size: int) -> mmap.mmap:
    """Map the first bytes of a file into memory. What the file lacks is filled with zeros."""
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    try:
        # Write real bytes: filling a sparse file through mmap would crash the process on a full disk.
        os.write(file, bytes(max(size - os.fstat(file).st_size, 0)))
        return mmap.mmap(file, size)
    finally:
        os.close(file)


def write_privately(path: Path, content: bytes) -> None:
    """Write a file atomically that only this user may read."""
    path.with_suffix(".new").touch(0o600)
    write_durably(path, content)
