"""Read the times that people type, and write times so that they can be typed again. UTC is the default zone."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from tenants.typed_numbers import find_first_date_part

_UNIT_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}
_AMOUNT = re.compile(r"(\d+|an? ) ?(s|sec|second|m|min|minute|h|hr|hour|d|day|w|week)s?(?![a-z])(?: and | ?)")
_CLOCK = re.compile(
    r"(?<![\d:+-])(?P<hour>\d\d?)(?=:\d| ?[ap]\.?m\b)(?::(?P<minute>\d\d)(?::(?P<second>\d\d)(?P<fraction>\.\d+)?)?)?"
    r"(?: ?(?P<half>[ap])\.?m\b\.?)?"
)
_OFFSET = re.compile(r"(?:utc|gmt)? ?(?P<sign>[+-])(?P<hours>[01]?\d)(?::?(?P<minutes>[0-5]\d))?")
_WEEKDAY = re.compile(r"^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]* (?=.)")
_DATES = (
    *("%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d", "%d.%m.%Y", "%d. %m. %Y", "%d.%m.%y"),
    *("%d %b %Y", "%d %B %Y", "%d. %b %Y", "%d. %B %Y", "%d-%b-%Y", "%b %d %Y", "%B %d %Y"),
    # 03/04/2026 is March in one country and April in another, while 12/27/2026 has only one reading.
    *("%m/%d/%Y", "%d/%m/%Y", "%m-%d-%Y", "%d-%m-%Y", "%m/%d %Y", "%d/%m %Y", "%m/%d/%y", "%d/%m/%y", "%y/%m/%d"),
)
# Where dates begin with the month or the year, 03.04.26 has a second reading.
_LOCAL_DATES = {"m": ("%m.%d.%Y", "%m. %d. %Y", "%m.%d.%y"), "y": ("%y.%m.%d",)}
_DAYS_BACK = {"today": 0, "yesterday": 1}
_YEARS = range(2000, 3000)


class UnreadableTime(ValueError):
    """A text is no time, or could be several. Its message says what to type instead."""


def parse_time(text: str, now: datetime, zone: tzinfo = UTC) -> datetime:
    """Return the time that a text means, in UTC and to the millisecond. `zone` applies if the text names none.

    A time of day without a date is its latest occurrence, and so is a date without a year.

    Raises:
        UnreadableTime: the text is not understood, or is ambiguous.
    """
    text = re.sub(r"(?<=:\d\d),(?=\d)", ".", text)  # Logs often have a comma before the milliseconds.
    words = " ".join(text.lower().replace(",", " ").replace("\N{MINUS SIGN}", "-").split())
    try:
        moment = _relative(words, now) or _absolute(words, now, zone)
    except UnreadableTime:
        raise
    except ValueError, OverflowError:
        moment = None
    if moment is None or moment.year not in _YEARS:
        raise UnreadableTime(f"Enter a date and a time of day, such as {now:%Y-%m-%d %H:%M}.")
    return moment.replace(microsecond=moment.microsecond // 1000 * 1000)


def zone_named(name: str) -> tzinfo:
    """Return the zone with this full name, such as "Europe/Berlin". Any other text means UTC."""
    known = _zone_names().get(name.lower())
    return ZoneInfo(known) if known and not known.startswith("Etc/") else UTC


def format_time(moment: datetime, zone: tzinfo = UTC) -> str:
    """Format a time for display, such as "26 Dec 2026 15:03 UTC+1", with seconds and their parts if it has any."""
    moment = moment.astimezone(zone)
    return f"{moment.day} {moment:%b %Y} {_format_clock(moment)} UTC{_format_offset(moment)}"


def format_time_input(moment: datetime, zone: tzinfo = UTC) -> str:
    """Format a time for a field or a link, such as "2026-12-26 14:03". `parse_time` returns exactly that time."""
    moment = moment.astimezone(zone)
    return f"{moment:%Y-%m-%d} {_format_clock(moment)}" + ("" if zone is UTC else f" UTC{_format_offset(moment)}")


def _format_offset(moment: datetime) -> str:
    offset = f"{moment:%z}"
    return f"{offset[0]}{int(offset[1:3])}:{offset[3:5]}".removesuffix(":00") if moment.utcoffset() else ""


def _format_clock(moment: datetime) -> str:
    precision = "milliseconds" if moment.microsecond else "seconds" if moment.second else "minutes"
    return moment.time().isoformat(precision)


def _relative(words: str, now: datetime) -> datetime | None:
    if words == "now":
        return now.replace(microsecond=0)
    amounts = words.removesuffix(" ago")
    if amounts == words or _AMOUNT.sub("", amounts):
        return None
    seconds = sum(
        (int(count) if count.isdigit() else 1) * _UNIT_SECONDS[unit[0]] for count, unit in _AMOUNT.findall(amounts)
    )
    moment = now.replace(microsecond=0) - timedelta(seconds=seconds)
    return moment if seconds % 60 else moment.replace(second=0)


def _absolute(words: str, now: datetime, default_zone: tzinfo) -> datetime | None:
    found = _CLOCK.search(words)
    if found is None:
        return None
    clock = _read_clock(found)
    before, after = re.sub(r"(?<=\d)t$|\bat $", "", words[: found.start()]).strip(), words[found.end() :].strip()
    if not before and after in _DAYS_BACK:
        before, after = after, ""
    zone = _read_zone(after, now) if after else default_zone
    local_now = now.astimezone(zone)
    if before:
        day = _read_date(before, local_now.date())
    else:
        day = local_now.date() - timedelta(days=clock > local_now.time())
    if day is None:
        return None
    moment = datetime.combine(day, clock, zone)
    if moment.utcoffset() != moment.replace(fold=1).utcoffset():
        raise UnreadableTime(
            f"The clocks in {zone} were changed at that time. Enter it with an offset, such as {moment:%z}, or in UTC."
        )
    return moment.astimezone(UTC)


def _read_clock(found: re.Match[str]) -> time:
    hour = int(found["hour"])
    if found["half"] and hour <= 12:
        hour = hour % 12 + (12 if found["half"] == "p" else 0)
    microsecond = int((found["fraction"] or ".")[1:7].ljust(6, "0"))
    return time(hour, int(found["minute"] or 0), int(found["second"] or 0), microsecond)


def _read_zone(words: str, now: datetime) -> tzinfo:
    words = words.strip("()")
    if words in ("", "z", "utc", "gmt"):
        return UTC
    if found := _OFFSET.fullmatch(words):
        offset = timedelta(hours=int(found["hours"]), minutes=int(found["minutes"] or 0))
        return timezone(-offset if found["sign"] == "-" else offset)
    if name := _zone_names().get(words.replace(" ", "_")):
        return ZoneInfo(name)
    raise UnreadableTime(
        "End with the time of day, or add an offset or a zone’s full name, such as "
        f"{now:%Y-%m-%d %H:%M} +01:00 or {now:%Y-%m-%d %H:%M} Europe/Berlin."
    )


def list_zones() -> list[str]:
    """Return the names of the zones, for a field's suggestions."""
    return sorted(_zone_names().values())


