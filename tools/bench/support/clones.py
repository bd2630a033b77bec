"""Fresh clones of this repository, for benchmarks that compare two commits."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.processes import run
from embedded.setup import CHECKOUT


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
