"""The check for a stale database precedes every job. Apart from that, no job waits for another."""

import threading
from collections import Counter

import pytest
from django.db import OperationalError, connection, transaction
from django.db.models.functions import Now

from provisioning.clock import scheduler
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.models import Installation, KeptFigures
from tenants.periodic import checkpoint
from tests.periodic_jobs import JOBS
from tests.provisioning.clock.conftest import CHECK, HOUR, MINUTE, Fault, connect_as_superuser, doing, read_problem
from tests.waiting import wait_until

# The jobs that ran on a stale database in release 0.5.0. A further one needs a reason why it does no harm there.
RUN_ON_STALE_DATABASE = """
    stale_database_check due_clusters revocation_delivery token_keys inventory retained_volumes release_checks draining
    recovery_fences scheduled_backups scheduled_restore_tests late_restore_tests store_watch store_usage store_keys
    second_sites cluster_keys database_keys default_currency vat_checks exchange_rates debts overdue_mails bulk_mails
    notice_mails invoice_mails alert_observations alert_mails task_mails webhooks survey readings requested_logs edges
    status status_copy revenue expired_rows webhook_logs payment_events idempotency_keys
"""


def counting(runs, jobs=PERIODIC_JOBS):
    return [doing(job, lambda name=job.name: runs.update([name])) for job in jobs]


def make_stale():
    Installation.objects.update_or_create(pk=1, defaults={"stale_since": Now()})


def count_sessions():
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()")
        return cursor.fetchone()[0]


def test_on_a_stale_database_only_the_declared_jobs_run_and_the_others_raise_no_alert(start_clock):
    runs = Counter()
    findings = [make_stale]
    check = doing(CHECK, lambda: findings and findings.pop()())
    clock = start_clock(check, *counting(runs, PERIODIC_JOBS[1:]))
    clock.pass_time(2 * HOUR)
    assert {CHECK.name, *runs} == set(RUN_ON_STALE_DATABASE.split())
    assert read_problem("invoices") is None

    Installation.objects.update(stale_since=None)
    clock.pass_time(MINUTE)
    assert {CHECK.name, *runs} == JOBS.keys()


def test_a_run_ends_at_its_next_checkpoint_once_the_database_is_stale(start_clock):
    steps = []

    def work():
        for step in range(3):
            checkpoint()
            steps.append(step)
            make_stale()

    start_clock(CHECK, doing(JOBS["closures"], work))

    assert steps == [0]


def test_no_job_starts_before_the_first_check_has_ended(start_clock, hang):
    runs = Counter()
    clock = start_clock(doing(CHECK, hang), *counting(runs, PERIODIC_JOBS[1:]))
    clock.pass_time(MINUTE)
    assert not runs

    hang.end()
    clock.settle()
    assert len(runs) == len(JOBS) - 1


def test_while_the_check_fails_only_the_jobs_run_that_may_run_on_a_stale_database(start_clock):
    runs = Counter()
    start_clock(doing(CHECK, Fault(KeyError())), *counting(runs, PERIODIC_JOBS[1:])).pass_time(MINUTE)
    assert {CHECK.name, *runs} == set(RUN_ON_STALE_DATABASE.split())


@pytest.mark.parametrize("event", ["outage", "freeze"])
def test_the_check_comes_first_again_after_an_outage_or_a_freeze(event, start_clock, hang):
    """The database that answers afterwards may be a restored one."""
    runs, outages, is_check_slow = Counter(), [], threading.Event()

    def outage():
        if outages:
            connection.cursor().execute(outages.pop())

    def check():
        if is_check_slow.is_set():
            hang()

    clock = start_clock(doing(CHECK, check), doing(JOBS["webhooks"], outage), *counting(runs, [JOBS["payments"]]))
    is_check_slow.set()
    if event == "outage":
        # The session's own role may end it.
        outages.append("RESET ROLE; SELECT pg_terminate_backend(pg_backend_pid())")
        clock.pass_time(2)
    else:
        clock.pass_time(MINUTE)
    runs.clear()

    clock.pass_time(2)
    assert not runs
    hang.end()
    clock.pass_time(2)
    assert runs


def test_a_job_that_keeps_failing_on_a_read_only_database_holds_back_no_other(start_clock):
    def write():
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute("SET TRANSACTION READ ONLY")
            Installation.objects.update(has_acted=True)

    runs = Counter()
    clock = start_clock(doing(CHECK, write), doing(JOBS["due_clusters"], write), *counting(runs, [JOBS["token_keys"]]))
    runs.clear()

    for _ in range(3):
        clock.pass_time(2)

    assert runs["token_keys"] >= 3


