"""A real scheduler with real threads and connections, whose time a test can move."""

import threading
import time
from dataclasses import replace
from datetime import timedelta

import psycopg
import pytest
from django.conf import settings
from django.db import connection
from django.db.backends.signals import connection_created

from config.monitoring import metrics
from embedded.database import superuser_address
from embedded.home import Home, locate
from provisioning.clock import records, reporting, scheduler, states
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.clock.scheduler import Scheduler
from provisioning.models import Installation, KeptFigures
from tenants.db_time import database_now
from tests.provisioning.conftest import use_system_role
from tests.waiting import wait_until

MINUTE = 60
HOUR = 3600


def doing(job, work=lambda: None, **changes):
    """Return the job with its declared times and rights, but other work."""
    return replace(job, **({"run": work, "has_work": None, "query_due": None} | changes))


CHECK = doing(PERIODIC_JOBS[0])


class Fault:
    def __init__(self, error):
        self.error = error

    def __call__(self):
        if self.error:
            raise self.error


def connect_as_superuser():
    return psycopg.connect(
        superuser_address(Home(settings.HOME_DIR.parent, locate().cache)), dbname="flowplane", autocommit=True
    )


class Time:
    """The process's and the database's clock, which both keep running."""

    def __init__(self):
        self.skipped_seconds = 0.0

    def monotonic(self):
        return time.monotonic() + self.skipped_seconds

    def database_now(self):
        return database_now() + timedelta(seconds=self.skipped_seconds)


class Hang:
    """A job's work that blocks until the test ends it."""

    def __init__(self):
        self.threads = set()
        self.may_end = threading.Event()

    def __call__(self):
        self.threads.add(threading.current_thread())
        self.may_end.wait()

    def holds(self, thread):
        return thread in self.threads and not self.may_end.is_set()

    def end(self):
        self.may_end.set()


class ClockProcess:
    def __init__(self, jobs, time, hang):
        self.scheduler = Scheduler(jobs, time.monotonic)
        self._time = time
        self._hang = hang

    def settle(self, then_skip=0.0):
        """Tick until only hung runs are left. Time is skipped only then, or any run might look hung."""

        def is_settled():
            self.scheduler.tick()
            with self.scheduler._lock:
                runs = [entry.run for entry in self.scheduler._entries if entry.run]
                if self.scheduler._choose() or not all(self._hang.holds(run.thread) for run in runs):
                    return False
                self._time.skipped_seconds += then_skip
                return True

        wait_until(is_settled, "The end of the runs", min_pause=0.002)

    def pass_time(self, seconds):
        """Let this time pass, and then let the jobs run and the process report."""
        self.settle(then_skip=seconds)
        self.settle(then_skip=2)
        self.settle()


@pytest.fixture
def moved_time(monkeypatch):
    moved = Time()
    monkeypatch.setattr(reporting, "database_now", moved.database_now)
    monkeypatch.setattr(states, "database_now", moved.database_now)
    return moved


@pytest.fixture
def hang():
    return Hang()


@pytest.fixture
def start_clock(django_db_setup, django_db_blocker, moved_time, hang, monkeypatch):
    """Return a function that starts a scheduler for some jobs. Their results are committed."""
    monkeypatch.setattr(scheduler, "PATIENCE_SECONDS", 0.002)
    started = []

    def start(*jobs):
        started.append(ClockProcess(jobs, moved_time, hang))
        started[-1].pass_time(0)
        return started[-1]

    def act_as_system(**_):
        use_system_role()

    with django_db_blocker.unblock():
        use_system_role()
        connection_created.connect(act_as_system)
        yield start
        hang.end()
        for process in started:
            process.scheduler.close()
        for thread in hang.threads:
            thread.join(60)
        connection_created.disconnect(act_as_system)
        KeptFigures.objects.filter(name=records.KEPT_NAME).delete()
        Installation.objects.update(stale_since=None)
        connection.close()


def read_samples(metric, name):
    """Return a job's samples of a metric, as a scrape would get them."""
    samples = [sample for family in metrics._periodic_jobs() for sample in family.samples]
    return [it for it in samples if it.name == f"flowplane_periodic_job_{metric}" and it.labels["name"] == name]


def read_problem(name):
    """Return the problem on which the shipped alert fires for this job, or None."""
    (sample,) = read_samples("problem", name)
    return sample.labels["problem"] if sample.value else None
