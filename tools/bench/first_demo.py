"""`make bench NAME=first-demo`: a newcomer's first `make demo ONCE=1`, beside that of Flowplane 0.2.0."""

from __future__ import annotations

import statistics
import sys
import time

from embedded.environment import base_environment
from embedded.processes import run, run_as_command
from tools.bench.support.clones import fresh_clone

BASELINE = "d73873f"
PAIRS = 2
GOAL = 0.5
EMPTY_FOLDERS = ("FLOWPLANE_HOME", "FLOWPLANE_CACHE", "PIP_CACHE_DIR", "UV_CACHE_DIR", "npm_config_cache")


def main() -> int:
    """Time both commits in turn, and print their ratio."""
    pairs = [(_time_demo(BASELINE), _time_demo("HEAD")) for _ in range(PAIRS)]
    before, now = map(statistics.mean, zip(*pairs, strict=True))
    ratio = now / before
    verdict = "met" if ratio <= GOAL else f"missed by {ratio / GOAL - 1:.0%}"
    print(f"The first demo takes {now:.0f} s, {ratio:.2f} of {BASELINE}'s {before:.0f} s. Goal {GOAL}: {verdict}.")
    return 0


def _time_demo(commit: str) -> float:
    with fresh_clone(commit) as clone:
        environment = base_environment() | {name: f"{clone.parent}/{name.lower()}" for name in EMPTY_FOLDERS}
        started = time.perf_counter()
        run(["make", "demo", "ONCE=1"], purpose=f"The demo of {commit}", cwd=clone, env=environment)
        seconds = time.perf_counter() - started
    print(f"{commit}: {seconds:.1f} s", file=sys.stderr)
    return seconds


if __name__ == "__main__":
    sys.exit(run_as_command(main))