def find_zone(name: str) -> tzinfo | None:
    """Return one of `list_zones`."""
    return ZoneInfo(name) if _zone_names().get(name.lower()) == name else None


@cache
def _zone_names() -> dict[str, str]:
    """Return the zones by their lower-case names. Abbreviations are ambiguous, and Etc/GMT+1 is one hour behind."""
    return {name.lower(): name for name in available_timezones() if "/" in name and not name.startswith("Etc/GMT")}


def _read_date(words: str, today: date) -> date | None:
    if words in _DAYS_BACK:
        return today - timedelta(days=_DAYS_BACK[words])
    words = re.sub(r"(?<=\d)(st|nd|rd|th)\b", "", _WEEKDAY.sub("", words))
    if day := _match_date(words):
        return day
    days = (_match_date(f"{words}{'' if words.endswith('.') else ' '}{today.year - back}") for back in (0, 1))
    # A date in the coming days is more likely a slip than a time almost a year ago.
    return next((day for day in days if day and day <= today + timedelta(weeks=4)), None)


def _match_date(words: str) -> date | None:
    days = set()
    for pattern in (*_DATES, *_LOCAL_DATES.get(find_first_date_part(), ())):
        with suppress(ValueError):
            days.add(datetime.strptime(words, pattern).replace(tzinfo=UTC).date())
    if len(days) > 1:
        readings = " or ".join(f"{day.day} {day:%b %Y}" for day in sorted(days))
        raise UnreadableTime(f"This date could be {readings}. Enter it in one of these forms.")
    return next(iter(days), None)
