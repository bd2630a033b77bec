"""`make bench NAME=first-demo`: a newcomer's first `make demo ONCE=1`, beside that of Flowplane 0.2.0."""

from __future__ import annotations

import os
import statistics
import sys
import time

from embedded.environment import base_environment
from embedded.processes import run, run_as_command
from tools.bench.support.clones import choose_python, fresh_clone
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized

BASELINE = "d73873f"
PAIRS = sized(2, tiny=1)
GOAL = 0.5
KEPT_SETTINGS = [f"FLOWPLANE_{it}" for it in ("CACHE", "WEB_PORT", "WEB_TLS_PORT", "STORE_PORT", "ENGINE_PORTS")]
CACHES = ["FLOWPLANE_CACHE", "PIP_CACHE_DIR", "UV_CACHE_DIR", "npm_config_cache"]
EMPTY_FOLDERS = ["FLOWPLANE_HOME", *sized(CACHES, tiny=[])]


def main() -> int:
    """Time both commits in turn, and print their ratio."""
    seconds: dict[str, list[float]] = {BASELINE: [], "HEAD": []}
    parts = Parts()
    for commit in list(seconds) * PAIRS:
        with parts.measuring(commit):
            seconds[commit].append(_time_demo(commit))
    parts.exit_if_failed()
    before, now = map(statistics.mean, seconds.values())
    ratio = now / before
    verdict = "met" if ratio <= GOAL else f"missed by {ratio / GOAL - 1:.0%}"
    print(f"The first demo takes {now:.0f} s, {ratio:.2f} of {BASELINE}'s {before:.0f} s. Goal {GOAL}: {verdict}.")
    return 0


def _time_demo(commit: str) -> float:
    with fresh_clone(commit) as clone:
        environment = base_environment() | {name: f"{clone.parent}/{name.lower()}" for name in EMPTY_FOLDERS}
        environment = {name: os.environ[name] for name in KEPT_SETTINGS if name in os.environ} | environment
        command = ["make", "demo", "ONCE=1", f"PYTHON={choose_python(clone)}"]
        started = time.perf_counter()
        output = run(command, purpose=f"The demo of {commit}", cwd=clone, env=environment)
        seconds = time.perf_counter() - started
    print(f"{output}\n{commit}: {seconds:.1f} s", file=sys.stderr)
    return seconds


if __name__ == "__main__":
    sys.exit(run_as_command(main))
