"""With BENCH_SIZE=tiny, a benchmark does very little of each part. That shows that it works, and measures nothing."""

import os
from typing import TypeVar

_Size = TypeVar("_Size")


def sized(full: _Size, *, tiny: _Size) -> _Size:
    """Return the amount of work for this run. The environment also reaches the processes that a benchmark starts."""
    if os.environ.get("BENCH_SIZE") == "tiny":
        return tiny
    return full
