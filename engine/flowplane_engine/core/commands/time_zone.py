"""Changes the time zone of Camunda 7's models. The first partition decides, and it alone has timer start events.

The timers of instances may be on disk or on other partitions. Each gets into the new zone when it repeats.

Design: docs/design/camunda7.md#the-time-zone
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands.controls import change_controls
from flowplane_engine.core.records.events import TimerRepeated
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import INBOX_FORMAT, check_format, require_format
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.core.waits.timers import move_cycle
from flowplane_engine.languages.bpmn.graph import TimerKind
from flowplane_engine.languages.bpmn.times import Schedule, is_interval, next_due, respell
from flowplane_engine.languages.local_times import find_due

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State

SHOWN_TIMES: Final = 3
MAX_SHOWN_TIMERS: Final = 200
_FEATURE: Final = "Time zones of Camunda 7 models"
_STALE_PREVIEW: Final = (
    "Since the preview, the time zone or a timer start event has changed. Nothing was changed. Check the new preview."
)


class TimerPreview(msgspec.Struct):
    """The next due times of a timer start event, without the change and with it."""

    process_id: str
    element_id: str
    text: str
    before: list[int]
    after: list[int]


class ZonePreview(msgspec.Struct):
    """What a change does. `timers` has the first ones of `timer_count`, those that are due soonest."""

    id: str
    previous_zone: str
    timers: list[TimerPreview]
    timer_count: int


def preview_zone(state: State, zone: str, max_format: int, now: int) -> ZonePreview:
    """Say what `change_zone` would do. Raises `CommandRejected`."""
    previous = state.controls.time_zone
    if zone != previous:
        check_format(state, INBOX_FORMAT, max_format, _FEATURE)
    timers = sorted(_list_start_timers(state), key=lambda it: (it.due, it.key))
    shown = []
    for timer in timers[:MAX_SHOWN_TIMERS]:
        assert timer.element.event is not None
        before = _list_due_times(timer, _read_schedule(timer), previous, now)
        after = _list_due_times(timer, _plan_schedule(timer, previous, zone, now), zone, now)
        text = timer.element.event.timer.text.strip()
        shown.append(TimerPreview(timer.element.process.id, timer.element.id, text, before, after))
    identity = repr((previous, zone, sorted(timer.key for timer in timers)))
    return ZonePreview(hashlib.sha256(identity.encode()).hexdigest()[:32], previous, shown, len(timers))


def change_zone(tokens: Tokens, zone: str, max_format: int, preview_id: str) -> ZonePreview:
    """Set the zone, or with "" return to none. The caller has checked its name. Raises `CommandRejected`."""
    state = tokens.state
    preview = preview_zone(state, zone, max_format, state.now)
    if zone == preview.previous_zone:
        # A repeat of the same request succeeds.
        return preview
    if preview_id and preview_id != preview.id:
        raise CommandRejected(RejectionCode.INVALID_STATE, _STALE_PREVIEW)
    require_format(tokens, INBOX_FORMAT, max_format, _FEATURE)
    change_controls(tokens, replace(state.controls, time_zone=zone), max_format)
    for timer in _list_start_timers(state):
        schedule = _plan_schedule(timer, preview.previous_zone, zone, state.now)
        if schedule != _read_schedule(timer):
            tokens.emit(TimerRepeated(timer.key, schedule.due, schedule.repetitions, schedule.interval))
    return preview


def _list_start_timers(state: State) -> list[Timer]:
    definitions = (state.instances[process.key] for process in state.latest.values() if process.is_camunda7)
    return [wait for definition in definitions for wait in definition.waits if isinstance(wait, Timer) and wait.due]


def _read_schedule(timer: Timer) -> Schedule:
    return Schedule(timer.due, timer.interval, timer.repetitions)


def _plan_schedule(timer: Timer, previous: str, zone: str, now: int) -> Schedule:
    """An occurrence that is overdue in either zone keeps its time, so that it is neither lost nor run at once."""
    present = _read_schedule(timer)
    with suppress(ValueError, OverflowError):
        if timer.interval:
            interval, due = move_cycle(timer.element, timer.interval, timer.due, zone, now)
        else:
            interval, due = "", _move_date(timer, previous, zone)
        if min(due, timer.due) > now:
            return Schedule(due, interval, timer.repetitions)
    return present


def _move_date(timer: Timer, previous: str, zone: str) -> int:
    event = timer.element.event
    assert event is not None
    if event.timer_kind is TimerKind.DATE and event.timer.is_constant and not is_interval(event.timer.text):
        date = respell(event.timer.text)
        if find_due(date, 0, previous) == timer.due:
            return find_due(date, 0, zone)
    return timer.due


def _list_due_times(timer: Timer, schedule: Schedule, zone: str, now: int) -> list[int]:
    times = [schedule.due]
    interval = schedule.interval
    count = SHOWN_TIMES if schedule.repetitions < 0 else min(schedule.repetitions + 1, SHOWN_TIMES)
    # The cycle may end with its last year, or with the calendar.
    with suppress(ValueError, OverflowError):
        while len(times) < count:
            now = max(now, times[-1])
            interval, due = move_cycle(timer.element, interval, times[-1], zone, now)
            times.append(next_due(interval, due, now))
    return times
