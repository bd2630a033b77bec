"""Atomic file writes, and file locks that are released when their holder exits."""

from __future__ import annotations

import errno
import fcntl
import json
import os
import shutil
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, cast

from provisioning.errors import RegionDiskUnusable, RegionUnreachable

# A lock is held for one engine start at most. A caller that times out retries in a later reconciliation.
LOCK_WAIT_SECONDS = 3.0
LOCK_POLL_SECONDS = 0.05
LOG_TAIL_BYTES = 65536
# Errors from a full, read-only or broken disk.
DISK_ERRORS = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO})


@contextmanager
def translate_os_errors() -> Iterator[None]:
    """Convert any `OSError` in a backend call to `RegionUnreachable`, so that the call is retried."""
    try:
        yield
    except OSError as error:
        problem = "The region's disk cannot be used" if error.errno in DISK_ERRORS else "System error in the region"
        kind = RegionDiskUnusable if error.errno in DISK_ERRORS else RegionUnreachable
        raise kind(
            f"{problem}: {error.strerror or 'no reason given'}. Flowplane keeps retrying until this is fixed.",
            internal=repr(error),
        ) from error


def write_atomically(path: Path, content: bytes, *, mode: int = 0o600, owner: tuple[int, int] | None = None) -> None:
    """Replace a file so that readers see either the old or the new content.

    There is no fsync, so a new file may be empty after a power failure. Readers treat an empty file as missing.
    """
    descriptor, name = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            os.fchmod(file.fileno(), mode)
            if owner is not None:
                os.fchown(file.fileno(), *owner)
        Path(name).replace(path)
    except BaseException:
        Path(name).unlink(missing_ok=True)
        raise


def write_json(path: Path, content: Mapping[str, Any], *, is_durable: bool = False) -> None:
    """Replace a JSON file atomically. With `is_durable`, also fsync it so that it survives a power failure."""
    write_atomically(path, json.dumps(content).encode())
    if is_durable:
        for written in (path, path.parent):
            _flush(written)


def tail(path: Path) -> bytes:
    """Return the end of a log, or b"" if it is missing. Follows no symlink: the engine user may own the folder."""
    with suppress(OSError):
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW)
        with os.fdopen(descriptor, "rb") as file:
            file.seek(max(0, os.fstat(descriptor).st_size - LOG_TAIL_BYTES))
            return file.read(LOG_TAIL_BYTES)
    return b""


def remove(path: Path) -> None:
    """Delete a folder or file if it exists, without following symlinks. Safe to repeat after an interruption."""
    if path.is_symlink() or path.is_file():
        path.unlink()
    elif path.exists():
        shutil.rmtree(path)


def _flush(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def read_json(path: Path) -> dict[str, Any]:
    """Return a file's JSON object, or {} if the file is missing or empty.

    Raises:
        RegionUnreachable: the file exists but cannot be read, so the cluster's state is unknown.
    """
    try:
        content = json.loads(path.read_bytes() or b"{}")
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        raise RegionUnreachable(
            "An engine's state file in the region cannot be read.", internal=f"{path}: {error!r}"
        ) from error
    return cast("dict[str, Any]", content)


@contextmanager
def exclusive_lock(path: Path, *, wait_seconds: float = LOCK_WAIT_SECONDS) -> Iterator[int]:
    """Lock a file and yield its descriptor. The kernel releases the lock if the process exits.

    Raises:
        RegionUnreachable: the lock was not released within `wait_seconds`.
    """
    with open_lock(path) as descriptor:
        _acquire(descriptor, path, time.monotonic() + wait_seconds)
        yield descriptor


@contextmanager
def open_lock(path: Path) -> Iterator[int]:
    try:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise RegionUnreachable("The region's folder cannot be used.", internal=f"{path}: {error!r}") from error
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _acquire(descriptor: int, path: Path, deadline: float) -> None:
    while True:
        with suppress(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return
        if time.monotonic() >= deadline:
            raise RegionUnreachable(
                "Another control plane worker is busy with this engine.", internal=f"{path} is locked"
            )
        time.sleep(LOCK_POLL_SECONDS)
