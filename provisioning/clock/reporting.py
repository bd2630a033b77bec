"""Collects the results of this process's runs in memory, and merges them into the stored records."""

from __future__ import annotations

import math
import threading
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, field
from typing import NamedTuple

from django.db import transaction

from provisioning.clock.declaration import PeriodicJob
from provisioning.clock.records import KEPT_NAME, JobRecord
from provisioning.models import KeptFigures
from tenants.db_time import database_now

REPORT_EVERY_SECONDS = 30.0
# While the database is down, the oldest outcomes of a job make room for newer ones.
_MAX_OUTCOMES = 1000


class _Outcome(NamedTuple):
    subject: str
    # None for a success.
    code: str | None
    at: float


@dataclass(slots=True)
class _Results:
    """One job's results since the last report, in monotonic time."""

    active_at: float | None = None
    succeeded_at: float | None = None
    outcomes: deque[_Outcome] = field(default_factory=lambda: deque(maxlen=_MAX_OUTCOMES))


class Reporter:
    """Any thread may record a result. One at a time may `report`."""

    def __init__(self, jobs: Iterable[PeriodicJob], monotonic: Callable[[], float]) -> None:
        self._jobs = {job.name: job for job in jobs}
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._results = {name: _Results() for name in self._jobs}
        # By job, the subjects whose success matters because they have failed, and whether that failure lasts.
        self._failed: dict[str, dict[str, bool]] = {name: {} for name in self._jobs}
        self._active_at = dict.fromkeys(self._jobs, -math.inf)
        self._reported_at: float | None = None
        self._has_news = False

    def record_activity(self, job: PeriodicJob, *, is_success: bool = False) -> None:
        """Note that a run has ended or passed a checkpoint."""
        if job.name not in self._jobs:
            return
        with self._lock:
            now = self._monotonic()
            results = self._results[job.name]
            results.active_at = now
            if is_success:
                results.succeeded_at = now
            # After the process's start or a long pause, the stored record may say that the job is overdue.
            if now - self._active_at[job.name] > (job.interval + job.time_limit).total_seconds():
                self._has_news = True
            self._active_at[job.name] = now

    def record_outcome(self, job: PeriodicJob, subject: str, code: str | None) -> None:
        """Note that a subject has failed with this code, or has succeeded."""
        if job.name not in self._jobs:
            return
        with self._lock:
            failed = self._failed[job.name]
            if code is None:
                if subject not in failed:
                    return
                del failed[subject]
                self._has_news = True
            elif not failed.setdefault(subject, False):
                self._has_news = True
            self._results[job.name].outcomes.append(_Outcome(subject, code, self._monotonic()))

    def is_due(self) -> bool:
        """Return whether it is time for a report, or a job's state may have changed."""
        if self._reported_at is None or self._has_news:
            return True
        return self._monotonic() - self._reported_at >= REPORT_EVERY_SECONDS

    def report(self) -> None:
        """Store the results. If that fails, they stay for the next report."""
        with self._lock:
            taken = self._results
            self._results = {name: _Results() for name in self._jobs}
            self._has_news = False
        try:
            records = self._store(taken)
        except BaseException:
            self._put_back(taken)
            raise
        self._reported_at = self._monotonic()
        with self._lock:
            for name, record in records.items():
                self._note_stored_failures(name, record)

    @transaction.atomic
    def _store(self, taken: dict[str, _Results]) -> dict[str, JobRecord]:
        defaults = {"computed_at": database_now, "figures": {}}
        row, _ = KeptFigures.objects.select_for_update().get_or_create(name=KEPT_NAME, defaults=defaults)
        now = database_now()
        offset = now.timestamp() - self._monotonic()
        jump_seconds = min((now - row.computed_at).total_seconds(), 0.0)
        records = {}
        for name, results in taken.items():
            if name in row.figures:
                record = JobRecord.from_json(row.figures[name])
                record.shift(jump_seconds)
            else:
                record = JobRecord(active_at=now.timestamp())
            _merge(self._jobs[name], record, results, offset)
            record.drop_expired(now.timestamp())
            records[name] = record
        # During an upgrade, another clock process may have other jobs. Their records stay.
        row.figures |= {name: asdict(record) for name, record in records.items()}
        row.computed_at = now
        row.save()
        return records

    def _put_back(self, taken: dict[str, _Results]) -> None:
        with self._lock:
            for name, earlier in taken.items():
                later = self._results[name]
                earlier.outcomes.extend(later.outcomes)
                later.outcomes = earlier.outcomes
                later.active_at = later.active_at or earlier.active_at
                later.succeeded_at = later.succeeded_at or earlier.succeeded_at
            self._has_news = True

    def _note_stored_failures(self, name: str, record: JobRecord) -> None:
        """Learn of other processes' failures, so that a success in this process ends them."""
        failed = {subject: failure.is_lasting for subject, failure in record.failures.items()}
        for outcome in self._results[name].outcomes:
            if outcome.code is None:
                failed.pop(outcome.subject, None)
            else:
                failed.setdefault(outcome.subject, False)
        self._failed[name] = failed


def _merge(job: PeriodicJob, record: JobRecord, results: _Results, offset: float) -> None:
    """Add results to a record. `offset` turns monotonic time into the database's."""
    for subject, code, at in results.outcomes:
        if code is None:
            record.failures.pop(subject, None)
        else:
            record.add_failure(job, subject, code, at + offset)
    if results.active_at is not None:
        record.active_at = max(record.active_at, results.active_at + offset)
    # A run that found nothing due is no success while a row that keeps failing waits for its next attempt.
    if results.succeeded_at is not None and not any(failure.is_lasting for failure in record.failures.values()):
        record.succeeded_at = max(record.succeeded_at or 0.0, results.succeeded_at + offset)
