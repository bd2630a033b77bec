"""What the status page says at a moment."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.contrib.postgres.expressions import ArraySubquery

from provisioning.domain.notices import HISTORY, NoticeKind
from provisioning.models import KeptFigures, Region
from provisioning.monitoring.status.measuring import MAX_AGE, ServiceHealth
from provisioning.selectors.service_notices import NoticeDetail, public_notices

KEPT_NAME = "status"
_MINUTES_PER_DAY = 1440
# With more minutes than these unmeasured, a day is not called operational.
_MAX_UNKNOWN_MINUTES = 30
_NOTICE_FIELDS = ("id", "kind", "text", "regions", "starts_at", "ends_at", "published_at", "updates")
_HEALTH_BY_KIND: dict[str, ServiceHealth] = {
    NoticeKind.OUTAGE: ServiceHealth.OUTAGE,
    NoticeKind.DISRUPTION: ServiceHealth.DEGRADED,
    NoticeKind.MAINTENANCE: ServiceHealth.MAINTENANCE,
}


@dataclass(frozen=True, slots=True)
class StoredStatus:
    """All that the page needs from the database."""

    measured: KeptFigures | None = None
    notices: Sequence[NoticeDetail] = ()


def load_status() -> StoredStatus:
    """Read it with at most three statements. Needs the system role."""
    reserved = ArraySubquery(Region.objects.exclude(reserved_for=[]).values("pk"))
    row: Any = KeptFigures.objects.filter(name=KEPT_NAME).annotate(reserved=reserved).first()
    if row is not None:
        # A region may have been reserved since the measurement.
        hidden = tuple(f"{slug}/" for slug in row.reserved)
        row.figures["components"] = [it for it in row.figures["components"] if not it["id"].startswith(hidden)]
    return StoredStatus(row, public_notices(with_ended=True))


def build_report(stored: StoredStatus, now: datetime) -> dict[str, Any]:
    """Return the content of `status.json`."""
    row, components = stored.measured, []
    is_fresh = row is not None and abs(now - row.computed_at) < MAX_AGE
    if row is not None:
        for component in row.figures["components"]:
            state = component["state"] if is_fresh else ServiceHealth.UNKNOWN
            components.append(component | {"state": state} | _sum_history(row.figures["days"], component["id"], now))
    # Operators may know of a fault that no measurement shows.
    states = {_HEALTH_BY_KIND.get(it.row.kind) for it in stored.notices if it.state == "ongoing"}
    states |= {component["state"] for component in components} - {ServiceHealth.UNUSED}
    return {
        "state": next((state for state in ServiceHealth if is_fresh and state in states), ServiceHealth.UNKNOWN),
        "measured_at": row.computed_at if row else None,
        "expires_at": row.computed_at + MAX_AGE if row else None,
        "components": components,
        "notices": [
            {name: getattr(it.row, name) for name in _NOTICE_FIELDS} | {"state": it.state} for it in stored.notices
        ],
    }


def _sum_history(counted: dict[str, Any], key: str, now: datetime) -> dict[str, Any]:
    total: Counter[str] = Counter()
    days = []
    for ago in reversed(range(HISTORY.days)):
        day = now.date() - timedelta(days=ago)
        minutes: Counter[str] = Counter(counted.get(str(day), {}).get(key, {}))
        if total:  # what precedes the first measurement is no gap
            elapsed = _MINUTES_PER_DAY if ago else now.hour * 60 + now.minute
            minutes += Counter({ServiceHealth.UNKNOWN.value: max(elapsed - minutes.total(), 0)})
        total += minutes
        days.append({"day": day, "state": _judge_day(minutes), "minutes": dict(minutes)})
    well = total[ServiceHealth.OPERATIONAL]
    measured = well + total[ServiceHealth.DEGRADED] + total[ServiceHealth.OUTAGE]
    # Rounded down, so that 100 means that no minute was lost.
    return {"operational_percent": 10_000 * well // measured / 100 if measured else None, "days": days}


def _judge_day(minutes: Counter[str]) -> ServiceHealth:
    for state in ServiceHealth:
        if minutes[state] > (_MAX_UNKNOWN_MINUTES if state is ServiceHealth.UNKNOWN else 0):
            return state
    return ServiceHealth.UNKNOWN
