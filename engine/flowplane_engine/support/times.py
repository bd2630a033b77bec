"""Units of time in ms, and how the view writes times and durations."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

SECOND: Final = 1000
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
# A timer may be due later than a date can say.
_LATEST: Final = (datetime(9999, 12, 31, tzinfo=UTC) - _EPOCH) // timedelta(milliseconds=1)


def to_datetime(time: int) -> datetime:
    """Return the date of a time in ms since 1970."""
    return _EPOCH + timedelta(milliseconds=min(max(time, 0), _LATEST))


def to_ms(time: datetime) -> int:
    """Return the ms since 1970 of a date, which is in UTC unless it says otherwise."""
    return (time.replace(tzinfo=time.tzinfo or UTC) - _EPOCH) // timedelta(milliseconds=1)


def describe_duration(duration: float) -> str:
    """Return a rounded duration, such as "41 s" or "3 days"."""
    for unit, name in ((DAY, "days"), (HOUR, "h"), (MINUTE, "min"), (SECOND, "s")):
        if round(duration) >= 2 * unit:
            return f"{duration / unit:.0f} {name}"
    return f"{duration:.0f} ms"
