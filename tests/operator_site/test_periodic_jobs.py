"""The overview, the page of periodic jobs, the metrics and `/readyz` agree about a job."""

import re
import time

import pytest
from django.db.models.functions import Now

from provisioning.clock import records
from provisioning.clock.reporting import Reporter
from provisioning.models import Installation
from tests.operator_site.pages import page
from tests.periodic_jobs import JOBS, report_working_jobs

pytestmark = pytest.mark.django_db


def fail_twice(name, subject, code):
    skipped = [0.0]
    reporter = Reporter(JOBS.values(), lambda: time.monotonic() + skipped[0])
    reporter.record_outcome(JOBS[name], subject, code)
    skipped[0] = 60
    reporter.record_outcome(JOBS[name], subject, code)
    reporter.report()


def row_of(site, name):
    return re.search(rf'<tr id="{name}">.*?</tr>', page(site, "periodic_jobs"), re.DOTALL)[0]


def count_on_tile(site):
    return re.findall(r'periodic-jobs/"><strong>(\d+)', page(site, "index"))


def test_without_a_clock_process_the_installation_is_not_ready(site):
    response = site.get("/readyz")

    assert response.status_code == 503
    assert "No clock process has reported" in response.json()["checks"]["periodic_jobs"]["message"]
    assert "No clock process has reported" in page(site, "periodic_jobs")
    assert count_on_tile(site) == [str(len(JOBS))]


@pytest.mark.parametrize(
    ("subject", "problem", "title", "is_ready"),
    [(records.RUN, "failing", "Failing", False), ("region north", "rows_failing", "Region north: KeyError", True)],
)
def test_a_lasting_failure_shows_everywhere(site, subject, problem, title, is_ready):
    report_working_jobs()
    assert count_on_tile(site) == []
    assert "Working" in row_of(site, "inventory")

    fail_twice("inventory", subject, "KeyError")

    assert count_on_tile(site) == ["1"]
    assert title in row_of(site, "inventory")
    check = site.get("/readyz").json()["checks"]["periodic_jobs"]
    assert check["ok"] is is_ready
    assert f"inventory ({problem})" in check["message"]
    assert f'flowplane_periodic_job_problem{{name="inventory",problem="{problem}"}} 1.0' in site.get("/metrics").text


def test_a_failing_row_does_not_hide_that_work_is_waiting(site):
    report_working_jobs()

    fail_twice("inventory", "region north", "KeyError")
    fail_twice("inventory", records.BACKLOG, "work_not_done")

    assert "Failing for some rows" in row_of(site, "inventory")
    assert "Work is waiting" in row_of(site, "inventory")


def test_the_page_says_which_jobs_wait_while_the_database_is_stale(site):
    report_working_jobs()
    Installation.objects.update_or_create(pk=1, defaults={"stale_since": Now()})

    assert "Paused" in row_of(site, "invoices")
    assert "Working" in row_of(site, "webhooks")
