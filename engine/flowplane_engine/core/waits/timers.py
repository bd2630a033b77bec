"""Evaluates when a timer is due."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.mappings import describe
from flowplane_engine.core.flow.tokens import CannotContinue, Tokens
from flowplane_engine.core.records.events import IncidentReason, TimerRepeated
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, DECISIONS_FORMAT
from flowplane_engine.core.tables.instances import Timer, check_not_suspended
from flowplane_engine.languages.bpmn.cron import CycleEnded, is_cron
from flowplane_engine.languages.bpmn.graph import TimerKind
from flowplane_engine.languages.bpmn.times import (
    CycleOver,
    Schedule,
    count_used,
    is_interval,
    is_recent_interval,
    next_due,
    read_cycle,
    read_interval,
    respell,
)
from flowplane_engine.languages.bpmn.zoned_cycles import move_to_zone
from flowplane_engine.languages.feel import due_time
from flowplane_engine.languages.local_times import find_due

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.feel import Context


def first_schedule(element: Element, context: Context, now: int) -> Schedule | None:
    """Evaluate a timer. Return None if it is never due, because the years of its cron expression are over.

    Raises:
        CannotContinue: the expression gives no time.
    """
    assert element.event is not None
    value = element.event.timer.evaluate(context)
    zone = "" if element.camunda7 is None else context.zone
    try:
        if element.event.timer_kind is TimerKind.CYCLE:
            return _read_cycle(element, str(value).strip(), now, zone)
        time = value
        if isinstance(value, str):
            if element.camunda7 is not None and is_interval(value):
                return Schedule(max(read_interval(value, now, zone), now), "", 0)
            time = respell(value)
        return Schedule(max(find_due(time, now, zone) if zone else due_time(time, now), now), "", 0)
    except CycleOver:
        reason = f"all times of the cycle of {element.label} have passed: give it a later start or more repetitions"
        raise CannotContinue(IncidentReason.EVALUATION, reason) from None
    except ValueError, TypeError, OverflowError:
        timer = element.event.timer
        kind = element.event.timer_kind.value
        reason = f"{timer.text!r} gave {describe(value)}, but the timer of {element.label} needs a {kind}"
        if context.notes:
            reason += f": {'; '.join(context.notes)}"
        raise CannotContinue(IncidentReason.EVALUATION, reason) from None


def plan_late_timer(element: Element, context: Context, start: int, now: int) -> tuple[Schedule | None, int | None]:
    """Evaluate a timer as of a past start. Raises `CannotContinue`.

    For a computed date or duration, also return how much later it would be due if it began now. Its kind does not tell:
    the date `now() + duration("P1D")` moves with its start, and the duration `deadline - now()` does not.
    """
    assert element.event is not None
    schedule = _evaluate_at(element, context, start)
    if schedule is None or element.event.timer.is_constant or element.event.timer_kind is TimerKind.CYCLE:
        return schedule, None
    present = _evaluate_at(element, context, now)
    if present is None or present.due <= max(schedule.due, now):
        return schedule, 0
    return schedule, present.due - schedule.due


def _evaluate_at(element: Element, context: Context, time: int) -> Schedule | None:
    original = context.now_ms
    context.now_ms = time
    try:
        return first_schedule(element, context, time)
    finally:
        context.now_ms = original


def _read_cycle(element: Element, text: str, now: int, zone: str) -> Schedule | None:
    if element.camunda7 is None:
        return read_cycle(text, now)
    try:
        schedule = read_cycle(text, now, is_camunda7=True, zone=zone)
    except CycleEnded:
        if element in element.catches:
            # Its token would wait forever.
            raise
        return None
    if element.is_interrupting and element not in element.process.start_events:
        return Schedule(schedule.due, "", 0)
    return schedule


def move_cycle(element: Element, interval: str, due: int, zone: str, now: int) -> tuple[str, int]:
    """Return a waiting timer's interval and due time in the cluster's zone. Raises `ValueError` or `OverflowError`."""
    assert element.event is not None
    if element.camunda7 is None:
        # A migration may have brought it here with its zone, which it then keeps.
        return interval, due
    timer = element.event.timer
    return move_to_zone(interval, due, zone, now, timer.text.strip() if timer.is_constant else "")


def find_repetition(timer: Timer, now: int, zone: str) -> TimerRepeated | None:
    """Return how a timer that fires now repeats, if it does. `zone` is that of the cluster."""
    left = timer.repetitions
    if not left:
        return None
    try:
        interval, previous = move_cycle(timer.element, timer.interval, timer.due or now, zone, now)
        due = next_due(interval, previous, now)
    except ValueError, OverflowError:
        # The cycle has ended with its last year, or with the calendar.
        return None
    if left > 0:
        left -= count_used(interval, previous, now)
        if left < 0:
            return None
    return TimerRepeated(timer.key, due, left, "" if interval == timer.interval else interval)


def format_of_interval(interval: str) -> int:
    """Return the lowest data format that can hold a timer which repeats like this."""
    if is_recent_interval(interval):
        return CONTROLS_FORMAT
    if is_cron(interval):
        return DECISIONS_FORMAT
    return 1


def check_interval(tokens: Tokens, element: Element, interval: str) -> None:
    """Raise `CannotContinue` while a node runs a release that cannot read the timer's interval."""
    if is_recent_interval(interval) and not tokens.can_use_format(CONTROLS_FORMAT):
        reason = f"the cycle of {element.label} needs release 1.7.0 on all nodes: try again after the upgrade"
        raise CannotContinue(IncidentReason.EVALUATION, reason)


def find_waiting_timer(state: State, key: int, *, may_start: bool) -> Timer:
    """Return a timer that only waits for its time. A start event's needs `may_start`. Raises `CommandRejected`."""
    timer = state.find_wait(key)
    if not isinstance(timer, Timer) or (timer.owner.key in state.processes and not may_start):
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No instance has the timer {key}: it may have fired.")
    check_not_suspended(timer.owner)
    if not timer.due or state.is_held(timer.owner):
        reason = "The timer stands still. Resume its process, or resolve the instance's incident."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    return timer
