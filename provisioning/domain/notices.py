"""The kinds, states and limits of service notices."""

from __future__ import annotations

from datetime import datetime, timedelta
from enum import StrEnum

MAX_TEXT_LENGTH = 300
MAX_UPDATE_LENGTH = 1000
MAX_UPDATES = 50
MAX_OPEN_NOTICES = 100
# How far the status page looks back.
HISTORY = timedelta(days=90)
STATUS_PATH = "/status"


class NoticeKind(StrEnum):
    """What a service notice is about."""

    INFORMATION = "information"
    MAINTENANCE = "maintenance"
    DISRUPTION = "disruption"
    OUTAGE = "outage"


def state_at(now: datetime, starts_at: datetime | None, ends_at: datetime | None) -> str:
    """Return whether a notice with these times is `scheduled`, `ongoing` or `ended`."""
    if ends_at and ends_at <= now:
        return "ended"
    return "scheduled" if starts_at and starts_at > now else "ongoing"
