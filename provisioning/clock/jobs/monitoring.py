"""The periodic jobs that keep figures for operators and for the status page."""

from __future__ import annotations

from datetime import timedelta

from provisioning.clock.declaration import PeriodicJob
from provisioning.monitoring import edges, readings, revenue, survey
from provisioning.monitoring.status import recording, static_copy

JOBS = (
    PeriodicJob(
        name="survey",
        purpose="Counts what needs an operator, for the tiles and the metrics.",
        run=survey.keep_survey,
        interval=survey.INTERVAL,
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="readings",
        purpose="Reads the nodes’ figures in rotation.",
        run=readings.read_due,
        interval=survey.INTERVAL,
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="requested_logs",
        purpose="Reads the figures and logs for which an operator waits.",
        run=readings.read_requested,
        query_due=readings.query_requested,
        interval=timedelta(seconds=2),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="edges",
        purpose="Probes the regions’ edges and wakers.",
        run=edges.keep_edge_states,
        interval=survey.INTERVAL,
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="status",
        purpose="Measures the components of the status page, once a minute.",
        run=recording.record_status,
        has_work=recording.is_due,
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="status_copy",
        purpose="Copies the status page to its bucket.",
        run=static_copy.StatusCopier(),
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="revenue",
        purpose="Sums the revenue by region.",
        run=revenue.keep_revenue,
        interval=timedelta(minutes=5),
        time_limit=timedelta(hours=1),
        may_run_on_stale_database=True,
    ),
)
