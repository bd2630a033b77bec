"""Runs the declared periodic jobs in the test's own thread and transaction, as the clock process would."""

import time

from provisioning.clock.backlog import BacklogWatch
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.clock.reporting import Reporter
from provisioning.clock.runs import Ending, Run

JOBS = {job.name: job for job in PERIODIC_JOBS}


def try_job(name) -> Ending:
    """Run a job once, and return how that ended. A job that must not run on a stale database ends as `STOPPED`."""
    return Run(JOBS[name], BacklogWatch(), Reporter([], time.monotonic), time.monotonic).execute()


def run_jobs(*names):
    """Run each of these jobs once. None may fail."""
    for name in names:
        assert try_job(name) in (Ending.COMPLETED, Ending.STOPPED), f"The job {name} has failed. See the log."


def report_working_jobs():
    """Store that each job has just succeeded, for the tests of `/readyz` that have no clock process."""
    reporter = Reporter(PERIODIC_JOBS, time.monotonic)
    for job in PERIODIC_JOBS:
        reporter.record_activity(job, is_success=True)
    reporter.report()
