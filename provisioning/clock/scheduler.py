"""Decides which periodic job starts when. Its own thread never waits for a job or for the database.

No job starts before the check for a stale database has ended: at the start of the process, after a lost connection to
the database, and whenever the last check is old. Apart from that, jobs do not wait for each other.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import timedelta

from provisioning.clock import records
from provisioning.clock.backlog import BacklogWatch
from provisioning.clock.declaration import PeriodicJob
from provisioning.clock.reporting import Reporter
from provisioning.clock.runs import TIME_LIMIT_EXCEEDED, Ending, Run
from provisioning.clock.threads import JobThreads

logger = logging.getLogger(__name__)

MAX_CONNECTIONS = 30
# Most runs take milliseconds, so one thread does them in turn. If one takes longer than this, another thread joins.
PATIENCE_SECONDS = 0.1
# The check runs every 10 s, and waits for a silent region for up to 10 s.
MAX_CHECK_AGE_SECONDS = 30.0
# A job with a longer interval starts again after this time if it has failed, or if the database was stale.
RETRY_SECONDS = 60
# With this many hung threads, a job does not start again until one of them returns or the process restarts.
MAX_HUNG_THREADS = 3
SHUTDOWN_SECONDS = 5.0


@dataclass(slots=True)
class _Entry:
    """A job and where it stands in this process."""

    job: PeriodicJob
    # Whole seconds, so that the jobs that are due share one waking of a thread.
    due_second: int = 0
    started_second: int = 0
    run: Run | None = None
    ending: Ending | None = None
    hung_threads: list[threading.Thread] = field(default_factory=list)
    backlog: BacklogWatch = field(default_factory=BacklogWatch)

    @property
    def is_stuck(self) -> bool:
        return len(self.hung_threads) >= MAX_HUNG_THREADS


class Scheduler:
    """Runs jobs, of which the first is the check for a stale database."""

    def __init__(self, jobs: Sequence[PeriodicJob], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._reporter = Reporter(jobs, monotonic)
        # If this one fails or hangs, the records grow old, and so every job counts as overdue.
        self._report = _Entry(
            PeriodicJob(
                name="report",
                purpose="Stores how the other jobs have gone.",
                run=self._reporter.report,
                has_work=self._reporter.is_due,
                interval=timedelta(seconds=2),
                time_limit=timedelta(minutes=1),
                may_run_on_stale_database=True,
                is_urgent=True,
            )
        )
        self._entries = [*map(_Entry, jobs), self._report]
        self._check = self._entries[0]
        self._max_ordinary_runs = MAX_CONNECTIONS - sum(entry.job.is_urgent for entry in self._entries)
        self._threads = JobThreads(self._run_next, MAX_CONNECTIONS)
        self._lock = threading.Lock()
        self._check_ended_at = -math.inf
        self._check_completed_at = -math.inf
        self._last_start_at = -math.inf
        self._outage_logged_second = -1
        self._is_closed = False

    @property
    def needs_restart(self) -> bool:
        """Whether only a new process would help. That is not so during an outage of the database or of a region."""
        return any(entry.is_stuck and entry.job.is_urgent for entry in self._entries)

    def tick(self) -> float:
        """Give up hung runs, have the due jobs started, and return the seconds until the next tick."""
        now = self._monotonic()
        with self._lock:
            for entry in self._entries:
                self._review(entry)
            is_any_waiting = self._choose() is not None
            is_thread_slow = now - self._last_start_at >= PATIENCE_SECONDS
            is_check_awaited = self._check.run is not None and not self._is_checked(self._check_ended_at)
        if is_any_waiting and (is_thread_slow or not self._threads.is_any_awake):
            self._threads.wake_one()
        if is_any_waiting or is_check_awaited:
            return PATIENCE_SECONDS
        return math.floor(now) + 1 - now

    def close(self) -> None:
        """Start nothing more, and wait a moment for the runs, because a cut-off reconciliation counts as a crash."""
        with self._lock:
            self._is_closed = True
            for entry in self._entries:
                if entry.run:
                    entry.run.stop()
        deadline = time.monotonic() + SHUTDOWN_SECONDS
        for thread in self._threads.close():
            thread.join(max(deadline - time.monotonic(), 0))

    def _review(self, entry: _Entry) -> None:
        if entry.run and entry.run.is_hung():
            entry.run.abandon()
            self._threads.abandon(entry.run.thread)
            entry.hung_threads.append(entry.run.thread)
            self._finish(entry, Ending.FAILED)
        if entry.hung_threads:
            entry.hung_threads = [thread for thread in entry.hung_threads if thread.is_alive()]
        second = int(self._monotonic())
        if entry.is_stuck and entry.due_second <= second:
            # No further run will hang, and the alert must not end for that reason.
            self._reporter.record_outcome(entry.job, records.TIME_LIMIT, TIME_LIMIT_EXCEEDED)
            entry.due_second = second + RETRY_SECONDS

    def _choose(self) -> _Entry | None:
        """Return the job that should start next, if any may start now."""
        if self._is_closed:
            return None
        second = int(self._monotonic())
        due = [it for it in self._entries if it.due_second <= second and not it.run and not it.is_stuck]
        startable = [entry for entry in due if self._has_had_check(entry)]
        if sum(it.run is not None and not it.job.is_urgent for it in self._entries) >= self._max_ordinary_runs:
            startable = [entry for entry in startable if entry.job.is_urgent]
        return min(startable, key=lambda entry: (not entry.job.is_urgent, entry.due_second), default=None)

    def _has_had_check(self, entry: _Entry) -> bool:
        if entry is self._check or entry is self._report:
            return True
        if entry.job.may_run_on_stale_database:
            # Even a read-only database, on which the check fails, must get the keys for tokens to the regions.
            return self._is_checked(self._check_ended_at)
        return self._is_checked(self._check_completed_at)

    def _is_checked(self, at: float) -> bool:
        return self._monotonic() - at <= MAX_CHECK_AGE_SECONDS

    def _run_next(self) -> bool:
        """Run one job in the calling thread. Return False if none may start."""
        with self._lock:
            entry = self._choose()
            if entry is None:
                return False
            run = entry.run = Run(entry.job, entry.backlog, self._reporter, self._monotonic)
            self._last_start_at = self._monotonic()
            entry.started_second = int(self._last_start_at)
            entry.due_second = entry.started_second + int(entry.job.interval.total_seconds())
        run.thread.name = entry.job.name
        ending = run.execute()
        with self._lock:
            if not run.is_abandoned:
                self._finish(entry, ending)
                self._log_outage(run)
        return True

    def _finish(self, entry: _Entry, ending: Ending) -> None:
        now = self._monotonic()
        has_outage_ended = entry.ending is Ending.DATABASE_UNAVAILABLE and ending is Ending.COMPLETED
        has_lost_connection = entry.run is not None and entry.run.has_lost_connection
        entry.run = None
        entry.ending = ending
        if ending is not Ending.COMPLETED:
            entry.due_second = min(entry.due_second, entry.started_second + RETRY_SECONDS)
        if has_lost_connection:
            # The database that comes back may be a restored one.
            self._check_ended_at = self._check_completed_at = -math.inf
            self._check.due_second = min(self._check.due_second, self._check.started_second + 1)
        if entry is not self._check:
            return
        self._check_ended_at = now
        if ending is Ending.COMPLETED:
            self._check_completed_at = now
        if has_outage_ended:
            for other in self._entries:
                if other.ending is Ending.DATABASE_UNAVAILABLE:
                    other.due_second = 0

    def _log_outage(self, run: Run) -> None:
        """All jobs fail in an outage, which may last for hours. One line a second, without a traceback, is enough."""
        second = int(self._monotonic())
        if run.outage_reason and second != self._outage_logged_second:
            self._outage_logged_second = second
            logger.warning("the periodic job %s failed, database unavailable: %s", run.job.name, run.outage_reason)
