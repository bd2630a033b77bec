"""The build cache: folders named by a digest of their inputs."""

from __future__ import annotations

import contextlib
import shutil
import time
from pathlib import Path
from tempfile import mkdtemp
from typing import TYPE_CHECKING

from embedded.files import digest, file_lock
from tools.testbed.steps import step

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

KEPT_SECONDS = 24 * 3600


def build_cached(cache: Path, name: str, inputs: Iterable[bytes], build: Callable[[Path], None]) -> Path:
    """Return the cached folder for these inputs, calling `build` to fill it on a miss. Builds run one at a time."""
    root = cache / "testbed"
    root.mkdir(parents=True, exist_ok=True)
    folder = root / f"{name}-{digest(*inputs)}"
    if folder.exists():
        return folder
    with file_lock(root):
        if folder.exists():
            return folder
        for stale in root.glob(".unfinished-*"):
            _remove(stale)
        unfinished = Path(mkdtemp(dir=root, prefix=".unfinished-"))
        try:
            with step(f"built {folder.name} in {root}"):
                build(unfinished)
            unfinished.chmod(0o755)
            unfinished.rename(folder)
        finally:
            _remove(unfinished)
    return folder


def drop_superseded(folder: Path) -> None:
    """Delete other versions of a large cached folder. Those of the last day stay, for other checkouts."""
    folder.touch()
    name = folder.name.rpartition("-")[0]
    for other in folder.parent.glob(f"{name}-*"):
        with contextlib.suppress(FileNotFoundError):
            if other.stat().st_mtime < time.time() - KEPT_SECONDS:
                # The rename keeps a half-deleted folder from counting as built.
                _remove(other.rename(other.with_name(f".unfinished-{other.name}")))


def read_files(folder: Path) -> list[bytes]:
    """Return the names and contents of all files under a folder, in a stable order."""
    found: list[bytes] = []
    for path in sorted(folder.rglob("*")):
        if path.is_file():
            found += [str(path.relative_to(folder)).encode(), path.read_bytes()]
    return found


def _remove(folder: Path) -> None:
    """Delete a folder, including read-only copies of the Go module cache."""
    for path in (folder, *folder.rglob("*")):
        if path.is_dir() and not path.is_symlink():
            with contextlib.suppress(OSError):
                path.chmod(0o755)
    shutil.rmtree(folder, ignore_errors=True)
