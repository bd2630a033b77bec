"""Lets a periodic job tell the clock process how its run is going. Outside a run, nobody listens."""

from __future__ import annotations

import logging
from collections.abc import Collection, Hashable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Protocol

from django.db import DatabaseError
from django.db.models import Model

from common.errors import ControlPlaneError
from tenants.db_errors import is_unavailable

logger = logging.getLogger(__name__)

DATABASE_UNAVAILABLE = "database_unavailable"


class RunStopped(BaseException):
    """Ends a run early. It is no `Exception`, so that it passes the job's error boundaries."""


class Observer(Protocol):
    """The clock process's side of a run."""

    @property
    def job_name(self) -> str:
        """The name by which an operator searches the log."""

    def checkpoint(self) -> None:
        """Note that the run is making progress. Raises `RunStopped`."""

    def record_claims(self, keys: Collection[Hashable]) -> None:
        """Note that these rows have had their turn."""

    def record_outcome(self, subject: str, code: str | None) -> None:
        """Note that the work on a row has failed with this code, or has succeeded."""


current_observer: ContextVar[Observer | None] = ContextVar("current_observer", default=None)


@dataclass(slots=True)
class Outcome:
    """How the block of `isolating` has ended."""

    error: Exception | None = None


def checkpoint() -> None:
    """Restart the job's time limit. Call it between the batches of a long run. `claim` and `isolating` do so.

    Raises:
        RunStopped: the process is ending, or the database has turned out to be stale and the job must not run on it.
    """
    if observer := current_observer.get():
        observer.checkpoint()


@contextmanager
def isolating(row: Model) -> Iterator[Outcome]:
    """Log and record the failure of the work on one row, and let the job go on with the next one.

    A failure that lasts raises the job's alert, until the work on this row succeeds. Catch an error inside the block if
    it has a place of its own on the operator site. An outage of the database is no fault of the row, and ends the run.
    """
    checkpoint()
    subject = f"{row._meta.verbose_name} {row.pk}"
    observer = current_observer.get()
    outcome = Outcome()
    try:
        yield outcome
    except Exception as error:
        if is_unavailable(error):
            raise
        work = f"the work of the periodic job {observer.job_name}" if observer else "the work"
        log_failure(f"{work} on {subject}", error, {f"{row._meta.model_name}_id": row.pk})
        outcome.error = error
    if observer:
        observer.record_outcome(subject, code_of(outcome.error) if outcome.error else None)


def log_failure(work: str, error: Exception, extra: dict[str, object] | None = None) -> None:
    """Log an expected error as a warning, and any other with its traceback."""
    if isinstance(error, ControlPlaneError):
        logger.warning("%s failed: %s (%s)", work, error.message, error.internal or error.code, extra=extra)
    else:
        logger.error("%s failed", work, exc_info=error, extra=extra)


def code_of(error: Exception) -> str:
    """Return a name for an error that comes from the code alone. An error's text could quote workflow state."""
    if isinstance(error, ControlPlaneError):
        return error.code
    if is_unavailable(error):
        return DATABASE_UNAVAILABLE
    if isinstance(error, DatabaseError) and error.__cause__:
        # The driver's class is the more exact one, such as `InsufficientPrivilege`.
        return type(error.__cause__).__name__
    return type(error).__name__
