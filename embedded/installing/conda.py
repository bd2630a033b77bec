"""The lock file of programs from conda-forge, and their folders in the cache."""

from __future__ import annotations

import os
import platform
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from embedded.errors import SetupError
from embedded.files import UNFINISHED, create_readable_folder, digest, drop_unfinished, file_lock, make_world_readable
from embedded.processes import run
from embedded.setup import CHECKOUT

LOCK = CHECKOUT / "requirements" / "programs.lock"
# A processor -> conda's name for it.
PLATFORMS = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}


class LockedPackage(NamedTuple):
    """A line of the lock: one of the packages that a program needs on a platform."""

    program: str
    platform: str
    subdir: str
    name: str
    version: str
    build: str
    extension: str
    sha256: str


def read_lock(lock: Path) -> list[LockedPackage]:
    """Return all lines of a lock file."""
    lines = lock.read_text(encoding="ascii").splitlines()
    return [LockedPackage(*line.split()) for line in lines if line and not line.startswith("#")]


def find_packages(program: str, lock: Path = LOCK) -> list[LockedPackage]:
    """Return the packages of a program for this machine, or none if it is not locked."""
    wanted = program, PLATFORMS.get(platform.machine())
    return [package for package in read_lock(lock) if (package.program, package.platform) == wanted]


def provide_prefix(cache: Path, program: str, lock: Path = LOCK, *, used_at: Path | None = None) -> Path:
    """Return a folder that every user can read, with the program in its `bin`. It is installed the first time.

    `used_at` is the path that the folder has when the program runs, if it is copied into an image.

    Raises:
        SetupError: the program is not locked for this machine, cannot be downloaded, or has another hash.
    """
    if not (packages := find_packages(program, lock)):
        raise SetupError(
            f"The lock file has no {program} for {platform.machine()}. In a checkout, `make lock-programs` adds it."
        )
    parent = cache / program
    # Some installed files contain their folder's path, so a cache that has moved gets a new installation.
    prefix = parent / digest(bytes(used_at or parent), *(package.sha256.encode() for package in packages))
    create_readable_folder(parent)
    with file_lock(parent):
        if not prefix.exists():
            drop_unfinished(parent)
            print(f"Installing {program} from conda-forge\n", end="", file=sys.stderr, flush=True)
            with TemporaryDirectory(dir=parent, prefix=UNFINISHED) as scratch:
                # In a process of its own, because the library's threads would stay, and cannot be interrupted.
                argv = [sys.executable, "-m", "embedded.installing.conda_forge", "install", str(lock), program, scratch]
                env = {**os.environ, "PYTHONPATH": str(CHECKOUT)}
                run([*argv, used_at or prefix], purpose=f"Installing {program} from conda-forge", cwd=CHECKOUT, env=env)
                make_world_readable(Path(scratch, "prefix"))
                Path(scratch, "prefix").rename(prefix)
    return prefix
