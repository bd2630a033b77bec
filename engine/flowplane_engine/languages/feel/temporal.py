"""Dates, times and durations: values that can be compared and that write themselves as ISO 8601 text."""

from __future__ import annotations

from flowplane_engine.languages.feel.days import DAY, HOUR, MILLISECOND, MINUTE, SECOND, date_of, offset_at

Zone = int | str | None
"""Seconds ahead of UTC, the name of a time zone, or None for a local time of no known zone."""

# Far beyond any date of the standard, and small enough that arithmetic with it stays cheap.
_MAX_POSITION = 10**34


class Temporal:
    """Hold a position by which values of one type are ordered: nanoseconds, or months for durations of months.

    Attributes:
        is_java: Whether it belongs to a decision of Camunda 7. There two times of one position may still differ.
    """

    __slots__ = ("is_java", "position", "zone")

    def __init__(self, position: int, zone: Zone = None) -> None:
        if abs(position) > _MAX_POSITION:
            raise OverflowError("a date or duration is out of range")
        self.position = position
        self.zone = zone
        self.is_java = False

    @property
    def exact_position(self) -> int:
        """The position with the part of a time that is finer than the engine's clock."""
        return self.position + self._details[0]

    def is_comparable(self, other: object) -> bool:
        """Return whether the other has the same type, and a time zone exactly if this has one."""
        return isinstance(other, type(self)) and (self.zone is None) == (other.zone is None)

    @property
    def _details(self) -> tuple[int, int, str]:
        """What orders Java's times of one position: the nanoseconds, and for a date and time the offset and region."""
        return 0, 0, ""

    def _compare(self, other: Temporal) -> int:
        """Return a number that is below 0 if this comes first, and above 0 if the other does."""
        if not self.is_comparable(other):
            raise TypeError("a time with a zone cannot be compared to one without")
        if self.position != other.position or not (self.is_java or other.is_java):
            return self.position - other.position
        return (self._details > other._details) - (self._details < other._details)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Temporal) or not self.is_comparable(other) or self._compare(other):
            return False
        return self.zone == other.zone or not (self.is_java or other.is_java)

    def __hash__(self) -> int:
        return hash(self.position)

    def __lt__(self, other: Temporal) -> bool:
        return self._compare(other) < 0

    def __le__(self, other: Temporal) -> bool:
        return self._compare(other) <= 0

    def __gt__(self, other: Temporal) -> bool:
        return self._compare(other) > 0

    def __ge__(self, other: Temporal) -> bool:
        return self._compare(other) >= 0

    def write_iso(self) -> str:
        """Return the text for JSON, which other programs read."""
        return str(self)

    def __repr__(self) -> str:
        return f'@"{self}"'


class Date(Temporal):
    """A day, counted from 1970-01-01."""

    __slots__ = ("day",)

    def __init__(self, day: int) -> None:
        super().__init__(day * DAY)
        self.day = day

    def __str__(self) -> str:
        text = _write_date(self.day)
        return f"+{text}" if self.is_java and date_of(self.day)[0] > 9999 else text


class Time(Temporal):
    """A time of day in nanoseconds since midnight, with or without a zone."""

    __slots__ = ("nanosecond",)

    def __init__(self, nanosecond: int, zone: Zone = None, offset: int | None = None) -> None:
        """A region does not tell the offset of a time without a day. By default, it is that of 1970-01-01."""
        if offset is None:
            offset = offset_of(zone, 0, nanosecond)
        super().__init__(_to_ms(nanosecond) - offset * SECOND, zone)
        self.nanosecond = nanosecond

    @property
    def offset(self) -> int:
        """The seconds that it is ahead of UTC."""
        return (_to_ms(self.nanosecond) - self.position) // SECOND

    @property
    def _details(self) -> tuple[int, int, str]:
        return self.nanosecond % MILLISECOND, 0, ""

    def __str__(self) -> str:
        return _write_time(self.nanosecond) + _write_zone(self.zone)


