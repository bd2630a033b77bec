"""Samples a node's load, and keeps that of the last day in a file, so that it outlasts a restart."""

from __future__ import annotations

import asyncio
import time
from collections import Counter, deque
from contextlib import suppress
from dataclasses import replace
from operator import sub
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.node.monitoring.job_waits import JobWaits, LongestWaits
from flowplane_engine.protocol.load import NodeLoad
from flowplane_engine.support.durations import read_cpu_wait_seconds
from flowplane_shared.load import (
    DAY,
    HOUR,
    RECENT_SECONDS,
    LoadPeriod,
    Span,
    combine_loads,
    find_bottleneck,
    list_starts,
)

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.gateway.command_times import CommandTimes
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.view_host.view_keeper import ViewKeeper
    from flowplane_engine.node.view_host.worker_presence import WorkerPresence

_RECENT_SAMPLES: Final = 6
SAMPLE_SECONDS: Final = RECENT_SECONDS / _RECENT_SAMPLES
_SAMPLES_BETWEEN_SAVES: Final = 12
_FILE: Final = "load.json"
_MAX_PROCESSES: Final = 10
_MAX_NAME_LENGTH: Final = 200


class _Totals(NamedTuple):
    seconds: float
    cpu_seconds: float
    cpu_wait_seconds: float
    costly_seconds: float = 0
    commands: int = 0
    refusals: int = 0
    timed_commands: int = 0
    command_seconds: float = 0
    syncs: int = 0
    sync_seconds: float = 0


class _Sample(NamedTuple):
    growth: _Totals
    lag_seconds: float
    costs: Counter[str]


class _Saved(msgspec.Struct):
    load: NodeLoad
    job_waits: dict[int, JobWaits]


