"""`make bench NAME=tests`: the CPU time of `make test`, beside that of Flowplane 0.3.0. The argument counts the pairs.

Each run is the first in a fresh clone, as in CI: it compiles the tests, builds the engine and migrates a database.
Only the downloads are done before. The CPU time is that of all processes, with PostgreSQL and the engines.
"""

from __future__ import annotations

import ctypes
import os
import resource
import statistics
import subprocess
import sys
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from embedded.environment import base_environment
from embedded.errors import SetupError
from embedded.home import locate
from embedded.processes import run, run_as_command
from tools.bench.support.clones import fresh_clone
from tools.bench.support.pairs import interleaved
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized

BASELINE = "6452211"
GOAL = 0.5
# Both commits have this file.
SELECTION = sized("", tiny="tests/bench/test_formatting.py")
PR_SET_CHILD_SUBREAPER = 36
DOWNLOAD = """
from embedded import home
try:
    from embedded.installing import binaries
except ModuleNotFoundError:  # in release 0.3.0
    from embedded import binaries
from tools.testbench import POSTGRES
binaries.provide_binaries(home.locate().cache, POSTGRES)
"""


@dataclass(frozen=True)
class Cost:
    """The seconds that a run took on the clock, and on all CPUs together."""

    seconds: float
    cpu_seconds: float


def main() -> int:
    """Measure both commits in turn, and print their ratio."""
    pairs = int(sys.argv[1]) if sys.argv[1:] else 1
    # Servers and engines leave their parents. This makes them our children, so that their CPU time is counted.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
    costs: dict[str, list[Cost]] = {BASELINE: [], "HEAD": []}
    parts = Parts()

    def add_run(commit: str) -> None:
        with parts.measuring(commit):
            costs[commit].append(_measure(commit))

    interleaved({commit: partial(add_run, commit) for commit in costs}, pairs)
    parts.exit_if_failed()
    before, now = (statistics.median(cost.cpu_seconds for cost in side) for side in costs.values())
    ratio = now / before
    verdict = "met" if ratio <= GOAL else f"missed by {ratio / GOAL - 1:.0%}"
    print(f"`make test` takes {now:.0f} s of CPU, {ratio:.2f} of {BASELINE}'s {before:.0f} s. Goal {GOAL}: {verdict}.")
    return 0


def _measure(commit: str) -> Cost:
    with fresh_clone(commit) as clone:
        environment = base_environment() | {"FLOWPLANE_CACHE": str(sized(clone.parent / "cache", tiny=locate().cache))}
        # It would pass NAME on to `make test`, which refuses that.
        environment.pop("MAKEFLAGS", None)
        run(["make", "setup-development", f"PYTHON={sys.executable}"], purpose="Setup", cwd=clone, env=environment)
        run([clone / ".venv/bin/python", "-c", DOWNLOAD], purpose="Downloading the servers", cwd=clone, env=environment)
        cost = _run_tests(clone, environment)
    print(f"{commit}: {cost.seconds:.0f} s, {cost.cpu_seconds:.0f} s of CPU", file=sys.stderr)
    return cost


def _run_tests(clone: Path, environment: dict[str, str]) -> Cost:
    started, used = time.perf_counter(), _read_cpu_seconds()
    with subprocess.Popen(["make", "test", f"ARGS={SELECTION}"], cwd=clone, env=environment, stdout=sys.stderr) as make:
        # Adopted processes must be reaped at once, because tests wait until those are gone.
        pid, status = os.wait()
        while pid != make.pid:
            pid, status = os.wait()
    if status:
        raise SetupError("`make test` has failed, so its time does not count. Its output is above.")
    return Cost(time.perf_counter() - started, _read_cpu_seconds() - used)


def _read_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


if __name__ == "__main__":
    sys.exit(run_as_command(main))
