"""Whatever goes wrong with a periodic job raises the alert, and the alert ends with its cause."""

import json
from datetime import timedelta

import pytest
from django.db import connection

from common.errors import Temporary
from provisioning.clock import records
from provisioning.clock.backlog import BacklogWatch
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.clock.reporting import Reporter
from provisioning.clock.runs import Run
from provisioning.clock.states import load_job_states
from provisioning.models import KeptFigures, Region
from tenants.db_errors import NoResponse
from tenants.periodic import claim, isolating
from tests.periodic_jobs import JOBS
from tests.provisioning.clock.conftest import (
    CHECK,
    HOUR,
    MINUTE,
    Fault,
    connect_as_superuser,
    doing,
    read_problem,
    read_samples,
)

each_job = pytest.mark.parametrize("job", PERIODIC_JOBS, ids=JOBS)


def beside_others(job):
    """Return the job with the check that precedes it, and a job that shows whether others go on."""
    bystander = doing(JOBS["survey" if job.name != "survey" else "edges"])
    return [job, bystander] if job.name == CHECK.name else [CHECK, job, bystander]


@each_job
def test_a_failing_job_raises_the_alert_until_it_succeeds(job, start_clock):
    fault = Fault(ValueError("order-4711 has no total"))
    jobs = beside_others(doing(job, fault))
    clock = start_clock(*jobs)
    assert read_problem(job.name) is None, "one failure may be an accident"

    clock.pass_time(MINUTE)

    assert read_problem(job.name) == "failing"
    assert read_problem(jobs[-1].name) is None
    assert [it.labels["code"] for it in read_samples("last_failure_timestamp_seconds", job.name)] == ["ValueError"]
    assert read_samples("last_success_timestamp_seconds", job.name) == []
    assert "order-4711" not in json.dumps(KeptFigures.objects.get(name=records.KEPT_NAME).figures)

    fault.error = None
    clock.pass_time(MINUTE)

    assert read_problem(job.name) is None
    (failure,) = read_samples("last_failure_timestamp_seconds", job.name)
    (success,) = read_samples("last_success_timestamp_seconds", job.name)
    assert success.value > failure.value


@each_job
def test_a_hung_job_raises_the_alert_until_a_run_ends(job, start_clock, hang):
    jobs = beside_others(doing(job, hang))
    clock = start_clock(*jobs)

    clock.pass_time(job.time_limit.total_seconds())

    assert read_problem(job.name) == "hung"
    assert read_samples("last_success_timestamp_seconds", jobs[-1].name)

    hang.end()
    clock.pass_time(MINUTE)

    assert read_problem(job.name) is None


def test_every_job_is_overdue_until_a_clock_process_reports_and_after_it_has_ended(start_clock, moved_time):
    assert {read_problem(name) for name in ("invoices", "idempotency_keys")} == {"overdue"}

    clock = start_clock(*map(doing, PERIODIC_JOBS))
    assert load_job_states().troubled == []

    clock.scheduler.close()
    moved_time.skipped_seconds += 2 * MINUTE + 1
    assert [state.problem for state in load_job_states().states] == ["overdue"] * len(PERIODIC_JOBS)


def test_a_job_that_ends_its_process_each_time_becomes_overdue(start_clock, moved_time, hang, monkeypatch):
    monkeypatch.setattr("provisioning.clock.scheduler.SHUTDOWN_SECONDS", 0)
    job = doing(JOBS["task_mails"], hang)
    for _ in range(4):
        start_clock(CHECK, job).scheduler.close()
        moved_time.skipped_seconds += 100
    start_clock(CHECK, job)

    assert (read_problem(CHECK.name), read_problem(job.name)) == (None, "overdue")


def test_the_invoice_run_without_one_of_its_rights_raises_the_alert(start_clock):
    def change_right(statement):
        with connect_as_superuser() as superuser:
            superuser.execute(statement)

    clock = start_clock(CHECK, JOBS["invoices"])
    change_right("REVOKE SELECT ON billing_draftprogress FROM flowplane_system")
    try:
        clock.pass_time(MINUTE)
        clock.pass_time(MINUTE)
    finally:
        change_right("GRANT SELECT ON billing_draftprogress TO flowplane_system")

    assert read_problem("invoices") == "failing"
    (failure,) = read_samples("last_failure_timestamp_seconds", "invoices")
    assert failure.labels["code"] == "InsufficientPrivilege"
    clock.pass_time(MINUTE)
    assert read_problem("invoices") is None


class HourlyRow:
    """A row whose work is put off by an hour after each attempt."""

    def __init__(self, moved_time):
        self.fault = Fault(Temporary("The store is down."))
        self._time = moved_time
        self._due_at = 0

    def __call__(self):
        if self._time.monotonic() >= self._due_at:
            self._due_at = self._time.monotonic() + HOUR
            with isolating(Region(pk="north")):
                self.fault()
        with isolating(Region(pk="south")):
            pass