class LoadMeter:
    """Keeps `load` up to date."""

    def __init__(
        self, node: Node, folder: Path, commands: CommandTimes, keeper: ViewKeeper, presence: WorkerPresence | None
    ) -> None:
        self._presence = presence
        self.commands = commands
        self.read_lag = keeper.measure_own_lag
        self._keeper = keeper
        self.costs = [replica.partition.costs for replica in node.replicas.values()]
        self.load = NodeLoad()
        self._node = node
        self._file = folder / _FILE
        self._job_waits = {partition: JobWaits() for partition in node.replicas}
        self._samples: deque[_Sample] = deque(maxlen=_RECENT_SAMPLES)
        # The charts are not worth a failed start.
        with suppress(OSError, ValueError, msgspec.MsgspecError):
            kept = msgspec.json.decode(self._file.read_bytes(), type=_Saved)
            self.load = NodeLoad(periods=kept.load.periods, minutes=kept.load.minutes, costs=kept.load.costs)
            self._job_waits |= kept.job_waits

    async def run(self) -> None:
        """Take samples until this is cancelled."""
        # Reading the log at the start takes a whole core, and is no load.
        while not self._node.has_read_logs:
            await asyncio.sleep(SAMPLE_SECONDS / 10)
        now = self._read_totals()
        before = _Totals(now.seconds, now.cpu_seconds, now.cpu_wait_seconds)
        try:
            while True:
                for _ in range(_SAMPLES_BETWEEN_SAVES):
                    await self._node.pause_checks(SAMPLE_SECONDS)
                    totals = self._read_totals()
                    self._add_sample(_Totals(*map(sub, totals, before, strict=True)))
                    before = totals
                await asyncio.to_thread(self._save, msgspec.json.encode(_Saved(self.load, self._job_waits)))
        finally:
            self._save(msgspec.json.encode(_Saved(self.load, self._job_waits)))

    def _save(self, content: bytes) -> None:
        if not self._samples:
            return
        with suppress(OSError):
            unfinished = self._file.with_suffix(".new")
            unfinished.write_bytes(content)
            unfinished.replace(self._file)

    def _read_totals(self) -> _Totals:
        return _Totals(
            seconds=time.monotonic(),
            cpu_seconds=time.thread_time(),
            cpu_wait_seconds=read_cpu_wait_seconds(),
            costly_seconds=sum(costs.costly_seconds for costs in self.costs),
            commands=self.commands.count,
            refusals=self.commands.refusals,
            timed_commands=sum(self.commands.durations.counts),
            command_seconds=self.commands.durations.seconds,
            syncs=sum(sum(costs.syncs.counts) for costs in self.costs),
            sync_seconds=sum(costs.syncs.seconds for costs in self.costs),
        )

    def _add_sample(self, growth: _Totals) -> None:
        load = self.load
        sample = _Sample(growth, self.read_lag(), self._take_costs())
        self._samples.append(sample)
        (job_seconds, job_type), (unserved_seconds, unserved_type) = self._measure_job_waits(growth.seconds)
        load.unserved_job_type = unserved_type[:_MAX_NAME_LENGTH]
        load.unserved_wait_ms = round(1000 * unserved_seconds)
        recent_costs = sum((it.costs for it in self._samples), Counter[str]())
        load.job_type = job_type[:_MAX_NAME_LENGTH]
        load.process_id = max(recent_costs, key=recent_costs.__getitem__, default="")
        load.recent = self._describe_recent(job_seconds)
        self._add_to_day(sample)

    def _measure_job_waits(self, seconds: float) -> LongestWaits:
        node = self._node
        if not node.has_read_logs:
            # A state that is being loaded lacks its jobs.
            return LongestWaits()
        limits = self._keeper.child.reached_limits
        now = node.clock.read_ms()
        at_limit = (*limits.list_types(now), *limits.list_starved(now))
        if self._presence is None:
            # Nodes without a view do not tell each other of workers, so they must not claim that there are none.
            asked = {job_type for it in node.replicas.values() for job_type in it.state.ready_jobs}
        else:
            asked = self._presence.take_asked_types()
        waits = [self._job_waits[it.id].measure(it.state, seconds, at_limit, asked) for it in node.replicas.values()]
        return LongestWaits(max(it.served for it in waits), max(it.unserved for it in waits))

    def _take_costs(self) -> Counter[str]:
        taken: Counter[str] = Counter()
        for costs in self.costs:
            for process_id, seconds in costs.by_process.items():
                taken[process_id[:_MAX_NAME_LENGTH]] += round(1000 * seconds)
            costs.by_process.clear()
        return taken

    def _describe_recent(self, job_seconds: float) -> LoadPeriod:
        sums = _Totals(*map(sum, zip(*(sample.growth for sample in self._samples), strict=True)))
        recent = LoadPeriod(
            start=int(time.time() - sums.seconds),
            command_count=sums.commands,
            refusal_count=sums.refusals,
            command_ms=round(1000 * sums.command_seconds / max(sums.timed_commands, 1)),
            sync_ms=round(1000 * sums.sync_seconds / max(sums.syncs, 1)),
            cpu_percent=round(100 * sums.cpu_seconds / sums.seconds),
            cpu_wait_percent=round(100 * max(sums.cpu_wait_seconds, 0) / sums.seconds),
            costly_percent=round(100 * sums.costly_seconds / sums.seconds),
            history_lag_ms=round(1000 * sum(sample.lag_seconds for sample in self._samples) / _RECENT_SAMPLES),
            job_wait_ms=round(1000 * job_seconds),
        )
        bottleneck = find_bottleneck(recent, sync_count=sums.syncs, is_history_down=self._keeper.is_history_down())
        return replace(recent, bottleneck=bottleneck)

    def _add_to_day(self, sample: _Sample) -> None:
        load = self.load
        starts = list_starts(time.time())
        start = starts[-1]
        added = replace(load.recent, command_count=sample.growth.commands, refusal_count=sample.growth.refusals)
        load.periods = _add_to_span(load.periods, added, DAY)
        load.minutes = _add_to_span(load.minutes, added, HOUR)
        load.costs = {since: costs for since, costs in load.costs.items() if since in starts}
        load.costs[start] = dict((Counter(load.costs.get(start)) + sample.costs).most_common(_MAX_PROCESSES))


def _add_to_span(known: list[LoadPeriod], added: LoadPeriod, span: Span) -> list[LoadPeriod]:
    starts = list_starts(time.time(), span)
    periods = {period.start: period for period in known if period.start in starts}
    periods[starts[-1]] = combine_loads([replace(added, start=starts[-1]), periods.get(starts[-1], LoadPeriod())])
    return list(periods.values())
