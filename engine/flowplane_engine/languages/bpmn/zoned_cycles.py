"""Takes a waiting cycle of a Camunda 7 model into another time zone.

Design: docs/design/camunda7.md#the-time-zone
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from flowplane_engine.languages.bpmn.cron import CycleEnded, is_cron, is_hourly, next_occurrence
from flowplane_engine.languages.bpmn.fixed_cycles import find_occurrence, is_fixed, read_fixed
from flowplane_engine.languages.bpmn.times import attach_zone, has_local_time, read_cycle, split_zone
from flowplane_engine.languages.feel import due_time
from flowplane_engine.languages.local_times import DAY_MS, from_local, to_local

_HOUR_MS: Final = 3_600_000
# No two zones are further apart.
_MAX_SHIFT_MS: Final = 2 * DAY_MS


def move_to_zone(interval: str, due: int, zone: str, now: int, text: str) -> tuple[str, int]:
    """Return a timer's interval in another zone, and when the occurrence that it waits for is due there.

    The cycle continues after that occurrence, so no earlier one comes again. `text` is the model's cycle, or "" if that
    is computed. Raises `ValueError` or `OverflowError`.
    """
    former, cycle = split_zone(interval)
    if former == zone:
        return interval, due
    if is_cron(cycle):
        return attach_zone(zone, cycle), _move_cron(cycle, due, former, zone, now)
    if not is_fixed(cycle):
        # It names a zone of its own.
        return interval, due
    start, period = read_fixed(cycle)
    length = due_time(period, 0)
    if max(length, due - now) <= _HOUR_MS:
        # It is frequent and under way, and would only pause or lose repetitions.
        return attach_zone(zone, cycle), due
    is_regular = _is_occurrence(cycle, due, former)
    moved = due
    if _is_from_text(start, text, former):
        # Months that are added in another zone can drift by days, but by less than half an interval.
        earlier = start - max(_MAX_SHIFT_MS, length // 2)
        cycle = split_zone(read_cycle(text, earlier, is_camunda7=True, zone=zone).interval)[1]
        if has_local_time(text):
            moved = from_local(to_local(due, former), zone)
    if is_regular:
        # Summer time may shift the occurrence, but by less than half its interval.
        return attach_zone(zone, cycle), find_occurrence(cycle, moved - length // 2, zone).due
    return attach_zone(zone, cycle), _move_irregular(due, moved, is_due_in_zone=_is_occurrence(cycle, due, zone))


def _is_occurrence(cycle: str, time: int, zone: str) -> bool:
    return find_occurrence(cycle, time - 1, zone).due == time


def _move_irregular(due: int, moved: int, *, is_due_in_zone: bool) -> int:
    """Return the place of a time that is no occurrence in the former zone. `moved` has its local time in the new one.

    An import has brought it from the new zone, or else a person or a retry has postponed it. It then stands for an
    earlier local time, which must not come again.
    """
    return due if is_due_in_zone else max(due, moved)


def _is_from_text(start: int, text: str, zone: str) -> bool:
    """Return whether a stored cycle follows the start or end in a text. After a migration or an import, it may not."""
    with suppress(ValueError, OverflowError):
        return text.count("/") > 1 and read_cycle(text, start, is_camunda7=True, zone=zone).due == start
    return False


def _move_cron(text: str, due: int, former: str, zone: str, now: int) -> int:
    if is_hourly(text) and due - now <= _HOUR_MS:
        # It runs all day, and would only pause.
        return due
    local = to_local(due, former)
    moved = from_local(local, zone)
    if _matches(text, local):
        return moved
    return _move_irregular(due, moved, is_due_in_zone=_matches(text, to_local(due, zone)))


def _matches(cron: str, local: int) -> bool:
    with suppress(CycleEnded):
        return next_occurrence(cron, local - 1) == local
    return False
