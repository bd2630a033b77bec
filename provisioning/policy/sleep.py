"""Whether a calendar or a budget may keep a cluster suspended now."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from provisioning.domain.enums import SleepReason, Stage

# A budget leaves a cluster running for at least this long after somebody has started it.
BUDGET_GRACE = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Sleep:
    """A time for which a calendar or a budget wants a cluster suspended."""

    reason: SleepReason
    since: datetime
    until: datetime


def needs_confirmation(stage: str, *, is_protected: bool) -> bool:
    """Return whether only a person's confirmation can make such a cluster sleep."""
    return stage != Stage.DEV or is_protected


def voids_confirmation(changes: Mapping[str, Sequence[object]]) -> bool:
    """Return whether an update makes a cluster production or protected. Nobody has confirmed its calendar for that."""
    after = {name: values[-1] for name, values in changes.items()}
    return after.get("stage") == Stage.PROD or after.get("is_protected") is True


def choose_sleep(
    wanted: Iterable[Sleep], *, overruled_at: datetime | None, now: datetime
) -> tuple[Sleep | None, datetime | None]:
    """Return the sleep that applies now, and when that may change.

    `overruled_at` is when somebody last started or suspended the cluster. That ends each sleep that had begun.
    """
    if overruled_at is not None:
        wanted = (_with_grace(sleep, overruled_at) for sleep in wanted)
    sleeps = list(wanted)
    valid = (it for it in sleeps if overruled_at is None or it.since > overruled_at)
    current = max((it for it in valid if it.since <= now < it.until), key=lambda it: it.until, default=None)
    boundaries = (moment for it in sleeps for moment in (it.since, it.until) if moment > now)
    return current, min(boundaries, default=None)


def _with_grace(sleep: Sleep, overruled_at: datetime) -> Sleep:
    if sleep.reason is SleepReason.CALENDAR or sleep.since <= overruled_at:
        return sleep
    return replace(sleep, since=max(sleep.since, overruled_at + BUDGET_GRACE))
