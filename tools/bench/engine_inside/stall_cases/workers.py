"""The workers of one job type."""

from __future__ import annotations

from enum import Enum, auto
from functools import partial
from typing import Final

from flowplane_engine.core.tables.instances import Job

from tools.bench.engine_inside.stall_cases.case import WorkerSpan
from tools.bench.engine_inside.stall_cases.durations import Durations
from tools.bench.engine_inside.stall_cases.faults import Fault
from tools.bench.engine_inside.stall_cases.simulation import Simulation
from tools.bench.engine_inside.stall_cases.times import MINUTE

# With this many jobs that hang, all threads are taken.
HUNG_JOBS_LIMIT: Final = 6


class Failure(Enum):
    """What a worker does with a job that a fault has hit."""

    HANG = auto()
    DROP = auto()
    RETRY_FOREVER = auto()


class Pool:
    """Workers that come and go, and take jobs while they are connected. One that leaves finishes its jobs."""

    def __init__(self, simulation: Simulation, job_type: str, durations: Durations) -> None:
        self.job_type = job_type
        self.durations = durations
        self.slots = 500
        self.timeout_ms = max(2 * durations.longest_ms, MINUTE // 2)
        self.back_off_ms = 1000
        # The shares of attempts that are retried, that are lost until their timeout, and that end in incidents.
        self.retry_share = self.loss_share = self.incident_share = 0.0
        self.fault: Fault | None = None
        self.failure = Failure.DROP
        # No worker is connected from this time on.
        self.gone_at = simulation.end + 1
        # With these, a worker starts when there is a job, and stops after `idle_ms` without one.
        self.cold_starts: Durations | None = None
        self.idle_ms = MINUTE
        self._simulation = simulation
        self._connected: list[WorkerSpan] = []
        self._is_starting = False
        self._busy = self._hung = 0
        self._last_work_at = 0
        self._lost: set[int] = set()

    def attend(self, since: int, until: int, worker: str = "") -> None:
        """Connect a worker for a period."""
        self._simulation.at(since, partial(self._connect, until, worker))

    def stay(self, since: int) -> None:
        """Keep workers connected. Rolling updates replace them without a gap."""
        rng, end = self._simulation.rng, self._simulation.end
        changes = sorted(rng.randint(since, end) for _ in range(rng.choice((0, 0, 1, 3))))
        for _ in range(rng.randint(1, 3)):
            for begin, until in zip([since, *changes], [*changes, end], strict=True):
                self.attend(begin, until + rng.randint(1000, 20_000))

    def notice(self, _job: Job) -> None:
        """React to a job that has become ready."""
        simulation = self._simulation
        if self.cold_starts and not self._find_workers() and not self._is_starting:
            self._is_starting = True
            self.attend(simulation.time + self.cold_starts.draw(), simulation.end)
        simulation.after(simulation.rng.randint(1, 25), self._poll)

    def _connect(self, until: int, worker: str) -> None:
        simulation = self._simulation
        until = min(until, self.gone_at, simulation.end)
        if simulation.time < until:
            name = worker or f"{self.job_type}-{simulation.rng.getrandbits(20):05x}"
            span = WorkerSpan(self.job_type, name, simulation.time, until)
            simulation.spans.append(span)
            self._connected.append(span)
            self._is_starting = False
            self._note_work()

    def _find_workers(self) -> list[WorkerSpan]:
        self._connected = [span for span in self._connected if span.until > self._simulation.time]
        return self._connected

    def _note_work(self) -> None:
        self._last_work_at = self._simulation.time
        self._simulation.after(1, self._poll)
        if self.cold_starts:
            self._simulation.after(self.idle_ms, self._scale_down)

    def _scale_down(self) -> None:
        time = self._simulation.time
        is_needed = self._busy or self.job_type in self._simulation.engine.state.ready_jobs
        if not is_needed and time >= self._last_work_at + self.idle_ms:
            for span in self._find_workers():
                span.until = time

    def _poll(self) -> None:
        simulation = self._simulation
        can_take_job = self.job_type in simulation.engine.state.ready_jobs and self._hung < HUNG_JOBS_LIMIT
        if can_take_job and (workers := self._find_workers()):
            worker = simulation.rng.choice(workers).worker
            for job in simulation.engine.activate_jobs(self.job_type, self.slots - self._busy, self.timeout_ms, worker):
                self._busy += 1
                is_hit = self.fault is not None and self.fault.hits(job.owner, simulation.time, simulation.rng)
                if is_hit and self.failure is Failure.HANG:
                    self._hung += 1
                else:
                    simulation.after(self.durations.draw(), partial(self._finish, job, is_hit=is_hit))

    def _finish(self, job: Job, *, is_hit: bool) -> None:
        engine, rng = self._simulation.engine, self._simulation.rng
        self._busy -= 1
        self._note_work()
        if job.key not in engine.state.waits:
            return
        if is_hit:
            if self.failure is Failure.RETRY_FOREVER:
                engine.fail_job(job.key, job.retries, self.timeout_ms, "The service did not answer.")
        elif rng.random() < self.incident_share:
            engine.fail_job(job.key, 0, 0, "The service refused the request.")
        elif job.retries > 2 and rng.random() < self.retry_share:
            back_off_ms = self.back_off_ms << (5 - job.retries)
            engine.fail_job(job.key, job.retries - 1, back_off_ms, "The service did not answer.")
        elif job.key not in self._lost and rng.random() < self.loss_share:
            self._lost.add(job.key)
        else:
            engine.complete_job(job.key)
