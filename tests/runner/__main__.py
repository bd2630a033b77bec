"""Run test suites, and end with one summary."""

from __future__ import annotations

import argparse
import contextlib
import os
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.environment import TEST_KUBECONFIG
from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.home import locate, prepare_cache
from embedded.processes import run, run_as_command
from embedded.setup import CHECKOUT, VENV, set_up
from tests.runner.parts import plan_parts, run_parts
from tests.runner.passes import Passes
from tests.runner.suites import FURTHER, KUBERNETES, QUICK, SUITES, Suite
from tests.runner.summary import Result, count, describe_results, describe_time, read_result

QUICK_MINUTES, ALL_MINUTES = 5, 25
# A newcomer lacks these, so a quick test that starts one must fail on a machine that has them too.
HEAVY_TOOLS = ("chromium-headless-shell", "go", "java", "javac", "mount", "mvn", "strace", "unshare")


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests.runner", description=__doc__)
    parser.add_argument("names", nargs="+", choices=["all", "changed", *(suite.name for suite in SUITES)])
    names = parser.parse_args().names
    home = locate()
    prepare_cache(home)
    # Tests find the tools that setup has linked, unless the system has its own.
    os.environ["PATH"] = os.pathsep.join([*os.get_exec_path(), str(VENV / "bin")])
    passes = Passes(CHECKOUT, home.cache / "suites-passed")
    changed = [suite for suite in FURTHER if "changed" in names and not passes.has_passed(suite)]
    further = [suite for suite in FURTHER if suite in changed or {"all", suite.name} & {*names}]
    prepare(further)

    started, results = time.monotonic(), []
    if {"all", QUICK.name} & {*names}:
        with without_heavy_tools():
            results += run_suites([QUICK], passes)
    if further:
        results += run_suites(further, passes)

    if results:
        print("", *describe_results(results), sep="\n")
        print(describe_time(time.monotonic() - started, ALL_MINUTES if further else QUICK_MINUTES))
    if left := [suite for suite in FURTHER if suite not in further]:
        print("Not run, because they have passed on these files:" if "changed" in names else "Left to `make test-all`:")
        print(*(f"  make test-{suite.name:<11} {suite.covers}" for suite in left), sep="\n")
    if results:
        print(count(results))
    return int(any(result.failures for result in results))


def prepare(suites: Sequence[Suite]) -> None:
    """Install what the suites need, so that a missing tool stops the run before its first test."""
    needs_testbed = KUBERNETES in suites and not os.environ.get(TEST_KUBECONFIG)
    if needs_testbed and os.geteuid() != 0:
        others = " ".join(f"test-{suite.name}" for suite in FURTHER if suite is not KUBERNETES)
        raise SetupError(f"The Kubernetes suite needs root. All other tests run with: make test {others}")
    for suite in suites:
        set_up(suite.name)
    if needs_testbed:
        print("Building the testbed. The first time, that takes about 10 minutes.", flush=True)
        run([sys.executable, "-m", "tools.testbed", "build"], purpose="Building the testbed", cwd=CHECKOUT)


def run_suites(suites: Sequence[Suite], passes: Passes) -> list[Result]:
    print(f"Running the suites: {', '.join(suite.name for suite in suites)}", flush=True)
    for suite in suites:
        passes.forget(suite)
    parts = plan_parts(suites)
    results = list(map(read_result, parts, run_parts(parts)))
    failed = [result.part for result in results if result.failures]
    for part in failed:
        print(part.log.read_text(errors="replace"))
    for suite in suites:
        if suite is not QUICK and not any(suite in part.suites for part in failed):
            passes.record(suite)
    return results


@contextlib.contextmanager
def without_heavy_tools() -> Iterator[None]:
    path = os.environ["PATH"]
    with TemporaryDirectory() as folder:
        for name in HEAVY_TOOLS:
            refusal = (
                f"echo 'A test that needs {name} must have the marker of a suite: see docs/develop/testing.md.' >&2"
            )
            write_atomically(Path(folder, name), f"#!/bin/sh\n{refusal}\nexit 1\n", mode=0o755)
        os.environ["PATH"] = f"{folder}{os.pathsep}{path}"
        try:
            yield
        finally:
            os.environ["PATH"] = path


if __name__ == "__main__":
    sys.exit(run_as_command(main))
