"""Whether a schedule or a budget may keep a cluster suspended now."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from provisioning.domain.enums import SuspensionReason

# A budget leaves a cluster running for at least this long after somebody has started it.
BUDGET_GRACE = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Suspension:
    """A time for which a schedule or a budget wants a cluster suspended."""

    reason: SuspensionReason
    since: datetime
    until: datetime


def choose_suspension(
    wanted: Iterable[Suspension], *, overruled_at: datetime | None, now: datetime
) -> tuple[Suspension | None, datetime | None]:
    """Return the suspension that applies now, and when that may change.

    `overruled_at` is when somebody last started or suspended the cluster. That ends each suspension that had begun.
    """
    if overruled_at is not None:
        wanted = (_with_grace(suspension, overruled_at) for suspension in wanted)
    suspensions = list(wanted)
    valid = (it for it in suspensions if overruled_at is None or it.since > overruled_at)
    current = max((it for it in valid if it.since <= now < it.until), key=lambda it: it.until, default=None)
    boundaries = (moment for it in suspensions for moment in (it.since, it.until) if moment > now)
    return current, min(boundaries, default=None)


def _with_grace(suspension: Suspension, overruled_at: datetime) -> Suspension:
    if suspension.reason is SuspensionReason.SCHEDULE or suspension.since <= overruled_at:
        return suspension
    return replace(suspension, since=max(suspension.since, overruled_at + BUDGET_GRACE))
