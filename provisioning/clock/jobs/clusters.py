"""The periodic jobs that start operations on clusters."""

from __future__ import annotations

from datetime import timedelta

from django.db.models.functions import Now

from provisioning.clock.declaration import PeriodicJob
from provisioning.services.closing import progress as closing
from provisioning.services.cluster import automatic_growth, automatic_restarts, automatic_suspensions, schedules
from provisioning.services.maintenance.due import query_unhindered
from provisioning.services.maintenance.periodic import run_maintenance
from provisioning.services.maintenance.waves.planning import start_for_end_of_support
from tenants.db_time import database_now

JOBS = (
    PeriodicJob(
        name="scheduled_backups",
        purpose="Starts the scheduled backups.",
        run=schedules.start_due_backups,
        query_due=schedules.query_due_backups,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="scheduled_restore_tests",
        purpose="Starts the scheduled restore tests.",
        run=schedules.start_due_drills,
        query_due=schedules.query_due_drills,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="late_restore_tests",
        purpose="Fails the restore tests that have taken too long.",
        run=schedules.fail_timed_out_drills,
        query_due=schedules.query_timed_out_copies,
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="automatic_restarts",
        purpose="Restarts the clusters whose nodes have earlier settings or keys.",
        run=automatic_restarts.restart_outdated,
        has_work=lambda: automatic_restarts.query_outdated().exists(),
        interval=timedelta(seconds=20),
        time_limit=timedelta(minutes=2),
    ),
    PeriodicJob(
        name="automatic_growth",
        purpose="Gives clusters more disk or memory, up to their ceilings.",
        run=automatic_growth.grow_due,
        has_work=lambda: automatic_growth.query_candidates().exists(),
        interval=timedelta(seconds=20),
        time_limit=timedelta(minutes=2),
    ),
    PeriodicJob(
        name="automatic_suspensions",
        purpose="Suspends and resumes clusters for their schedules and budgets.",
        run=lambda: automatic_suspensions.check_due_clusters(now=database_now()),
        query_due=lambda: automatic_suspensions.query_due(Now()),
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=2),
    ),
    PeriodicJob(
        name="maintenance",
        purpose="Starts and follows maintenance and fleet upgrades.",
        run=run_maintenance,
        query_due=lambda: query_unhindered(database_now()),
        has_work=lambda: True,
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="end_of_support",
        purpose="Starts a fleet upgrade from each release whose support ends soon.",
        run=start_for_end_of_support,
        interval=timedelta(minutes=5),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="closures",
        purpose="Takes the closures of organizations and accounts to their end.",
        run=closing.advance_due,
        query_due=closing.query_due,
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=30),
    ),
)