@pytest.mark.parametrize("cure", ["success", "deletion"])
def test_a_row_that_fails_once_an_hour_keeps_the_alert_on_between_its_attempts(cure, start_clock, moved_time):
    row = HourlyRow(moved_time)
    clock = start_clock(CHECK, doing(JOBS["scheduled_backups"], row))
    clock.pass_time(HOUR)
    succeeded = read_samples("last_success_timestamp_seconds", "scheduled_backups")
    for _ in range(6):
        clock.pass_time(HOUR / 2)
        assert read_problem("scheduled_backups") == "rows_failing"
    assert read_samples("last_success_timestamp_seconds", "scheduled_backups") == succeeded

    if cure == "success":
        row.fault.error = None
        clock.pass_time(HOUR)
    else:
        row._due_at = float("inf")
        clock.pass_time(3 * HOUR)
    assert read_problem("scheduled_backups") is None


def test_a_statement_that_is_given_up_before_the_time_limit_counts_as_hung(start_clock, moved_time):
    def wait_for_lock():
        with connection.wrap_database_errors:
            raise NoResponse("The database has not responded for 120 s.")

    job = doing(JOBS["budgets"], wait_for_lock)
    reporter = Reporter([job], moved_time.monotonic)

    Run(job, BacklogWatch(), reporter, moved_time.monotonic).execute()
    reporter.report()

    assert read_problem("budgets") == "hung"


def test_the_alert_ends_when_somebody_else_has_done_the_work(start_clock):
    months = ["2026-11"]
    clock = start_clock(CHECK, doing(JOBS["invoices"], Fault(KeyError()), query_due=lambda: months))
    clock.pass_time(MINUTE)
    assert read_problem("invoices") == "failing"

    months.clear()
    clock.pass_time(MINUTE)

    assert read_problem("invoices") is None


def test_a_success_in_another_process_ends_the_alert(start_clock):
    first = start_clock(CHECK, doing(JOBS["invoices"], Fault(KeyError())))
    first.pass_time(MINUTE)
    first.scheduler.close()
    assert read_problem("invoices") == "failing"

    start_clock(CHECK, doing(JOBS["invoices"])).pass_time(MINUTE)

    assert read_problem("invoices") is None


def test_a_rows_failure_is_logged_under_the_jobs_name(start_clock, caplog):
    def fail():
        with isolating(Region(pk="north")):
            raise Temporary("The store is down.")

    start_clock(CHECK, doing(JOBS["store_usage"], fail))

    assert "the periodic job store_usage on region north failed" in caplog.text


def test_the_record_of_many_failing_rows_is_bounded(start_clock):
    def fail_for_all():
        for number in range(3 * records.MAX_FAILED_ROWS):
            with isolating(Region(pk=f"region-{number}")):
                raise Temporary("The store is down.")

    start_clock(CHECK, doing(JOBS["store_usage"], fail_for_all)).pass_time(MINUTE)

    assert read_problem("store_usage") == "rows_failing"
    stored = KeptFigures.objects.get(name=records.KEPT_NAME).figures["store_usage"]
    assert len(stored["failures"]) == records.MAX_FAILED_ROWS


@pytest.fixture
def due_rows(start_clock):
    KeptFigures.objects.create(name="due row", computed_at="2020-01-01T00:00Z", figures={})
    rows = KeptFigures.objects.filter(name="due row")
    yield rows.all
    rows.delete()


def test_a_row_that_stays_locked_raises_the_alert_although_each_run_succeeds(start_clock, due_rows):
    def take_turn():
        claim(due_rows(), "computed_at", timedelta())

    clock = start_clock(CHECK, doing(JOBS["closures"], take_turn, query_due=due_rows))
    for _ in range(3):
        clock.pass_time(20 * MINUTE)
    assert read_problem("closures") is None, "a row that has its turn may be due again at once"

    with connect_as_superuser() as superuser, superuser.transaction():
        superuser.execute("SELECT FROM provisioning_keptfigures WHERE name = 'due row' FOR UPDATE")
        for _ in range(3):
            clock.pass_time(20 * MINUTE)
        assert read_problem("closures") == "work_waiting"

    clock.pass_time(MINUTE)
    assert read_problem("closures") is None


def test_work_without_rows_that_is_never_done_raises_the_alert(start_clock):
    months = ["2026-11"]
    clock = start_clock(CHECK, doing(JOBS["invoices"], query_due=lambda: months))
    clock.pass_time(29 * MINUTE)
    assert read_problem("invoices") is None
    clock.pass_time(2 * MINUTE)
    assert read_problem("invoices") == "work_waiting"

    months.clear()
    clock.pass_time(MINUTE)
    assert read_problem("invoices") is None


def test_a_failure_still_lasts_after_the_databases_clock_has_gone_back(start_clock, moved_time, monkeypatch):
    clock = start_clock(CHECK, doing(JOBS["invoices"], Fault(KeyError())))
    for module in ("reporting", "states"):
        monkeypatch.setattr(
            f"provisioning.clock.{module}.database_now", lambda: moved_time.database_now() - timedelta(days=1)
        )

    clock.pass_time(MINUTE)
    clock.pass_time(MINUTE)

    assert (read_problem(CHECK.name), read_problem("invoices")) == (None, "failing")