class DateTime(Temporal):
    """A day and a time of it, with or without a zone."""

    __slots__ = ("day", "nanosecond")

    def __init__(self, day: int, nanosecond: int, zone: Zone = None) -> None:
        super().__init__(day * DAY + _to_ms(nanosecond) - offset_of(zone, day, nanosecond) * SECOND, zone)
        self.day = day
        self.nanosecond = nanosecond

    @classmethod
    def from_utc(cls, position: int, zone: Zone) -> DateTime:
        """Return the date and time in a zone at this many nanoseconds after 1970 began in UTC."""
        offset = offset_at(zone, position // DAY, position % DAY, is_utc=True) if isinstance(zone, str) else zone or 0
        local = position + offset * SECOND
        moment = cls(local // DAY, local % DAY, zone)
        # When summer time ends, an hour of local times occurs twice.
        moment.position = _to_ms(position)
        return moment

    @property
    def offset(self) -> int:
        """The seconds that it is ahead of UTC."""
        return (self.day * DAY + _to_ms(self.nanosecond) - self.position) // SECOND

    @property
    def _details(self) -> tuple[int, int, str]:
        return self.nanosecond % MILLISECOND, self.offset, _write_zone(self.zone).removeprefix("@")

    def write_iso(self) -> str:
        """Put the name of a zone after its offset, as RFC 9557 does."""
        if not isinstance(self.zone, str):
            return str(self)
        local = DateTime.from_utc(self.position + self.nanosecond % MILLISECOND, self.zone)
        return f"{DateTime(local.day, local.nanosecond, local.offset)}[{self.zone}]"

    def __str__(self) -> str:
        return f"{_write_date(self.day)}T{_write_time(self.nanosecond)}{_write_zone(self.zone)}"


class MonthsDuration(Temporal):
    """A duration of whole years and months; its position is the number of months."""

    __slots__ = ()

    def __str__(self) -> str:
        years, months = divmod(abs(self.position), 12)
        if self.is_java and not self.position:
            return "P0Y"
        text = (f"{years}Y" if years else "") + (f"{months}M" if months or not years else "")
        return f"{'-' if self.position < 0 else ''}P{text}"


class TimeDuration(Temporal):
    """A duration of days, hours, minutes and seconds; its position is the number of nanoseconds."""

    __slots__ = ()

    def __str__(self) -> str:
        if not self.is_java:
            return self._write(*divmod(abs(self.position), DAY))
        # Camunda 7 rounds down to whole seconds.
        whole = self.position - self.position % SECOND
        return self._write(*divmod(abs(whole), DAY)) if whole else "P0D"

    def write_iso(self) -> str:
        """Write days as hours, as Java does."""
        return self._write(0, abs(self.position))

    def _write(self, days: int, rest: int) -> str:
        hours, rest = divmod(rest, HOUR)
        minutes, rest = divmod(rest, MINUTE)
        seconds = _write_seconds(rest).removeprefix("0") if rest else ""
        time = (f"{hours}H" if hours else "") + (f"{minutes}M" if minutes else "") + (f"{seconds}S" if rest else "")
        text = (f"{days}D" if days else "") + (f"T{time}" if time else "")
        return f"{'-' if self.position < 0 else ''}P{text or 'T0S'}"


def _to_ms(nanosecond: int) -> int:
    """Truncate to milliseconds, the resolution of the engine's clock."""
    return nanosecond - nanosecond % MILLISECOND


def offset_of(zone: Zone, day: int, nanosecond: int) -> int:
    """Return the seconds that a zone is ahead of UTC at a local time; 0 without a zone."""
    if isinstance(zone, str):
        return offset_at(zone, day, nanosecond)
    return zone or 0


def _write_date(day: int) -> str:
    year, month, day_of_month = date_of(day)
    return f"{'-' if year < 0 else ''}{abs(year):04}-{month:02}-{day_of_month:02}"


def _write_seconds(nanoseconds: int) -> str:
    seconds, fraction = divmod(nanoseconds, SECOND)
    return f"{seconds:02}" + (f".{fraction:09}".rstrip("0") if fraction else "")


def _write_time(nanosecond: int) -> str:
    return f"{nanosecond // HOUR:02}:{nanosecond % HOUR // MINUTE:02}:{_write_seconds(nanosecond % MINUTE)}"


def _write_zone(zone: Zone) -> str:
    if zone is None:
        return ""
    if isinstance(zone, str):
        return f"@{zone}"
    if zone == 0:
        return "Z"
    hours, rest = divmod(abs(zone), 3600)
    minutes, seconds = divmod(rest, 60)
    return f"{'-' if zone < 0 else '+'}{hours:02}:{minutes:02}" + (f":{seconds:02}" if seconds else "")
