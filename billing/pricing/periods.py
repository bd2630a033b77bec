"""Billing periods, which are the calendar months of UTC. All intervals include their start, and exclude their end."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from fractions import Fraction

from common.errors import InvalidRequest

_SECOND = timedelta(seconds=1)
_MONTH = re.compile(r"(2[0-9]{3})-(0?[1-9]|1[0-2])")


def start_of(day: date) -> datetime:
    """Return the day's first moment."""
    return datetime.combine(day, time(), UTC)


@dataclass(frozen=True, slots=True, order=True)
class Period:
    """One month. `month` is its first day, which is how rows store it."""

    month: date

    @classmethod
    def at(cls, moment: datetime) -> Period:
        """Return the period that contains the moment."""
        return cls(moment.astimezone(UTC).date().replace(day=1))

    @classmethod
    def parse(cls, text: str) -> Period:
        """Return the period that a text such as `2026-11` names. Raises `InvalidRequest` for any other text."""
        if (found := _MONTH.fullmatch(text.strip())) is None:
            raise InvalidRequest("Give the month with its year, such as 2026-11.", field="month")
        return cls(date(int(found[1]), int(found[2]), 1))

    @property
    def since(self) -> datetime:
        """Its first moment."""
        return start_of(self.month)

    @property
    def until(self) -> datetime:
        """The first moment of the next period."""
        return self.next.since

    @property
    def next(self) -> Period:
        """The following period."""
        return Period((self.month + timedelta(days=31)).replace(day=1))

    @property
    def previous(self) -> Period:
        """The period before."""
        return Period((self.month - timedelta(days=1)).replace(day=1))

    @property
    def days(self) -> list[date]:
        """All its days."""
        return [self.month + timedelta(days=number) for number in range((self.until - self.since).days)]

    def share_of(self, since: datetime, until: datetime) -> Fraction:
        """Return how much of the period an interval inside it takes, to the second."""
        return Fraction((until - since) // _SECOND, (self.until - self.since) // _SECOND)

    def __str__(self) -> str:
        return f"{self.month:%Y-%m}"
