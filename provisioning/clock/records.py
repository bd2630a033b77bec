"""What the database holds about each periodic job: only times, codes and the ids of rows.

All jobs share one row of `KeptFigures`, so an idle installation writes it twice a minute, and a scrape reads it with
one statement. Times are seconds since 1970 by the database's clock.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from provisioning.clock.declaration import PeriodicJob

KEPT_NAME = "periodic jobs"

# The subjects of the failures that concern no single row.
LOOK_FOR_WORK = "look for work"
RUN = "run"
TIME_LIMIT = "time limit"
BACKLOG = "backlog"
JOB_SUBJECTS = (LOOK_FOR_WORK, RUN, TIME_LIMIT, BACKLOG)

MAX_FAILED_ROWS = 20
# A failure lasts once it has come again after this time, without a success in between.
LASTING_SECONDS = 45.0
# Some rows are tried again only after an hour.
_FIRST_FAILURE_KEPT_SECONDS = 3 * 3600.0


@dataclass(slots=True)
class Failure:
    """A failure after which its subject has not succeeded yet."""

    code: str
    first_at: float
    last_at: float
    # A row that was deleted never succeeds, so a failure also ends when it no longer comes again.
    expires_at: float
    is_lasting: bool


@dataclass(slots=True)
class JobRecord:
    """One job's results in all clock processes.

    Attributes:
        active_at: when a run last ended or passed a checkpoint.
        succeeded_at: when a run last ended while the job had no failure. A run may have found nothing to do.
        failures: by subject, which is a row or one of `JOB_SUBJECTS`.
    """

    active_at: float
    succeeded_at: float | None = None
    failed_at: float | None = None
    failure_code: str = ""
    failures: dict[str, Failure] = field(default_factory=dict)

    @classmethod
    def from_json(cls, stored: dict[str, Any]) -> JobRecord:
        """Return the record that `dataclasses.asdict` has written."""
        failures = {subject: Failure(**fields) for subject, fields in stored["failures"].items()}
        return cls(**(stored | {"failures": failures}))

    def add_failure(self, job: PeriodicJob, subject: str, code: str, at: float) -> None:
        """Record a failure. Beyond `MAX_FAILED_ROWS`, a further row waits until one of those has succeeded."""
        self.failed_at = at
        self.failure_code = code
        earlier = self.failures.get(subject)
        if earlier is None and subject not in JOB_SUBJECTS and len(self.failures) >= MAX_FAILED_ROWS:
            return
        first_at = earlier.first_at if earlier else at
        # These two are only reported after a long wait.
        is_lasting = subject in (TIME_LIMIT, BACKLOG) or at - first_at >= LASTING_SECONDS
        kept_seconds = _FIRST_FAILURE_KEPT_SECONDS
        if is_lasting:
            pause = at - earlier.last_at if earlier else 0.0
            kept_seconds = max(2.5 * pause, (job.time_limit + 2 * job.interval).total_seconds())
        self.failures[subject] = Failure(code, first_at, at, at + kept_seconds, is_lasting)

    def drop_expired(self, now: float) -> None:
        """Forget the failures that have not come again."""
        self.failures = {subject: failure for subject, failure in self.failures.items() if failure.expires_at > now}

    def shift(self, seconds: float) -> None:
        """Move all times, because the database's clock has jumped."""
        self.active_at += seconds
        if self.succeeded_at is not None:
            self.succeeded_at += seconds
        if self.failed_at is not None:
            self.failed_at += seconds
        for failure in self.failures.values():
            failure.first_at += seconds
            failure.last_at += seconds
            failure.expires_at += seconds
