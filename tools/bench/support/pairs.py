"""Statistics for interleaved measurements: median ratios, confidence intervals and CPU contention."""

from __future__ import annotations

import random
import statistics
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tools.bench.support.sizes import sized

RESAMPLES = sized(10_000, tiny=100)
# A round is retried, up to `MAX_TRIES` times in all, if tasks waited for a CPU for more than this share of its time.
MAX_STALLED = 0.25
MAX_TRIES = sized(3, tiny=1)


@dataclass(frozen=True)
class Ratio:
    """The median ratio of two sides over all pairs, with its 95 % bootstrap interval."""

    median: float
    low: float
    high: float

    def __str__(self) -> str:
        return f"{self.median:.2f}x ({self.low:.2f} to {self.high:.2f})"


def ratio_of(measured: Sequence[float], baseline: Sequence[float]) -> Ratio:
    """Return the ratio of two sides that were measured in pairs."""
    ratios = [value / other for value, other in zip(measured, baseline, strict=True)]
    rng = random.Random(1)  # the same figures give the same interval
    medians = sorted(statistics.median(rng.choices(ratios, k=len(ratios))) for _ in range(RESAMPLES))
    return Ratio(statistics.median(ratios), percentile(medians, 0.025), percentile(medians, 0.975))


def percentile(values: Sequence[float], share: float) -> float:
    """Return the value below which `share` of the values fall."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))]


def spread(values: Sequence[float], unit: str = "") -> str:
    """Format the median, minimum and maximum."""
    return f"{statistics.median(values):.2f}{unit} ({min(values):.2f} to {max(values):.2f})"


@dataclass
class Stalls:
    """The numbers of rounds with CPU contention that were discarded and that were kept."""

    discarded: int = 0
    kept: int = 0

    def __str__(self) -> str:
        return (
            f"{self.discarded} disturbed rounds were measured again, {self.kept} rounds of those shown were disturbed"
        )


def interleaved[Figure](
    sides: Mapping[str, Callable[[], Figure]], rounds: int, stalls: Stalls | None = None
) -> dict[str, list[Figure]]:
    """Measure every side once per round, reversing the order each round.

    With `stalls`, a round is repeated if other processes disturbed it. Use this only for sides that need at most one
    CPU; others would disturb themselves.
    """
    results: dict[str, list[Figure]] = {name: [] for name in sides}
    for number in range(rounds):
        order = list(sides) if number % 2 == 0 else list(sides)[::-1]
        for name, figure in _round(sides, order, stalls).items():
            results[name].append(figure)
    return results


def _round[Figure](
    sides: Mapping[str, Callable[[], Figure]], order: Sequence[str], stalls: Stalls | None
) -> dict[str, Figure]:
    for attempt in range(MAX_TRIES):
        with stalled() as share:
            figures = {name: sides[name]() for name in order}
        if stalls is None or share[0] <= MAX_STALLED:
            break
        if attempt < MAX_TRIES - 1:
            stalls.discarded += 1
        else:
            stalls.kept += 1
    return figures


@contextmanager
def stalled() -> Iterator[list[float]]:
    """Yield a list that, after the block, holds the share of time in which some task waited for a CPU."""
    share: list[float] = []
    waited, started = _waited_seconds(), time.monotonic()
    yield share
    share.append((_waited_seconds() - waited) / (time.monotonic() - started))


def _waited_seconds() -> float:
    pressure = Path("/proc/pressure/cpu")
    if not pressure.exists():
        return 0.0
    some = pressure.read_text(encoding="ascii").splitlines()[0]
    return int(some.rpartition("total=")[2]) / 1e6
