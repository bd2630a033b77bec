"""The declared jobs work as declared, and no code goes around their rules."""

import re
import time
from datetime import timedelta

import pytest
from django.db.models.functions import Now

from embedded.setup import CHECKOUT
from provisioning.clock.backlog import BacklogWatch
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.clock.runs import Ending
from provisioning.models import KeptFigures
from tenants.periodic import claim
from tests.periodic_jobs import JOBS, try_job
from tests.provisioning.conftest import make_clusters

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
        assert job.time_limit >= timedelta(minutes=2), "a statement may take that long"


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
