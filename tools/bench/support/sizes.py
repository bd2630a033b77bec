"""With BENCH_SIZE=tiny, a benchmark does very little of each part. That shows that it works, and measures nothing."""

import os


def sized[Size](full: Size, *, tiny: Size) -> Size:
    """Return the amount of work for this run. The environment also reaches the processes that a benchmark starts."""
    if os.environ.get("BENCH_SIZE") == "tiny":
        return tiny
    return full
