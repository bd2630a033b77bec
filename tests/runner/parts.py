"""The runs of pytest that suites need. The engine and the control plane each have a test tree of their own."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from embedded.environment import TEST_KUBECONFIG
from embedded.processes import ignore_interrupts
from embedded.setup import CHECKOUT
from tests.runner.suites import KUBERNETES, Suite, select

PYTEST = (sys.executable, "-m", "pytest")
ON_BENCH = (sys.executable, "-m", "tools.testbench", "--")
ON_TESTBED = (sys.executable, "-m", "tools.testbed", "around", "--")
PROGRESS_SECONDS = 30


@dataclass(frozen=True)
class Part:
    """One run of pytest. Its output goes to a log, because parts run at the same time."""

    name: str
    suites: Sequence[Suite]
    command: Sequence[str]
    folder: Path = CHECKOUT
    reports: Path = CHECKOUT / "build" / "test-reports"

    @property
    def report(self) -> Path:
        return self.reports / f"{'-'.join(suite.name for suite in self.suites)}.{self.name.replace(' ', '-')}.xml"

    @property
    def log(self) -> Path:
        return self.report.with_suffix(".log")


def plan_parts(suites: Sequence[Suite]) -> list[Part]:
    """Return the runs for these suites. Suites share a run, and with it their servers."""
    parts = []
    # Many tests wait for processes, so there are more workers than cores.
    cores = min(len(os.sched_getaffinity(0)), 8)
    if local := [suite for suite in suites if suite is not KUBERNETES]:
        workers = os.environ.get("WORKERS") or cores + 1
        parts.append(Part("control plane", local, (*ON_BENCH, *PYTEST, f"-n{workers}")))
    if of_engine := [suite for suite in local if suite.name != "browser"]:
        parts.append(Part("engine", of_engine, (*PYTEST, f"-n{cores}"), CHECKOUT / "engine"))
    if KUBERNETES in suites:
        cluster = () if os.environ.get(TEST_KUBECONFIG) else ON_TESTBED
        parts.append(Part("Kubernetes", [KUBERNETES], (*cluster, *ON_BENCH, *PYTEST)))
    return parts


def run_parts(parts: Sequence[Part]) -> list[int]:
    """Run all parts at once, show their progress, and return their exit statuses."""
    children, started, is_cut_short = [], time.monotonic(), True
    try:
        children += map(_start, parts)
        for child in children:
            while not _has_exited(child):
                progress = ", ".join(f"{part.name} {_read_progress(part)}" for part in parts)
                print(f"{time.monotonic() - started:5.0f} s  {progress}", flush=True)
        is_cut_short = False
    finally:
        with ignore_interrupts():
            for child in children:
                if child.poll() is None:
                    os.killpg(child.pid, signal.SIGINT)
            statuses = [child.wait() for child in children]
            if is_cut_short:
                for part in parts[: len(children)]:
                    print(*_read_failures(part), sep="", end="", flush=True)
    return statuses


def _start(part: Part) -> subprocess.Popen[bytes]:
    part.reports.mkdir(parents=True, exist_ok=True)
    part.report.unlink(missing_ok=True)
    command = [*part.command, "--quiet", "-m", select(part.suites), f"--junit-xml={part.report}"]
    with part.log.open("wb") as log:
        # In a session of its own, it gets exactly one interrupt, and has time to stop its servers. Linux may also
        # share the CPU among sessions, and every server has one.
        return subprocess.Popen(
            command, cwd=part.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
        )


def _has_exited(child: subprocess.Popen[bytes]) -> bool:
    with contextlib.suppress(subprocess.TimeoutExpired):
        child.wait(PROGRESS_SECONDS)
    return child.returncode is not None


def _read_progress(part: Part) -> str:
    marks = "".join(re.findall(r"^([.FE]+)(?: +\[ *\d+%\])?$", part.log.read_text(errors="replace"), re.MULTILINE))
    failed = len(marks) - marks.count(".")
    return f"{marks.count('.')} passed" + (f" and {failed} FAILED" if failed else "")


def _read_failures(part: Part) -> list[str]:
    """An interrupted run has no summary, and CI keeps no logs."""
    return re.findall(r"^(?:FAILED|ERROR) \S+\.py.*\n", part.log.read_text(errors="replace"), re.MULTILINE)
