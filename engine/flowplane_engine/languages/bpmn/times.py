"""The texts of timers: their spellings, and when a cycle is due. Times are in milliseconds since 1970."""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Final, NamedTuple

from flowplane_engine.languages.bpmn.cron import (
    find_in_zone,
    has_years,
    is_cron,
    is_extended,
    is_hourly,
    respell_quartz,
)
from flowplane_engine.languages.bpmn.fixed_cycles import count_back, find_occurrence, is_fixed, write_cycle
from flowplane_engine.languages.feel import due_time, parse_temporal
from flowplane_engine.languages.feel.days import DAY, MILLISECOND, add_months, date_of, day_of, offset_at
from flowplane_engine.languages.feel.temporal import DateTime
from flowplane_engine.languages.local_times import DAY_MS, find_due

FOREVER: Final = -1

_MAX_LENGTH: Final = 200
_ZONE_PREFIX: Final = "TZ="
# R3/PT10S: three times, every ten seconds; R/PT10S: forever; R3/2030-01-01T00:00:00Z/PT10S: from then on.
_CYCLE: Final = re.compile(r"R(?P<times>\d{0,18})/(?:(?P<start>.+)/)?(?P<interval>P[^/]+)")
# Camunda 7 also reads R3/PT10S/2030-01-01T00:00:00Z: until then; and a start and an end as the first interval.
_CYCLE_WITH_END: Final = re.compile(r"R(?P<times>\d{0,18})/(?P<first>[^/]+)/(?P<end>\d[^/]+)")
_ZONE_NAME: Final = re.compile(r"(\[.*\]|@.*(?=/[Pp][\dTt])|@.*)")
_SHORT_OFFSET: Final = re.compile(r"(T[\d:.]+[-+]\d\d)(\d\d)?(?![\d:])")
_WITHOUT_OFFSET: Final = re.compile(r"(T[\d:.]+)\[(.+)\]")
_CLOCK_PART: Final = re.compile(r"([-+]?\d+(?:\.\d+)?)([HMS])")
# A duration whose hours or minutes have a fraction, or whose parts have signs.
_UNUSUAL_DURATION: Final = re.compile(rf"(?<!-)PT(?=.*(?:[-+]|\.\d+[HM]))(?:{_CLOCK_PART.pattern})+$")
_INTERVAL: Final = re.compile(r"P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(T.+)?")
_LOCAL_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d(?:T[\d:.]+)?")
_DAYS: Final = re.compile(r"P\d")
_SECONDS: Final = {"H": 3600, "M": 60, "S": 1}


class CycleOver(ValueError):
    """All times of a cycle with a start have passed."""


class Schedule(NamedTuple):
    """The first time that a timer is due, and how it repeats. `interval` may begin with a zone or a start."""

    due: int
    interval: str
    repetitions: int


def attach_zone(zone: str, cycle: str) -> str:
    """Return a cycle as a timer stores it, as in `TZ=Europe/Berlin 0 0 9 * * ?`. Without a zone, it counts in UTC."""
    return f"{_ZONE_PREFIX}{zone} {cycle}" if zone else cycle


def split_zone(interval: str) -> tuple[str, str]:
    """Undo `attach_zone`."""
    if not interval.startswith(_ZONE_PREFIX):
        return "", interval
    zone, _, cycle = interval.removeprefix(_ZONE_PREFIX).partition(" ")
    return zone, cycle


def respell(text: str) -> str:
    """Return a date, duration or cycle of ISO 8601 in the one spelling that FEEL reads."""
    text = text.strip()
    if len(text) > _MAX_LENGTH:
        return text
    parts = _ZONE_NAME.split(text)
    parts[::2] = (part.upper().replace(",", ".").replace("+P", "P").replace("R-1/", "R/") for part in parts[::2])
    parts[0] = _SHORT_OFFSET.sub(lambda found: f"{found[1]}:{found[2] or '00'}", parts[0])
    return _UNUSUAL_DURATION.sub(_write_seconds, "".join(parts))


