"""One run of a periodic job: look for work, do it unless the database forbids that, and record how it went."""

from __future__ import annotations

import logging
import os
import socket
import threading
from collections.abc import Callable, Collection, Hashable
from contextlib import suppress
from enum import Enum, auto
from typing import Any, NoReturn

import psycopg
from django.db import DEFAULT_DB_ALIAS, connections

from provisioning.clock import records
from provisioning.clock.backlog import BacklogWatch
from provisioning.clock.declaration import PeriodicJob
from provisioning.clock.reporting import Reporter
from provisioning.services import stale_database
from tenants.db_errors import NoResponse, is_unavailable
from tenants.periodic.progress import RunStopped, code_of, current_observer, log_failure

logger = logging.getLogger(__name__)

TIME_LIMIT_EXCEEDED = "time_limit_exceeded"
WORK_NOT_DONE = "work_not_done"
_CANCEL_SECONDS = 5.0


class Ending(Enum):
    """How a run has ended."""

    # Also if there was nothing to do, or single rows have failed.
    COMPLETED = auto()
    STOPPED = auto()
    FAILED = auto()
    DATABASE_UNAVAILABLE = auto()


class Run:
    """Belongs to the thread that has created it. Other threads may `stop` or `abandon` it."""

    def __init__(
        self, job: PeriodicJob, backlog: BacklogWatch, reporter: Reporter, monotonic: Callable[[], float]
    ) -> None:
        self.job = job
        self.thread = threading.current_thread()
        self.is_abandoned = False
        # The text of the error, if the run has ended with `Ending.DATABASE_UNAVAILABLE`.
        self.outage_reason = ""
        self.has_lost_connection = False
        self._backlog = backlog
        self._reporter = reporter
        self._monotonic = monotonic
        self._database = connections[DEFAULT_DB_ALIAS]
        self._progress_at = monotonic()
        self._must_stop = False
        self._failed_subjects: set[str] = set()

    def execute(self) -> Ending:
        """Run the job. This raises no error of the job's."""
        token = current_observer.set(self)
        subject = records.LOOK_FOR_WORK
        try:
            is_due = self.job.is_due()
            self.record_outcome(subject, None)
            subject = records.RUN
            if is_due:
                self._work()
            else:
                self._backlog.clear()
                self.record_outcome(records.BACKLOG, None)
            self.record_outcome(records.RUN, None)
            ending = Ending.COMPLETED
        except RunStopped:
            ending = Ending.STOPPED
        except Exception as error:  # noqa: BLE001 - error boundary: one failing job must not stop the process
            ending = self._fail(subject, error)
        finally:
            current_observer.reset(token)
        if not self.is_abandoned:
            self.record_outcome(records.TIME_LIMIT, None)
            is_success = ending is Ending.COMPLETED and not self._failed_subjects
            self._reporter.record_activity(self.job, is_success=is_success)
        return ending

    @property
    def job_name(self) -> str:
        """The name by which an operator searches the log."""
        return self.job.name

    def checkpoint(self) -> None:
        """Restart the time limit. Raises `RunStopped`."""
        if self._must_stop:
            raise RunStopped
        self._progress_at = self._monotonic()
        self._reporter.record_activity(self.job)
        self._require_usable_database()

    def record_claims(self, keys: Collection[Hashable]) -> None:
        """Note that these rows have had their turn."""
        self._backlog.forget(keys)

    def record_outcome(self, subject: str, code: str | None) -> None:
        """Record a failure, or a success unless another part of the work on this subject has failed."""
        if self.is_abandoned or (code is None and subject in self._failed_subjects):
            return
        if code is not None:
            self._failed_subjects.add(subject)
        self._reporter.record_outcome(self.job, subject, code)

    def is_hung(self) -> bool:
        """Return whether the run has exceeded its time limit."""
        return self._monotonic() - self._progress_at > self.job.time_limit.total_seconds()

    def stop(self) -> None:
        """End the run at its next checkpoint."""
        self._must_stop = True

    def abandon(self) -> None:
        """Take the database from a hung run, so that it keeps no lock and no connection. Python cannot end a thread."""
        logger.error("the periodic job %s has exceeded its time limit", self.job.name)
        self.record_outcome(records.TIME_LIMIT, TIME_LIMIT_EXCEEDED)
        self.is_abandoned = True
        self._must_stop = True
        self._database.execute_wrappers.append(_refuse_statement)
        if (connection := self._database.connection) is not None:
            # A server that is silent may be the reason of the hang, so the caller must not wait for it.
            threading.Thread(target=_cut_off, args=(connection,), name="cut-off", daemon=True).start()

    def _work(self) -> None:
        self._require_usable_database()
        self.job.run()
        now = self._monotonic()
        if self.job.query_due is None or not self._backlog.wants_look(now):
            return
        seconds = self._backlog.measure_wait(self.job.query_due(), now)
        if seconds is None:
            self.record_outcome(records.BACKLOG, None)
        elif seconds >= self.job.max_wait.total_seconds():
            logger.warning("the periodic job %s has found the same work due for %.0f s", self.job.name, seconds)
            self.record_outcome(records.BACKLOG, WORK_NOT_DONE)

    def _require_usable_database(self) -> None:
        if not self.job.may_run_on_stale_database and stale_database.is_stale():
            # The work waits for an operator, whom another alert calls.
            self._backlog.clear()
            raise RunStopped

    def _fail(self, subject: str, error: Exception) -> Ending:
        if self.is_abandoned:
            return Ending.STOPPED
        self.record_outcome(subject, code_of(error))
        if is_unavailable(error):
            if isinstance(error.__cause__, NoResponse):
                # The statement's own limit has come first. It may have waited for a lock.
                self.record_outcome(records.TIME_LIMIT, TIME_LIMIT_EXCEEDED)
            self.outage_reason = " ".join(str(error).split())
            # That is not so after a deadlock, or on a database that is only read-only.
            self.has_lost_connection = self._database.connection is None or self._database.connection.closed
            return Ending.DATABASE_UNAVAILABLE
        log_failure(f"the periodic job {self.job.name}", error)
        return Ending.FAILED


def _refuse_statement(*_arguments: object) -> NoReturn:
    raise RunStopped


def _cut_off(connection: psycopg.Connection[Any]) -> None:
    """End another thread's session. Closing the connection would free memory that the thread may be using."""
    # The server does not notice a closed socket while a statement waits for a lock.
    with suppress(psycopg.Error):
        connection.cancel_safe(timeout=_CANCEL_SECONDS)
    with suppress(psycopg.Error, OSError), socket.socket(fileno=os.dup(connection.fileno())) as duplicate:
        # If its thread has closed the connection meanwhile, the number may belong to another socket by now.
        if not connection.closed:
            duplicate.shutdown(socket.SHUT_RDWR)
