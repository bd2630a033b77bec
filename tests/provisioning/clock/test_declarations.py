"""The declared jobs work as declared, and no code goes around their rules."""

import re
import time
from datetime import timedelta

import pytest
from django.db import ProgrammingError, connection, transaction
from django.db.models.functions import Now

from billing.models import Resource
from embedded.setup import CHECKOUT
from provisioning.clock.backlog import BacklogWatch
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.clock.reporting import Reporter
from provisioning.clock.runs import Ending, Run
from provisioning.models import Backup, Cluster, KeptFigures
from tenants.periodic import claim
from tests.periodic_jobs import JOBS, try_job
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.helpers import create_healthy
from tests.provisioning.rows import make_backup

APPS = ("tenants", "billing", "provisioning", "console", "config")


def find_files(pattern):
    paths = (path for app in APPS for path in (CHECKOUT / app).rglob("*.py") if "migrations" not in path.parts)
    return {str(path.relative_to(CHECKOUT)) for path in paths if re.search(pattern, path.read_text())}


def test_each_job_has_a_name_of_its_own_and_times_in_whole_seconds():
    assert len(JOBS) == len(PERIODIC_JOBS)
    assert PERIODIC_JOBS[0].name == "stale_database_check"
    for job in PERIODIC_JOBS:
        assert re.fullmatch("[a-z_]+", job.name)
        assert job.interval >= timedelta(seconds=1)
        assert job.interval.microseconds == 0
        assert job.time_limit >= timedelta(minutes=2), f"{job.name} needs at least 2 min, as a statement may take"


@pytest.mark.usefixtures("fake_local_region")
def test_each_job_runs_and_can_list_its_due_work(acorn, region):
    make_clusters(acorn, 2)
    for job in PERIODIC_JOBS:
        assert try_job(job.name) is Ending.COMPLETED, job.name
        # Another process may have done the work since this one found it. Only payments need a provider for that.
        if job.name != "payments":
            job.run()
        if job.query_due:
            watch = BacklogWatch()
            assert watch.measure_wait(job.query_due(), time.monotonic()) is None


class FailingStatement:
    """Lets the statement with this number fail, as a missing right or a bad row would."""

    def __init__(self, number):
        self.left = number
        self.failed_sql = ""

    def __call__(self, execute, sql, *arguments):
        if "SAVEPOINT" not in sql:
            self.left -= 1
            if self.left == -1:
                self.failed_sql = sql
                raise ProgrammingError("permission denied")
        return execute(sql, *arguments)


@pytest.mark.usefixtures("fake_local_region")
def test_no_job_hides_the_failure_of_any_of_its_statements(alice, region):
    make_backup(create_healthy(alice, cluster_request()))
    Cluster.objects.update(cleanup_due_at=Now(), backup_due_at=Now(), backup_every_hours=24)
    Backup.objects.update(check_due_at=Now())
    Resource.objects.update(measure_due_at=Now())
    for job in PERIODIC_JOBS:
        # The survey has one statement for each tile, and no error boundary.
        for number in range(3 if job.name == "survey" else 100):
            fault = FailingStatement(number)
            reporter = Reporter([job], time.monotonic)
            with transaction.atomic():
                with connection.execute_wrapper(fault):
                    Run(job, BacklogWatch(), reporter, time.monotonic).execute()
                transaction.set_rollback(True)
            if not fault.failed_sql:
                break
            assert reporter._failed[job.name], f"{job.name} has hidden the failure of: {fault.failed_sql}"


@pytest.mark.django_db
def test_a_claim_puts_off_the_first_due_rows():
    for minutes in (3, 1, 2):
        KeptFigures.objects.create(name=f"{minutes}", computed_at=Now() - timedelta(minutes=minutes), figures={})
    due = KeptFigures.objects.filter(computed_at__lte=Now()).order_by("computed_at")

    claimed = claim(due, "computed_at", timedelta(hours=1), limit=2)

    assert [row.name for row in claimed] == ["3", "2"]
    assert [row.name for row in due] == ["1"]
    assert KeptFigures.objects.filter(computed_at=claimed[0].computed_at).count() == 2


def test_only_the_shared_claim_skips_locked_rows():
    assert find_files("skip_locked=") == {"tenants/periodic/claims.py"}


def test_no_job_decides_for_itself_whether_it_runs_on_a_stale_database():
    assert find_files(r"stale_database\.is_stale\(") == {
        "provisioning/clock/runs.py",
        # These only say that it is stale.
        "config/monitoring/health.py",
        "config/monitoring/metrics.py",
        "provisioning/admin/periodic_jobs.py",
        # These refuse an operator's request.
        "provisioning/management/commands/run_invoices.py",
        "provisioning/services/self_tests/runs.py",
        # This job ends suspensions there, but begins none.
        "provisioning/services/operator/sanctions/cases.py",
        # This looks again between a long listing and the deletion that follows from it.
        "provisioning/services/stores/store_cleanup.py",
    }
