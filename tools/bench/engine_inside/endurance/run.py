"""One run: the load, and beside it the measurements, backups and faults. It ends with the figures."""

from __future__ import annotations

import asyncio
import time
from array import array
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from http.client import HTTPException
from itertools import count, cycle, pairwise

from tests.node.backup.store import Store

from tools.bench.engine_inside.endurance.backups import Backups
from tools.bench.engine_inside.endurance.faults import MissingProcess, list_faults
from tools.bench.engine_inside.endurance.orders import Orders
from tools.bench.engine_inside.endurance.samples import HEADER, Sample, compare_quarters, format_row
from tools.bench.engine_inside.events.client import ViewClient
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.processes import count_open_files, proportional_memory_mb
from tools.bench.engine_inside.running_node import RunningNode, measure_folder_mb
from tools.bench.support.parts import Parts

_SAMPLE_SECONDS = 3
_ROWS = 30
_DRAIN_SECONDS = 300
# Faults may cost some orders, but a cluster that turns most of them away would meet the other goals too easily.
_MIN_ACCEPTED_PERCENT = 95
_SEARCHES = ("instances", "instances?state=completed", "processes", "stalls")


class Run:
    """Holds a cluster under load."""

    def __init__(self, nodes: Sequence[RunningNode], store: Store, backups: Backups, orders: Orders) -> None:
        self._nodes = nodes
        self._store = store
        self._backups = backups
        self._orders = orders
        self._samples: list[Sample] = []
        self._missed_faults: list[str] = []
        self._began_at = time.monotonic()

    async def hold(self, rate: float, seconds: float, fault_seconds: float, parts: Parts) -> list[Figure]:
        """Print a table while the load lasts, wait for the last orders, and return the results."""

        async def run_part(name: str, work: Awaitable[None]) -> None:
            with parts.measuring(name):
                await work

        print(HEADER)
        await asyncio.gather(
            self._orders.hold_rate(rate, seconds),
            run_part("samples", self._measure(seconds)),
            run_part("faults and backups", self._disturb(seconds, fault_seconds)),
        )
        deadline = time.monotonic() + _DRAIN_SECONDS
        while self._orders.ledger.unfinished and time.monotonic() < deadline:
            await asyncio.sleep(1)
        with parts.measuring("the last backup"):
            await asyncio.to_thread(self._backups.check_newest, self._nodes[0])
        figures = [*self._judge_work(rate * seconds), *compare_quarters(self._samples, seconds)]
        with parts.measuring("trimming"):
            figures += self._judge_trimming()
        return figures

    @property
    def _elapsed(self) -> float:
        return time.monotonic() - self._began_at

    async def _disturb(self, seconds: float, fault_seconds: float) -> None:
        """Cause a fault in the middle of each period, and take a backup a quarter of the period before and after it."""
        faults = cycle(list_faults(self._nodes, self._store.process.pid))
        for quarter in count(1):
            due = quarter * fault_seconds / 4
            if due >= seconds:
                return
            await asyncio.sleep(due - self._elapsed)
            if quarter % 2:
                await asyncio.to_thread(self._backups.renew, self._nodes[0], fault_seconds / 2)
            elif quarter % 4:
                await asyncio.to_thread(self._cause_fault, *next(faults))

    def _cause_fault(self, description: str, cause: Callable[[], None]) -> None:
        minute = self._elapsed / 60
        try:
            cause()
        except MissingProcess as missing:
            self._missed_faults.append(str(missing))
            description = f"A fault was left out. {missing}"
        print(f"| {minute:.1f} | {description} |")

    async def _measure(self, seconds: float) -> None:
        printed = 0
        printed_at = 0.0
        while self._elapsed < seconds:
            await asyncio.sleep(_SAMPLE_SECONDS)
            elapsed = self._elapsed
            starts = array("f", self._orders.start_seconds)
            self._orders.start_seconds.clear()
            self._samples.append(await asyncio.to_thread(self._take_sample, elapsed, starts))
            if elapsed >= min(printed_at + seconds / _ROWS, seconds):
                print(format_row(self._samples[printed:], elapsed - printed_at))
                printed = len(self._samples)
                printed_at = elapsed

    def _take_sample(self, elapsed: float, starts: Sequence[float]) -> Sample:
        search_seconds, lag_seconds = self._search(_SEARCHES[len(self._samples) % len(_SEARCHES)])
        processes = [node.list_processes() for node in self._nodes]
        return Sample(
            elapsed_seconds=elapsed,
            memory_mb=[proportional_memory_mb(pids) for pids in processes],
            disk_mb=[node.disk_mb() for node in self._nodes],
            open_files=[count_open_files(pids) for pids in processes],
            log_mb=self._nodes[0].read_status()["log_bytes"] / 1e6,
            store_mb=measure_folder_mb(self._store.folder),
            start_seconds=starts,
            search_seconds=search_seconds,
            lag_seconds=lag_seconds,
        )

    def _search(self, path: str) -> tuple[float | None, float | None]:
        """Return how long a search takes, and how far the history is behind."""
        sent_at = time.monotonic()
        try:
            with closing(ViewClient(self._nodes[0])) as client:
                age_ms = client.ask(path)["view"]["age_ms"]
        except OSError, HTTPException, RuntimeError:
            return None, None
        seconds = time.monotonic() - sent_at
        if age_ms is None:
            return seconds, None
        return seconds, age_ms / 1000

    def _judge_work(self, offered: float) -> list[Figure]:
        ledger = self._orders.ledger
        losses = (
            f"{len(ledger.unfinished)} of {ledger.acknowledged:,} acknowledged orders did not reach their last job, "
            f"and {ledger.forgotten_completions} completed jobs came again"
        )
        accepted = min(100, 100 * ledger.acknowledged / offered)
        answered = 100 * sum(it.search_seconds is not None for it in self._samples) / max(len(self._samples), 1)
        failures = self._backups.failures
        backups = "; ".join([f"{self._backups.attempts} backups, and a download of the last", *failures])
        return [
            Figure("acknowledged and lost", ledger.count_losses(), 0, "commands", losses),
            Figure("orders accepted", accepted, _MIN_ACCEPTED_PERCENT, "%", "without retries", is_at_most=False),
            Figure("searches answered", answered, _MIN_ACCEPTED_PERCENT, "%", "without retries", is_at_most=False),
            Figure("backups that failed", len(failures), 0, "backups", backups),
            Figure("faults that were left out", len(self._missed_faults), 0, "faults", " ".join(self._missed_faults)),
        ]

    def _judge_trimming(self) -> list[Figure]:
        """A run that never reaches a limit says nothing about what happens there."""
        losses = [loss for node in self._nodes for loss in node.read_status()["history_losses"] or ()]
        instances = sum(loss["count"] for loss in losses if loss["kind"] == "instances")
        kinds = ", ".join(f"{loss['count']:,} {loss['kind']} ({loss['cause']})" for loss in losses)
        truncations = sum(0 < later.log_mb < earlier.log_mb - 1 for earlier, later in pairwise(self._samples))
        segments = self._backups.deleted_segments
        return [
            Figure("the history was trimmed", instances, 1, "instances", kinds, is_at_most=False),
            Figure("the log was trimmed", truncations, 1, "times", "by more than 1 MB", is_at_most=False),
            Figure("the archive was trimmed", segments, 1, "segments", "by Flowplane's cleanup", is_at_most=False),
        ]