def test_a_job_that_has_failed_in_an_outage_runs_again_as_soon_as_that_ends(start_clock):
    outage = Fault(OperationalError("The server is down."))
    clock = start_clock(doing(CHECK, outage), doing(JOBS["idempotency_keys"], outage))
    clock.pass_time(MINUTE)
    assert read_problem("idempotency_keys") == "failing"

    outage.error = None
    clock.pass_time(10)

    assert read_problem("idempotency_keys") is None


def test_hung_jobs_delay_no_other_job(start_clock, hang):
    runs = Counter()
    hung = [job for job in PERIODIC_JOBS if not job.is_urgent][:20]
    others = [job for job in PERIODIC_JOBS if job not in hung]
    clock = start_clock(*counting(runs, others), *(doing(job, hang) for job in hung))
    runs.clear()

    clock.pass_time(MINUTE)

    assert len(hang.threads) == len(hung), "none has begun a second run"
    assert runs.keys() == {job.name for job in others if job.interval.total_seconds() <= MINUTE}


def test_clusters_are_reconciled_within_the_connections_even_if_all_other_jobs_hang(start_clock, hang):
    def hang_with_connection():
        connection.ensure_connection()
        hang()

    runs = Counter()
    urgent = [job for job in PERIODIC_JOBS if job.is_urgent]
    sessions_before = count_sessions()
    clock = start_clock(
        *counting(runs, urgent), *(doing(job, hang_with_connection) for job in PERIODIC_JOBS if not job.is_urgent)
    )
    runs.clear()

    clock.pass_time(10)

    assert "due_clusters" in runs
    assert runs.keys() == {job.name for job in urgent}
    assert 20 < count_sessions() - sessions_before <= 30


@pytest.mark.parametrize("place", ["statement", "code"])
def test_a_hung_run_loses_its_locks_and_commits_nothing(place, start_clock, hang):
    KeptFigures.objects.update_or_create(name="locked", defaults={"computed_at": Now(), "figures": "before"})
    row = KeptFigures.objects.filter(name="locked")
    attempts = []

    def work():
        if attempts:
            return
        attempts.append(threading.current_thread())
        with transaction.atomic():
            row.update(figures="during")
            if place == "statement":
                hang.threads.add(threading.current_thread())
                connection.cursor().execute("SELECT pg_sleep(600)")
            hang()
        row.update(figures="after")

    def is_unlocked():
        with transaction.atomic():
            return row.select_for_update(skip_locked=True).exists()

    def is_sleeping():
        with connect_as_superuser() as superuser:
            return superuser.execute("SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'").rowcount

    clock = start_clock(CHECK, doing(JOBS["survey"], work))
    wait_until(lambda: place == "code" or is_sleeping())
    assert not is_unlocked()

    clock.pass_time(JOBS["survey"].time_limit.total_seconds())
    wait_until(is_unlocked)
    hang.end()
    attempts[0].join(60)

    assert not attempts[0].is_alive()
    assert row.get().figures == "before"


def test_a_long_run_that_makes_progress_is_not_hung(start_clock, hang):
    turns, has_passed = threading.Semaphore(0), threading.Semaphore(0)

    def work():
        hang.threads.add(threading.current_thread())
        for _ in range(5):
            turns.acquire()
            checkpoint()
            has_passed.release()
        hang()

    clock = start_clock(CHECK, doing(JOBS["webhooks"], work))
    for _ in range(5):
        clock.pass_time(100)
        turns.release()
        assert has_passed.acquire(timeout=60)

    assert (read_problem("webhooks"), len(hang.threads)) == (None, 1)


@pytest.mark.parametrize(("name", "needs_restart"), [("webhooks", False), ("due_clusters", True)])
def test_a_job_that_always_hangs_takes_few_threads_and_keeps_its_alert(name, needs_restart, start_clock, hang):
    clock = start_clock(CHECK, doing(JOBS[name], hang))

    for _ in range(10):
        clock.pass_time(HOUR)
        assert read_problem(name) == "hung"

    assert len(hang.threads) == scheduler.MAX_HUNG_THREADS
    assert clock.scheduler.needs_restart is needs_restart


def test_a_job_runs_once_in_each_interval(start_clock):
    runs = Counter()
    clock = start_clock(CHECK, *counting(runs, [JOBS["invoices"], JOBS["idempotency_keys"]]))

    for _ in range(10):
        clock.pass_time(MINUTE)

    assert runs == {"invoices": 11, "idempotency_keys": 1}