def _write_seconds(duration: re.Match[str]) -> str:
    seconds = sum(Decimal(number) * _SECONDS[unit] for number, unit in _CLOCK_PART.findall(duration[0]))
    return f"{'-' if seconds < 0 else ''}PT{abs(seconds):f}S"


def read_cycle(text: str, now: int, *, is_camunda7: bool = False, zone: str = "") -> Schedule:
    """Return the schedule of a cycle that begins now. Raises `ValueError` or `OverflowError`."""
    if is_cron(text):
        if has_years(text):
            if not is_camunda7:
                raise ValueError(text)
            text = respell_quartz(text)
        return Schedule(find_in_zone(text, now, zone), attach_zone(zone, text), FOREVER)
    if is_camunda7 and (found := _CYCLE_WITH_END.fullmatch(respell(text))):
        return _read_cycle_with_end(found["times"], found["first"], find_due(found["end"], now, zone), now, zone)
    found = _CYCLE.fullmatch(respell(text))
    if found is None or int(found["times"] or 1) < 1:
        raise ValueError(text)
    start, interval = found["start"], found["interval"]
    first = next_due(interval, now, now)
    repetitions = int(found["times"]) - 1 if found["times"] else FOREVER
    if start and "/" in start:
        start = _WITHOUT_OFFSET.sub(r"\1@\2", start)
        interval = f"{start}/{interval}"
        if is_camunda7 and due_time(start, now) < now:
            return Schedule(_next_in_zone(interval, now), interval, repetitions)
    elif is_camunda7:
        if start:
            first, number = find_occurrence(write_cycle(find_due(start, now, zone), interval), now - 1, zone)
            if found["times"]:
                # Camunda 7 counts the intervals after the start, including those that have passed.
                repetitions = int(found["times"]) - number
                if repetitions < 0:
                    raise CycleOver(text)
        else:
            first = find_due(interval, now, zone)
        return Schedule(first, attach_zone(zone, write_cycle(first, interval)), repetitions)
    if start:
        first = max(due_time(start, now), now)
    return Schedule(first, interval, repetitions)


def _read_cycle_with_end(times: str, first: str, end: int, now: int, zone: str) -> Schedule:
    if not first.startswith("P"):
        interval = _write_distance(end - find_due(first, now, zone))
        return read_cycle(f"R{times}/{first}/{interval}", now, is_camunda7=True, zone=zone)
    if end < now:
        raise CycleOver(first)
    start = count_back(end, first, int(times) if times else None, now, zone)
    return Schedule(start.due, attach_zone(zone, write_cycle(start.due, first)), start.number)


def _write_distance(milliseconds: int) -> str:
    """Java divides it into the years, months and days that pass from the beginning of 1970."""
    if milliseconds <= 0:
        raise ValueError("a cycle's first interval must end after its start")
    days, rest = divmod(milliseconds, DAY_MS)
    year, month, day = date_of(days)
    parts = {"Y": year - 1970, "M": month - 1, "D": day - 1}
    return f"P{''.join(f'{count}{unit}' for unit, count in parts.items() if count)}T{Decimal(rest) / 1000}S"


def has_end(text: str) -> bool:
    """Return whether a text is a cycle that names its end."""
    return bool(_CYCLE_WITH_END.fullmatch(respell(text)))


def is_interval(text: str) -> bool:
    """Return whether a text has several parts of ISO 8601. Camunda 7 accepts that in place of a duration."""
    return "/" in _ZONE_NAME.sub("", text[:_MAX_LENGTH])


def read_interval(text: str, now: int, zone: str = "") -> int:
    """Return the end of such an interval, or the first time of a cycle. Raises `ValueError` or `OverflowError`."""
    text = respell(text)
    if text.startswith("R"):
        return read_cycle(text, now, is_camunda7=True, zone=zone).due
    start, end = text.split("/")
    return find_due(end, find_due(start, now, zone), zone)


def has_local_time(text: str) -> bool:
    """Return whether a date, or the start or end of a cycle, has no offset."""
    return any(_LOCAL_TIME.fullmatch(part) for part in respell(text).split("/"))


