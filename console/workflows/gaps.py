"""Tells which times and figures a gap in the view's history makes uncertain."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import Any

from django.utils import timezone

_HOUR = timedelta(hours=1)
# Lists reach back this far by default.
_RECENT = timedelta(days=7)
_EVER = datetime.min.replace(tzinfo=UTC)


class HistoryGaps:
    """The gaps that an answer names. Releases before 1.7.0 name none."""

    def __init__(self, freshness: Mapping[str, Any] | None) -> None:
        freshness = freshness or {}
        self._as_of: datetime = freshness.get("as_of") or timezone.now()
        self._all: list[dict[str, Any]] = freshness.get("gaps", [])
        self._periods: list[tuple[datetime, datetime]] = [
            (gap["since_at"] or _EVER, gap["until_at"]) for gap in self._all if gap["kind"] == "history"
        ]

    @property
    def recent(self) -> list[dict[str, Any]]:
        """The last few gaps of any kind, which pages name."""
        return [gap for gap in self._all if gap["until_at"] > self._as_of - _RECENT][-3:]

    def hides(self, moment: datetime | None) -> bool:
        """Return whether the true time may be earlier. What happened in a gap has the time of the gap's end."""
        return moment is not None and any(since < moment <= until for since, until in self._periods)

    @cached_property
    def hours(self) -> list[int]:
        """The indexes of the last 24 hours whose starts are not all known."""
        return self.find_slots(self._as_of.replace(minute=0, second=0, microsecond=0) - 23 * _HOUR, _HOUR, 24)

    def find_slots(self, first_at: datetime, length: timedelta, count: int) -> list[int]:
        """Return the indexes of the periods whose starts are not all known."""
        starts = (first_at + index * length for index in range(count))
        return [
            index
            for index, start in enumerate(starts)
            if any(start <= until and start + length > since for since, until in self._periods)
        ]
