"""Measurements over time, their table, and the comparison of the last quarter with the second."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from statistics import fmean

from tools.bench.engine_inside.figures import Figure

MAX_GROWTH = 1.1
HEADER = (
    "| minute | orders a second | start p50, p99 (ms) | slowest search (ms) | history's lag (s) "
    "| memory of each node (MB) | disk (MB) | open files | log (MB) | backup store (MB) |\n" + "|---" * 10 + "|"
)


@dataclass(frozen=True, slots=True)
class Sample:
    """The cluster at one time. Each of the first three sequences has a value for each node.

    Attributes:
        start_seconds: the latencies of the starts since the previous sample.
        search_seconds, lag_seconds: None if the search has failed.
    """

    elapsed_seconds: float
    memory_mb: Sequence[float]
    disk_mb: Sequence[float]
    open_files: Sequence[float]
    log_mb: float = 0
    store_mb: float = 0
    start_seconds: Sequence[float] = ()
    search_seconds: float | None = None
    lag_seconds: float | None = None


def format_row(samples: Sequence[Sample], seconds: float) -> str:
    """Return one row of the table, for the samples of so many seconds."""
    last = samples[-1]
    starts = sorted(value for sample in samples for value in sample.start_seconds)
    latency = "none"
    if starts:
        latency = f"{starts[len(starts) // 2] * 1000:.0f}, {starts[int(len(starts) * 0.99)] * 1000:.0f}"
    cells = [
        f"{last.elapsed_seconds / 60:.1f}",
        f"{len(starts) / seconds:.0f}",
        latency,
        _format_worst([sample.search_seconds for sample in samples], 1000),
        _format_worst([sample.lag_seconds for sample in samples], 1),
        *(", ".join(f"{it:.0f}" for it in values) for values in (last.memory_mb, last.disk_mb, last.open_files)),
        f"{last.log_mb:.0f}",
        f"{last.store_mb:.0f}",
    ]
    return f"| {' | '.join(cells)} |"


def _format_worst(values: Sequence[float | None], factor: int) -> str:
    known = [value for value in values if value is not None]
    if len(known) < len(values):
        return "no answer"
    return f"{max(known) * factor:.1f}"


def compare_quarters(samples: Sequence[Sample], seconds: float) -> list[Figure]:
    """Compare means, because the values rise and fall with each snapshot and each cleanup."""
    second = [it for it in samples if seconds / 4 <= it.elapsed_seconds < seconds / 2]
    last = [it for it in samples if seconds * 3 / 4 <= it.elapsed_seconds]

    def compare(what: str, unit: str, read: Callable[[Sample], float]) -> Figure:
        if not second or not last:
            return Figure(what, float("inf"), MAX_GROWTH, "x", "one of the two quarters has no measurement")
        earlier = fmean(map(read, second))
        later = fmean(map(read, last))
        method = f"{later:,.0f} {unit} in the last quarter, {earlier:,.0f} in the second"
        return Figure(what, later / earlier if earlier else float("inf"), MAX_GROWTH, "x", method)

    return [
        compare("memory of all nodes", "MB", lambda it: sum(it.memory_mb)),
        compare("memory of node 0, which never restarts", "MB", lambda it: it.memory_mb[0]),
        compare("disk of all nodes", "MB", lambda it: sum(it.disk_mb)),
        compare("size of the backup store", "MB", lambda it: it.store_mb),
        compare("open files of all nodes", "files", lambda it: sum(it.open_files)),
        compare("open files of node 0", "files", lambda it: it.open_files[0]),
    ]
