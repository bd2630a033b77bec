"""A fault in a real node's files, which works in any region."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path


@contextmanager
def unusable_lock(data: Path) -> Iterator[None]:
    """Let a node exit at each start, because a folder is in the place of its lock file."""
    lock = data / "node.lock"
    lock.unlink()
    lock.mkdir()
    try:
        yield
    finally:
        # The cluster may have been deleted.
        with suppress(FileNotFoundError):
            lock.rmdir()
