"""The values of `java.time`: their texts, and the numbers that Jackson writes for them by default."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

SECOND: Final = 10**9
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
WEEKDAYS: Final = ("MONDAY", "TUESDAY", "WEDNESDAY", "THURSDAY", "FRIDAY", "SATURDAY", "SUNDAY")
MONTHS: Final = (
    *("JANUARY", "FEBRUARY", "MARCH", "APRIL", "MAY", "JUNE"),
    *("JULY", "AUGUST", "SEPTEMBER", "OCTOBER", "NOVEMBER", "DECEMBER"),
)

_EPOCH: Final = datetime(1970, 1, 1)  # noqa: DTZ001 - a clock's reading, without a zone
# The years 1 to 9999.
_READINGS: Final = range(-719_162 * DAY, 2_932_897 * DAY)
_MAX_OFFSET: Final = 18 * 3600
_DATE: Final = r"(?P<date>\d{4}-\d\d-\d\d)"
_TIME: Final = r"(?P<hour>[01]\d|2[0-3]):(?P<minute>[0-5]\d)(?::(?P<second>[0-5]\d(?:\.\d{1,9})?))?"
_OFFSET: Final = r"Z|[-+]\d\d:\d\d(?::\d\d)?"
_PATTERNS: Final = {
    kind: re.compile(pattern, re.ASCII)
    for kind, pattern in {
        "LocalDate": _DATE,
        "LocalTime": _TIME,
        "OffsetTime": f"{_TIME}(?P<offset>{_OFFSET})",
        "LocalDateTime": f"{_DATE}T{_TIME}",
        "Instant": f"{_DATE}T{_TIME}(?P<offset>{_OFFSET})",
        "OffsetDateTime": f"{_DATE}T{_TIME}(?P<offset>{_OFFSET})",
        "ZonedDateTime": rf"{_DATE}T{_TIME}(?P<offset>{_OFFSET})(?:\[(?P<zone>[\w/+:-]{{1,100}})\])?",
        "Duration": r"PT(?=.)(?:(?P<hour>-?\d{1,16})H)?(?:(?P<minute>-?\d{1,18})M)?"
        r"(?:(?P<second>-?\d{1,19}(?:\.\d{1,9})?)S)?",
    }.items()
}
TIME_KINDS: Final = tuple(_PATTERNS)
CONSTANT_KINDS: Final = ("DayOfWeek", "Month", "ZoneOffset", "ZoneRegion", "Period")
CLOCK_KINDS: Final = ("LocalTime", "OffsetTime")
_PERIOD: Final = re.compile(r"P(?=.)(?:(-?\d{1,10})Y)?(?:(-?\d{1,10})M)?(?:(-?\d{1,10})D)?", re.ASCII)


@dataclass(frozen=True, slots=True)
class JavaTime:
    """A date, a time or a duration. Two are equal exactly if they are in Java.

    Attributes:
        kind: the name of its class, which is one of `TIME_KINDS`.
        nanos: what its clock shows, since 1970 began. A time of day counts from midnight, a Duration from zero.
        offset: the seconds by which that clock is ahead of UTC.
        zone: the region of a ZonedDateTime, unless it has only an offset.
    """

    kind: str
    nanos: int
    offset: int = 0
    zone: str = ""

    def __post_init__(self) -> None:
        """Raise `ValueError` for a value that has no text."""
        if self.kind != "Duration" and self.nanos not in _READINGS:
            raise ValueError(f"this {self.kind} is outside the years 1 to 9999")
        if abs(self.nanos) >= 2**63 * SECOND or abs(self.offset) > _MAX_OFFSET:
            raise ValueError(f"this {self.kind} is out of range")

    @property
    def reading(self) -> datetime:
        """What its clock shows, to the second."""
        return _EPOCH + timedelta(seconds=self.nanos // SECOND)

    @property
    def instant(self) -> int:
        """The nanoseconds since 1970 began in UTC."""
        return self.nanos - self.offset * SECOND

    @property
    def rank(self) -> tuple[int, int, str]:
        """What Java's `compareTo` compares."""
        return self.instant, self.nanos, self.zone or make_offset(self.offset).text


@dataclass(frozen=True, slots=True)
class Constant:
    """A day of the week, a month, a zone or a Period.

    `number` counts the first two from 1, and has an offset's seconds.
    """

    kind: str
    text: str
    number: int = 0


def count_nanos(day: date) -> int:
    """Return the `nanos` of a day's beginning."""
    return (day.toordinal() - _EPOCH.toordinal()) * DAY


def make_offset(seconds: int) -> Constant:
    """Return a ZoneOffset."""
    minutes, rest = divmod(abs(seconds), 60)
    text = f"{'-' if seconds < 0 else '+'}{minutes // 60:02}:{minutes % 60:02}" + (f":{rest:02}" if rest else "")
    return Constant("ZoneOffset", text if seconds else "Z", seconds)


def make_period(years: int, months: int, days: int = 0) -> Constant:
    """Return a Period."""
    parts = ((years, "Y"), (months, "M"), (days, "D"))
    return Constant("Period", "P" + ("".join(f"{count}{unit}" for count, unit in parts if count) or "0D"))


def split_period(text: str) -> list[int]:
    """Return the years, months and days of a Period. Raises `ValueError`."""
    found = _PERIOD.fullmatch(text)
    if found is None:
        raise ValueError("This is no Period.")
    return [int(count or 0) for count in found.groups()]


