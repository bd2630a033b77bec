"""Runs a node from uncompiled source, and counts the calls of the engine's functions in its main thread.

    python -P counted_node.py SOURCE --data FOLDER ...

The first SIGUSR1 starts the count. At each, the node writes the counts so far to `calls.json` beside its data folder.
SIGUSR2 stops its clocks, so that its calls no longer depend on how long an order takes.
It imports nothing of the benchmarks, so SOURCE can be the folder `engine` of any commit.
"""

from __future__ import annotations

import asyncio
import json
import os
import runpy
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from importlib.machinery import SOURCE_SUFFIXES, FileFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

import uvloop

REPORT_FILE = "calls.json"
REPORT_SIGNAL = signal.SIGUSR1
STOP_CLOCKS_SIGNAL = signal.SIGUSR2
_PACKAGES = "flowplane_engine", "flowplane_shared"
# What a node still does after its last response takes a few turns of the event loop.
_SETTLING_TURNS = 20
# An order may wait for a shorter timer, as for its group commit. The longer ones are periodic work and time limits.
_SHORT_TIMER_SECONDS = 0.02
_DAY_SECONDS = 86_400


class _Profiler:
    """Counts each call, and each time that a generator or a coroutine continues."""

    def __init__(self, source: Path, report: Path) -> None:
        self._source = source
        self._report = report
        # Code objects are slow to hash, and equal ones may be in different files.
        self._codes: dict[int, CodeType] = {}
        self._calls: dict[int, int] = {}
        self._reporting: asyncio.Task[None] | None = None

    def note(self, frame: FrameType, event: str, _: object) -> None:
        if event == "call":
            key = id(frame.f_code)
            if key in self._calls:
                self._calls[key] += 1
            else:
                self._codes[key] = frame.f_code
                self._calls[key] = 1

    def report_soon(self, *_: object) -> None:
        # A signal's handler may interrupt the event loop anywhere.
        asyncio.get_running_loop().call_soon_threadsafe(self._start_report)

    def _start_report(self) -> None:
        self._reporting = asyncio.create_task(self._write_report())

    async def _write_report(self) -> None:
        for _ in range(_SETTLING_TURNS):
            await asyncio.sleep(0)
        prefix = f"{self._source}/"
        folders = tuple(f"{prefix}{package}/" for package in _PACKAGES)
        by_function: Counter[str] = Counter()
        for key, calls in self._calls.copy().items():
            code = self._codes[key]
            if code.co_filename.startswith(folders):
                by_function[f"{code.co_filename.removeprefix(prefix)}:{code.co_qualname}"] += calls
        unfinished = self._report.with_suffix(".new")
        unfinished.write_text(json.dumps(by_function))
        unfinished.rename(self._report)


def _make_clocks_stoppable() -> None:
    """Replace the clocks for durations and the event loop's timers, before the engine imports them."""
    stopped_at: dict[Callable[[], float], float] = {}
    clocks = {name: getattr(time, name) for name in ("monotonic", "thread_time")}

    def replace(clock: Callable[[], float]) -> Callable[[], float]:
        return lambda: stopped_at.get(clock) or clock()

    class Loop(uvloop.Loop):
        def call_later(self, delay: float, *arguments: Any, **options: Any) -> asyncio.TimerHandle:  # type: ignore[override]
            is_postponed = stopped_at and delay > _SHORT_TIMER_SECONDS
            return super().call_later(_DAY_SECONDS if is_postponed else delay, *arguments, **options)

    for name, clock in clocks.items():
        setattr(time, name, replace(clock))
    vars(uvloop)["Loop"] = Loop
    signal.signal(STOP_CLOCKS_SIGNAL, lambda *_: stopped_at.update({clock: clock() for clock in clocks.values()}))


def _import_only_source(source: Path) -> None:
    """Hide compiled modules, which Python would prefer, and whose calls no profiler sees."""

    def make_finder(folder: str) -> FileFinder:
        if not any(Path(folder).is_relative_to(source / package) for package in _PACKAGES):
            raise ImportError(f"{folder} is left to the other finders.")
        return FileFinder(folder, (SourceFileLoader, SOURCE_SUFFIXES))

    sys.path_hooks.insert(0, make_finder)
    sys.path.insert(0, str(source))
    # The node starts its view as a further process.
    os.environ["PYTHONPATH"] = str(source)


def main() -> None:
    """Run the node with the remaining arguments."""
    source = Path(sys.argv.pop(1)).resolve()
    data = Path(sys.argv[sys.argv.index("--data") + 1])
    profiler = _Profiler(source, data.with_name(REPORT_FILE))
    _make_clocks_stoppable()
    _import_only_source(source)
    node = runpy.run_module("flowplane_engine.__main__")

    def start_counting(*_: object) -> None:
        """Count from the first signal on, because the profiler would slow down the node's start."""
        signal.signal(REPORT_SIGNAL, profiler.report_soon)
        sys.setprofile(profiler.note)
        profiler.report_soon()

    signal.signal(REPORT_SIGNAL, start_counting)
    node["main"]()


if __name__ == "__main__":
    main()
