"""Fresh clones of this repository, for benchmarks that compare two commits."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.errors import SetupError
from embedded.processes import run
from embedded.setup import CHECKOUT

_OLDER_PYTHONS = ("python3.12", "python3.11")


def choose_python(checkout: Path) -> str:
    """Return a Python on which a commit runs. Raises `SetupError`."""
    if '<3.13"' not in (checkout / "engine/pyproject.toml").read_text(encoding="utf-8"):
        return sys.executable
    return find_earlier_python(checkout)


def find_earlier_python(checkout: Path) -> str:
    """Return a Python on which every release up to 0.5.0 runs. Raises `SetupError`."""
    for name, folder in product(_OLDER_PYTHONS, os.get_exec_path()):
        path = shutil.which(name, path=folder)
        # A version manager has a program for each name, which fails unless that version is chosen.
        if path and subprocess.run([path, "--version"], cwd=checkout, capture_output=True, check=False).returncode == 0:
            return path
    raise SetupError(f"The earlier release needs {' or '.join(_OLDER_PYTHONS)} on the PATH.")


@contextmanager
def fresh_clone(commit: str) -> Iterator[Path]:
    """Yield a clone at this commit. Its parent folder is temporary too, and can hold state and caches."""
    with TemporaryDirectory() as folder:
        # The service user must reach the state and the cache.
        Path(folder).chmod(0o755)
        clone = Path(folder, "clone")
        run(["git", "clone", CHECKOUT, clone], purpose="Cloning")
        run(["git", "checkout", commit], purpose=f"Checking out {commit}", cwd=clone)
        yield clone
