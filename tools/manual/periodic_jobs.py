"""The clock process's periodic jobs, from their declarations."""

from __future__ import annotations

from collections.abc import Iterator

from provisioning.clock.declaration import PeriodicJob, format_duration
from provisioning.clock.jobs import PERIODIC_JOBS
from tools.manual.markup import code, plain, table


def describe_jobs() -> Iterator[str]:
    """Yield the page of periodic jobs."""
    yield "# Periodic jobs"
    yield (
        "Flowplane's clock process runs these jobs. [Monitoring](../admin/operating.md#periodic-jobs) says how to "
        "watch them."
    )
    yield (
        "A run that makes no progress within its *time limit* counts as hung. Work that stays due for longer than the "
        "*longest wait* raises the alert too. The last column says whether the job runs on "
        "[a stale database](../runbook/control-plane.md#stale-database)."
    )
    header = ("job", "what it does", "every", "time limit", "longest wait", "on a stale database")
    yield table(header, sorted(map(_describe, PERIODIC_JOBS)))


def _describe(job: PeriodicJob) -> tuple[str, ...]:
    return (
        code(job.name),
        plain(job.purpose),
        format_duration(job.interval),
        format_duration(job.time_limit),
        format_duration(job.max_wait) if job.query_due else "",
        "runs" if job.may_run_on_stale_database else "waits",
    )
