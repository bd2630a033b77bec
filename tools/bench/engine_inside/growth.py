"""`make bench NAME=growth`: the core's CPU time for each collection that a user can grow, at 1x and 10x."""

from __future__ import annotations

import gc
import sys
import time
from collections.abc import Callable
from statistics import mean
from typing import Final

from tests.core.growth import CASES

from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized

GOAL: Final = 12
SHORT_RUNS: Final = sized(10, tiny=1)
ROUNDS: Final = sized(5, tiny=1)


def measure(work: Callable[[int], None], count: int) -> float:
    """Return the CPU seconds of one run."""
    gc.collect()
    started_at = time.process_time()
    work(count)
    return time.process_time() - started_at


def _compare(name: str, work: Callable[[int], None], count: int) -> str:
    # Ten short runs meet as much of the machine's noise as one long run.
    rounds = [(mean(measure(work, count) for _ in range(SHORT_RUNS)), measure(work, 10 * count)) for _ in range(ROUNDS)]
    small, large = sorted(rounds, key=lambda times: times[1] / times[0])[ROUNDS // 2]
    ratio = large / small
    verdict = "met" if ratio <= GOAL else f"missed by {ratio / GOAL - 1:.0%}"
    return f"| {name} | {count:,} | {small * 1000:.0f} | {large * 1000:.0f} | {ratio:.1f} | {verdict} |"


def main() -> None:
    """Print a table of the cases whose names contain an argument, or of all."""
    # As in a node.
    gc.set_threshold(50_000, 20, 100)
    rows = [f"| collection | items | ms | ms at 10x | ratio | at most {GOAL} |", "|---|---|---|---|---|---|"]
    parts = Parts()
    for name, (work, count) in CASES.items():
        if any(word in name for word in sys.argv[1:] or [""]):
            with parts.measuring(name):
                rows.append(_compare(name, work, sized(count, tiny=max(count // 100, 2))))
    print(*rows, sep="\n")
    parts.exit_if_failed()


if __name__ == "__main__":
    main()
