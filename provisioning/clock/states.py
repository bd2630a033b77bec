"""Says how each periodic job is. The operator site, the metrics and `/readyz` all read this, in the web process."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum

from provisioning.clock import records
from provisioning.clock.declaration import PeriodicJob
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.clock.records import Failure, JobRecord
from provisioning.models import KeptFigures
from tenants.db_time import database_now

# A clock process reports every 30 s.
MAX_SILENCE = timedelta(minutes=2)


class Problem(StrEnum):
    """Why a job needs an operator."""

    OVERDUE = "overdue"
    HUNG = "hung"
    FAILING = "failing"
    ROWS_FAILING = "rows_failing"
    WORK_WAITING = "work_waiting"

    @property
    def stops_job(self) -> bool:
        """Whether the whole job makes no progress. The other problems may concern one cluster or one region."""
        return self in (Problem.OVERDUE, Problem.HUNG, Problem.FAILING)


@dataclass(frozen=True, slots=True)
class JobState:
    """A job with its problems, the gravest first. It has no record until a clock process has reported on it."""

    job: PeriodicJob
    record: JobRecord | None
    problems: list[Problem]

    @property
    def problem(self) -> Problem | None:
        """The gravest problem, which is the one that the metrics name."""
        return next(iter(self.problems), None)


@dataclass(frozen=True, slots=True)
class JobStates:
    """All declared jobs at the time `now`, in seconds since 1970."""

    states: list[JobState]
    now: float
    is_clock_silent: bool

    @property
    def troubled(self) -> list[JobState]:
        """The jobs that have a problem."""
        return [state for state in self.states if state.problem]


def load_job_states() -> JobStates:
    """Return the state of each declared job. Two statements."""
    row = KeptFigures.objects.filter(name=records.KEPT_NAME).first()
    now = database_now()
    # A report from the future is from before the database's clock went back.
    is_clock_silent = row is None or abs(now - row.computed_at) > MAX_SILENCE
    states = []
    for job in PERIODIC_JOBS:
        if row is None or job.name not in row.figures:
            states.append(JobState(job, None, [Problem.OVERDUE]))
            continue
        record = JobRecord.from_json(row.figures[job.name])
        problems = [Problem.OVERDUE] if is_clock_silent else _list_problems(job, record, now.timestamp())
        states.append(JobState(job, record, problems))
    return JobStates(states, now.timestamp(), is_clock_silent)


def list_failed_rows(record: JobRecord) -> dict[str, Failure]:
    """Return the failures of single rows, by subject."""
    return {subject: failure for subject, failure in record.failures.items() if subject not in records.JOB_SUBJECTS}


def _list_problems(job: PeriodicJob, record: JobRecord, now: float) -> list[Problem]:
    lasting = {subject for subject, failure in record.failures.items() if failure.is_lasting}
    applies = {
        Problem.HUNG: records.TIME_LIMIT in lasting,
        Problem.OVERDUE: now - record.active_at > (job.interval + job.time_limit + MAX_SILENCE).total_seconds(),
        Problem.FAILING: records.LOOK_FOR_WORK in lasting or records.RUN in lasting,
        Problem.ROWS_FAILING: not lasting.isdisjoint(list_failed_rows(record)),
        Problem.WORK_WAITING: records.BACKLOG in lasting,
    }
    return [problem for problem, is_so in applies.items() if is_so]
