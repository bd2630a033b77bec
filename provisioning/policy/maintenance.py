"""When maintenance may start. A window gates only the creation of an operation, never the reconciler."""

from __future__ import annotations

from datetime import datetime, time, timedelta
from enum import StrEnum, auto
from uuid import UUID

from billing.pricing.hours import EVERY_DAY, WeeklyHours

MIN_WINDOW = timedelta(hours=1)
# Nothing starts this close to a window's end: the backup and the rollout may each take a quarter of an hour.
CLOSING_TIME = timedelta(minutes=30)
NOTICE = timedelta(days=7)
REMINDER = timedelta(days=1)
# From the earliest start to the deadline. A weekly window can be postponed once.
GRACE = timedelta(days=14)
MAX_PER_REGION = 5


class MaintenanceKind(StrEnum):
    """What Flowplane does to a cluster in its window."""

    UPGRADE = auto()
    MOVE = auto()


class MaintenanceState(StrEnum):
    """The progress of pending maintenance. The last three are final."""

    WAITING = auto()
    STARTED = auto()
    COMPLETED = auto()
    FAILED = auto()
    CANCELLED = auto()


UNFINISHED = (MaintenanceState.WAITING, MaintenanceState.STARTED)


def default_window(cluster_id: UUID) -> WeeklyHours:
    """Return two hours of each night in UTC. The id spreads the clusters from midnight to half past five."""
    hour, minute = divmod(cluster_id.int % 8 * 30, 60)
    return WeeklyHours(EVERY_DAY, time(hour, minute), time(hour + 2, minute), "UTC")


def next_start(window: WeeklyHours, *, earliest: datetime, deadline: datetime) -> datetime:
    """Return the first time from `earliest` on that is early enough in a window, or not before the deadline."""
    return max(earliest, min(window.find_run(earliest + CLOSING_TIME)[0], deadline))


def postponed_start(window: WeeklyHours, *, planned: datetime, deadline: datetime) -> datetime | None:
    """Return the start of the window after the planned one, or None if that is past the deadline."""
    start, _ = window.find_run(window.find_run(planned)[1])
    return start if start <= deadline else None
