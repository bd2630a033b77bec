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
from tests.runner.compiled import copy_compiled_engine
from tests.runner.go_programs import build_go_programs
from tests.runner.parts import TESTBED, Part, plan_compiled, plan_parts, plan_promises, plan_stage, run_parts
from tests.runner.stages import list_quick_files, list_slow_files
from tests.runner.suites import COMPILED, FURTHER, KUBERNETES, QUICK, SUITES, Suite
from tests.runner.summary import Result, describe_end, describe_results, read_result

# A newcomer lacks these, so a quick test that starts one must fail on a machine that has them too.
HEAVY_TOOLS = ("chromium-headless-shell", "git", "go", "java", "javac", "mount", "mvn", "strace", "unshare")


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests.runner", description=__doc__)
    parser.add_argument("names", nargs="+", choices=["all", "slow", "promises", *(suite.name for suite in SUITES)])
    names = set(parser.parse_args().names)
    prepare_cache(locate())
    # Tests find the tools that setup has linked, unless the system has its own.
    os.environ["PATH"] = os.pathsep.join([*os.get_exec_path(), str(VENV / "bin")])
    further = [suite for suite in FURTHER if {"all", suite.name} & names]
    prepare(further)
    if "promises" in names:
        prepare_promises()

    started = time.monotonic()
    results = []
    with without_heavy_tools():
        if {"all", QUICK.name} & names:
            results += run_and_read(plan_stage(QUICK.name, list_quick_files()))
        if {"all", "slow"} & names:
            results += run_and_read(plan_stage("slow", list_slow_files(is_root=os.geteuid() == 0)))
    if "promises" in names:
        results += run_and_read(plan_promises())
    if COMPILED in further:
        results += run_and_read(plan_compiled())
    if parts := plan_parts(further):
        results += run_and_read(parts)

    print("", *describe_results(results), "", *describe_end(results, names, time.monotonic() - started), sep="\n")
    return int(any(result.failures for result in results))


def prepare(suites: Sequence[Suite]) -> None:
    """Install what the suites need, so that a missing tool stops the run before its first test."""
    needs_testbed = KUBERNETES in suites and not os.environ.get(TEST_KUBECONFIG)
    if needs_testbed and os.geteuid() != 0:
        others = " ".join(suite.name for suite in SUITES if suite is not KUBERNETES)
        raise SetupError(
            f"The Kubernetes suite needs root. All other tests run with: make test-all NAME='slow {others}'"
        )
    for suite in suites:
        set_up(suite.name)
        if suite.name == "servers":
            build_go_programs()
        if suite is COMPILED:
            copy_compiled_engine()
    if needs_testbed:
        print("Building the testbed. The first time, that takes about 10 minutes.", flush=True)
        run([*TESTBED, "build"], purpose="Building the testbed", cwd=CHECKOUT)


def prepare_promises() -> None:
    """Install what the tests of the promises need."""
    if os.geteuid() != 0:
        raise SetupError("The tests of the promises need root for a Kubernetes API server. `make test` needs no root.")
    set_up("promises")


def run_and_read(parts: Sequence[Part]) -> list[Result]:
    """Run the parts at once, and print the output of those that fail."""
    print(f"Running the suites: {', '.join(dict.fromkeys(name for it in parts for name in it.selection))}", flush=True)
    results = list(map(read_result, parts, run_parts(parts), strict=False))
    for result in results:
        if result.failures:
            print(result.part.log.read_text(errors="replace"))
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
