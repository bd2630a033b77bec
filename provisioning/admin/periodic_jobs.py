"""The operator site's page and tile about the periodic jobs."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from django.urls import reverse
from django.utils.html import format_html_join
from django.utils.safestring import SafeString

from provisioning.admin.operator_alerts import Section
from provisioning.clock.declaration import format_duration
from provisioning.clock.records import JobRecord
from provisioning.clock.states import JobState, Problem, list_failed_rows, load_job_states
from provisioning.services import stale_database
from tenants.admin.display import badge

_PROBLEM_TITLES = {
    Problem.OVERDUE: "Overdue",
    Problem.HUNG: "Hung",
    Problem.FAILING: "Failing",
    Problem.ROWS_FAILING: "Failing for some rows",
    Problem.WORK_WAITING: "Work is waiting",
}


@dataclass(frozen=True, slots=True)
class JobRow:
    """One job in the table. `failed_rows` has each row's name, its failure's code, and since when it fails."""

    name: str
    purpose: str
    interval: str
    status: SafeString
    succeeded_at: datetime | None
    failed_at: datetime | None
    failure_code: str
    failed_rows: list[tuple[str, str, datetime | None]]


def build_tile() -> Section:
    """Return the overview's tile. It does not come from the survey, which is itself a periodic job."""
    troubled = load_job_states().troubled
    is_urgent = any(state.problem and state.problem.stops_job for state in troubled)
    return Section("Periodic jobs with a problem", len(troubled), reverse("admin:periodic_jobs"), is_urgent=is_urgent)


def list_jobs() -> dict[str, Any]:
    """Return the context of the page, on which the jobs with a problem come first."""
    found = load_job_states()
    is_stale = stale_database.is_stale()
    states = sorted(found.states, key=_rank)
    return {
        "title": "Periodic jobs",
        "is_clock_silent": found.is_clock_silent,
        "now": _to_datetime(found.now),
        "jobs": [_describe(state, is_stale=is_stale) for state in states],
    }


def _rank(state: JobState) -> tuple[bool, bool, str]:
    has_failed = bool(state.record and state.record.failures)
    return state.problem is None, not has_failed, state.job.name


def _describe(state: JobState, *, is_stale: bool) -> JobRow:
    job = state.job
    record = state.record or JobRecord(active_at=0)
    if state.problems:
        badges = [(badge(_PROBLEM_TITLES[it], "bad" if it.stops_job else "warning"),) for it in state.problems]
        status = format_html_join(" ", "{}", badges)
    elif is_stale and not job.may_run_on_stale_database:
        status = badge("Paused: the database is stale", "warning")
    elif record.failures:
        status = badge("Will try again", "neutral")
    else:
        status = badge("Working", "good")
    return JobRow(
        name=job.name,
        purpose=job.purpose,
        interval=format_duration(job.interval),
        status=status,
        succeeded_at=_to_datetime(record.succeeded_at),
        failed_at=_to_datetime(record.failed_at),
        failure_code=record.failure_code,
        failed_rows=[
            (subject, failure.code, _to_datetime(failure.first_at))
            for subject, failure in list_failed_rows(record).items()
        ],
    )


def _to_datetime(seconds: float | None) -> datetime | None:
    return None if seconds is None else datetime.fromtimestamp(seconds, UTC)
