"""Finds how a timer repeats. The source shows only its next due time, and a cycle's repetitions pass with time."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.imports.documents import CannotMove, read_time
from flowplane_engine.languages.bpmn.cron import is_cron
from flowplane_engine.languages.bpmn.fixed_cycles import find_occurrence, is_fixed, write_cycle
from flowplane_engine.languages.bpmn.graph import TimerKind
from flowplane_engine.languages.bpmn.times import (
    FOREVER,
    Schedule,
    attach_zone,
    depends_on_zone,
    read_cycle,
    split_zone,
)
from flowplane_engine.languages.feel import due_time
from flowplane_engine.languages.local_times import find_offset

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.graph import Element

# Camunda 7 drops the milliseconds of a cycle's start, which it takes at another moment than the element's start.
_TOLERANCE_MS: Final = 2000
# It counts days in its own time zone, so summer time moves a cycle by this much if the cluster has another.
_HOUR_MS: Final = 3_600_000


def restore_schedule(element: Element, due_text: str, began_at: int, zone: str) -> Schedule:
    """Return the rest of a timer that began at a time, which is 0 if that is not known. Raises `CannotMove`."""
    due = read_time(due_text)
    event = element.event
    assert event is not None
    fires_once = element.is_interrupting and element not in element.process.start_events
    if event.timer_kind is not TimerKind.CYCLE or fires_once:
        return Schedule(due, "", 0)
    if not event.timer.is_constant:
        raise CannotMove(f"The cycle of {element.label} is computed, and the source does not show its value.")
    if depends_on_zone(event.timer.text):
        _check_zone(element, due_text, zone)
    try:
        schedule = _restore_cycle(element, event.timer.text.strip(), due, began_at, zone)
    except ValueError, OverflowError:
        raise _refuse_count(element) from None
    if is_cron(schedule.interval) or is_fixed(schedule.interval):
        return schedule._replace(interval=attach_zone(zone, schedule.interval))
    return schedule


def _check_zone(element: Element, due_text: str, zone: str) -> None:
    """In another zone, the cycle would run at its next time from the source, and again at the cluster's own."""
    due = datetime.fromisoformat(due_text)
    if due.utcoffset() != timedelta(milliseconds=find_offset(read_time(due_text), zone)):
        raise CannotMove(
            f"The cycle of {element.label} would run at other times: the source has the offset {due:%z}, but the "
            f"cluster's time zone is {zone or 'UTC'}. Choose the zone of the source's JVM with `flowctl time-zone`."
        )


def _restore_cycle(element: Element, text: str, due: int, began_at: int, zone: str) -> Schedule:
    """Return a schedule whose interval lacks the zone."""
    whole = read_cycle(text, min(began_at or due, due - 1), is_camunda7=True, zone=zone)
    whole = whole._replace(interval=split_zone(whole.interval)[1])
    is_endless = whole.repetitions == FOREVER
    if not is_fixed(whole.interval):
        if not is_endless:
            raise _refuse_count(element)
        return Schedule(due, whole.interval, FOREVER)
    period = whole.interval.partition("/")[2]
    from_due = write_cycle(due, period)
    has_start = text.count("/") > 1
    if not began_at and not has_start:
        if not is_endless:
            raise CannotMove(f"The source keeps no history that tells when the cycle of {element.label} began.")
        return Schedule(due, from_due, FOREVER)
    length = due_time(period, due) - due
    nearest = find_occurrence(whole.interval, due - length // 2, zone)
    offset = abs(due - nearest.due)
    if length >= 24 * _HOUR_MS:
        offset = min(offset, abs(offset - _HOUR_MS))
    is_on_time = offset <= max(_TOLERANCE_MS, min(length // 100, _HOUR_MS // 60))
    if is_endless:
        # After a due time that a person has moved, the cycle returns to its own times.
        return Schedule(due, from_due if is_on_time else whole.interval, FOREVER)
    if not is_on_time or nearest.number > whole.repetitions or (length <= _TOLERANCE_MS and not has_start):
        raise _refuse_count(element)
    return Schedule(due, from_due, whole.repetitions - nearest.number)


def _refuse_count(element: Element) -> CannotMove:
    return CannotMove(f"The due time of {element.label} does not tell how often its cycle still repeats.")
