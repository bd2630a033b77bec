"""What the declaration of a periodic job says. docs/develop/how-to-add.md has a recipe."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, TypeAlias

from django.db.models import QuerySet

DueWork: TypeAlias = "QuerySet[Any, Any] | Collection[Hashable]"


@dataclass(frozen=True, slots=True, kw_only=True)
class PeriodicJob:
    """Work that the clock process repeats. Several processes may run it at once, and it may be cut off anywhere.

    Attributes:
        name: its label in the metrics and the log.
        purpose: a sentence for operators.
        run: does the work.
        interval: the time from one start to the next, in whole seconds.
        time_limit: the longest time that a run may take, counted from its last `tenants.periodic.checkpoint`. The
            run then counts as hung, and loses its database connection.
        query_due: returns the rows that `run` would work on now, or the keys of other work. The job runs only if there
            are any, and its alert fires if one of them waits for longer than `max_wait`.
        has_work: decides instead of `query_due` whether the job runs. A job with neither always runs.
        may_run_on_stale_database: a restored database lacks the latest changes, such as payments and holds. Until an
            operator has acknowledged that, only the jobs run that do no harm without them.
        is_urgent: it starts before the other jobs, and has a database connection that they cannot take.
    """

    name: str
    purpose: str
    run: Callable[[], object]
    interval: timedelta
    time_limit: timedelta
    query_due: Callable[[], DueWork] | None = None
    max_wait: timedelta = timedelta(minutes=30)
    has_work: Callable[[], bool] | None = None
    may_run_on_stale_database: bool = False
    is_urgent: bool = False

    def is_due(self) -> bool:
        """Return whether a run would have anything to do."""
        if self.has_work:
            return self.has_work()
        if self.query_due is None:
            return True
        due = self.query_due()
        return due.exists() if isinstance(due, QuerySet) else bool(due)


def format_duration(duration: timedelta) -> str:
    """Return one of a declaration's times in the largest unit that divides it, such as "5 min"."""
    seconds = int(duration.total_seconds())
    if seconds % 3600 == 0:
        return f"{seconds // 3600} h"
    if seconds % 60 == 0:
        return f"{seconds // 60} min"
    return f"{seconds} s"