def read_constant(kind: str, text: str) -> Constant:
    """Return a value of one of the `CONSTANT_KINDS`. Raises `ValueError`."""
    if kind == "ZoneRegion":
        return Constant(kind, text)
    if kind == "ZoneOffset":
        return make_offset(_read_offset(text))
    if kind == "Period":
        return make_period(*split_period(text))
    return Constant(kind, text, (WEEKDAYS if kind == "DayOfWeek" else MONTHS).index(text) + 1)


def _read_offset(text: str) -> int:
    if not re.fullmatch(_OFFSET, text):
        raise ValueError("This is no offset.")
    seconds = int(text[1:3] or 0) * 3600 + int(text[4:6] or 0) * 60 + int(text[7:9] or 0)
    return -seconds if text.startswith("-") else seconds


def read_time(kind: str, text: str) -> JavaTime:
    """Read ISO 8601. Raises `ValueError`."""
    found = _PATTERNS[kind].fullmatch(text)
    if found is None:
        raise ValueError(f"This is no {kind}.")
    parts = found.groupdict()
    nanos = count_nanos(date.fromisoformat(parts["date"])) if "date" in parts else 0
    for name, unit in (("hour", HOUR), ("minute", MINUTE), ("second", SECOND)):
        nanos += int(Fraction(parts.get(name) or 0) * unit)
    offset = _read_offset(parts.get("offset", "Z"))
    if kind == "Instant":
        return JavaTime(kind, nanos - offset * SECOND)
    return JavaTime(kind, nanos, offset, parts.get("zone") or "")


def write_time(time: JavaTime, *, with_seconds: bool = False) -> str:
    """Write ISO 8601 as Java does, which leaves out zero seconds. Other programs need them."""
    if time.kind == "Duration":
        return _write_duration(time.nanos)
    day, _, clock = time.reading.isoformat().partition("T")
    if time.kind == "LocalDate":
        return day
    if fraction := time.nanos % SECOND:
        clock += "." + f"{fraction:09}".removesuffix("000").removesuffix("000")
    elif not with_seconds and time.kind != "Instant":
        clock = clock.removesuffix(":00")
    if time.kind == "LocalTime":
        return clock
    offset = "" if time.kind == "LocalDateTime" else make_offset(time.offset).text
    if time.kind == "OffsetTime":
        return clock + offset
    return f"{day}T{clock}{offset}" + (f"[{time.zone}]" if time.zone else "")


def _write_duration(nanos: int) -> str:
    hours, rest = divmod(abs(nanos), HOUR)
    minutes, rest = divmod(rest, MINUTE)
    seconds = f"{rest // SECOND}.{rest % SECOND:09}".rstrip("0").rstrip(".")
    sign = "-" if nanos < 0 else ""
    parts = ((str(hours), "H"), (str(minutes), "M"), (seconds, "S"))
    return "PT" + ("".join(f"{sign}{count}{unit}" for count, unit in parts if count != "0") or "0S")


def read_numbers(kind: str, numbers: Any) -> JavaTime:
    """Undo `write_numbers`. A Java worker may send a time back in this form. Raises `ValueError`."""
    if kind == "OffsetTime":
        if type(numbers) is not list or not numbers or type(numbers[-1]) is not str:
            raise ValueError(f"This is no {kind}.")
        return JavaTime(kind, read_numbers("LocalTime", numbers[:-1]).nanos, _read_offset(numbers[-1]))
    if not kind.startswith("Local"):
        if type(numbers) not in (int, Decimal):
            raise ValueError(f"This is no {kind}.")
        nanos = int(Fraction(numbers) * SECOND)
        if kind != "Duration" and nanos < 0:
            nanos += 2 * (-nanos % SECOND)
        return JavaTime(kind, nanos)
    if type(numbers) is not list or any(type(it) is not int for it in numbers):
        raise ValueError(f"This is no {kind}.")
    fields = [1970, 1, 1, *numbers] if kind == "LocalTime" else numbers
    if len(fields) not in ((3,) if kind == "LocalDate" else (5, 6, 7)):
        raise ValueError(f"This is no {kind}.")
    year, month, day, hour, minute, second, nano = [*fields, 0, 0, 0, 0][:7]
    texts = {"LocalDate": f"{year:04}-{month:02}-{day:02}", "LocalTime": f"{hour:02}:{minute:02}:{second:02}.{nano:09}"}
    return read_time(kind, texts.get(kind) or "T".join(texts.values()))


def write_numbers(time: JavaTime) -> Sequence[int | str] | Decimal:
    """Return the fields of a local date or of a time of day, and the seconds of any other value."""
    if time.kind == "Duration":
        return Decimal(f"{time.nanos}E-9")
    if not time.kind.startswith("Local") and time.kind != "OffsetTime":
        # Before 1970 too, the places count forwards from the whole second.
        return Decimal(f"{time.instant // SECOND}.{time.instant % SECOND:09}")
    reading = time.reading
    day = [reading.year, reading.month, reading.day]
    clock = [reading.hour, reading.minute, reading.second, time.nanos % SECOND]
    while len(clock) > 2 and not clock[-1]:
        clock.pop()
    if time.kind == "OffsetTime":
        return [*clock, make_offset(time.offset).text]
    return {"LocalDate": day, "LocalTime": clock}.get(time.kind, day + clock)