def depends_on_zone(text: str) -> bool:
    """Return whether Camunda 7's zone moves a timer. A duration, which is off only twice a year, does not count."""
    text = respell(text)
    if is_cron(text):
        return not is_hourly(text) or any(field not in "*?" for field in text.split()[3:])
    if has_local_time(text):
        return True
    # With a start or an end, a cycle of days keeps its local time for good.
    has_days = any(_DAYS.match(part) for part in text.split("/"))
    return text.startswith("R") and text.count("/") > 1 and not _ZONE_NAME.search(text) and has_days


def next_due(interval: str, previous: int, now: int) -> int:
    """Return the next due time of a repeating timer, skipping any that were missed during downtime."""
    zone, interval = split_zone(interval)
    if is_cron(interval):
        return find_in_zone(interval, max(previous, now), zone)
    if is_fixed(interval):
        return find_occurrence(interval, max(previous, now), zone).due
    if "/" in interval:
        return _next_in_zone(interval, max(previous, now))
    due = due_time(interval, previous)
    if due <= previous:
        raise ValueError(f"an interval must be positive: {interval}")
    return due if due > now else due_time(interval, now)


def count_used(interval: str, previous: int, now: int) -> int:
    """Count the repetitions that a timer uses up by firing. In Camunda 7, that includes the missed ones."""
    zone, interval = split_zone(interval)
    if not is_fixed(interval) or now <= previous:
        return 1
    return 1 + find_occurrence(interval, now, zone).number - find_occurrence(interval, previous, zone).number


def _next_in_zone(cycle: str, after: int) -> int:
    """Count from the start, so that neither a skipped hour, a short month nor downtime shifts the later times."""
    start_text, _, interval = cycle.rpartition("/")
    start, parts = parse_temporal(start_text), _INTERVAL.fullmatch(interval)
    assert isinstance(start, DateTime)
    assert parts is not None
    years, months, weeks, days = (int(it or 0) for it in parts.groups()[:4])
    months, days, clock_ms = 12 * years + months, 7 * weeks + days, due_time(f"P{parts[5] or '0D'}", 0)
    # Hours pass in real time, and days by the zone's calendar. Taking the longest month keeps the estimate low.
    longest_ms = (31 * months + days) * DAY // MILLISECOND + clock_ms
    count, due = 0, start.position // MILLISECOND
    while due <= after:
        count += max((after - due) // longest_ms, 1)
        day = add_months(start.day, count * months) + count * days
        local = start if day == start.day else DateTime(day, start.nanosecond, start.zone)
        due = local.position // MILLISECOND + count * clock_ms
    return due


def describe_ignored_zone(text: str) -> str:
    """Return how a valid timer disregards its zone, or "". Earlier releases ran these, so their times must stay."""
    cycle = _CYCLE.fullmatch(respell(text))
    start = cycle["start"] or "" if cycle else respell(text)
    if is_cron(text) or not (named := _ZONE_NAME.search(start)) or (cycle and "/" in start):
        return ""
    offsets = {offset_at(named[0].strip("@[]"), day_of(2030, month, 1), 0) for month in (1, 7)}
    if _WITHOUT_OFFSET.search(start) and offsets != {0}:
        return "has a time without an offset before its zone, which is read as UTC: write 10:00:00@Europe/Berlin"
    if cycle and len(offsets) > 1 and not cycle["interval"].startswith("PT"):
        return "has a cycle that ignores summer time: name its zone by area and city, such as Europe/Berlin"
    return ""


def is_recent_interval(interval: str) -> bool:
    """Return whether releases before 1.7.0 cannot repeat a timer with the interval of a `Schedule`."""
    return is_extended(interval) if is_cron(interval) else "/" in interval


def is_recent_timer(text: str) -> bool:
    """Return whether releases before 1.7.0 cannot read a valid timer."""
    if is_cron(text):
        return is_extended(text)
    return respell(text) != text or (text.startswith("R") and text.count("/") > 2)
