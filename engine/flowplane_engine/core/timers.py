"""When a timer is due, and when it is due again."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.bpmn.cron import is_cron, next_occurrence
from flowplane_engine.bpmn.graph import TimerKind
from flowplane_engine.core.events import IncidentReason
from flowplane_engine.core.mappings import describe
from flowplane_engine.core.tokens import CannotContinue
from flowplane_engine.feel import due_time

if TYPE_CHECKING:
    from flowplane_engine.bpmn.graph import Element
    from flowplane_engine.feel import Context

# R3/PT10S: three times, every ten seconds; R/PT10S: forever; R3/2030-01-01T00:00:00Z/PT10S: from then on.
_CYCLE = re.compile(r"R(?P<times>\d{0,18})/(?:(?P<start>[^/]+)/)?(?P<interval>P[^/]+)")

FOREVER = -1


class Schedule(NamedTuple):
    """The first time that a timer is due, and how it repeats."""

    due: int
    interval: str
    repetitions: int


def first_schedule(element: Element, context: Context, now: int) -> Schedule:
    """Evaluate a timer.

    Raises:
        CannotContinue: the expression gives no time.
    """
    assert element.event is not None
    value = element.event.timer.evaluate(context)
    try:
        if element.event.timer_kind is TimerKind.CYCLE:
            return _read_cycle(str(value).strip(), now)
        return Schedule(max(due_time(value.strip() if isinstance(value, str) else value, now), now), "", 0)
    except (ValueError, TypeError, OverflowError):
        timer, kind = element.event.timer, element.event.timer_kind.value
        reason = f"{timer.text!r} gave {describe(value)}, but the timer of {element.id!r} needs a {kind}"
        if context.notes:
            reason += f": {'; '.join(context.notes)}"
        raise CannotContinue(IncidentReason.EVALUATION, reason) from None


def _read_cycle(text: str, now: int) -> Schedule:
    if is_cron(text):
        return Schedule(next_occurrence(text, now), text, FOREVER)
    found = _CYCLE.fullmatch(text)
    if found is None:
        raise ValueError(text)
    interval = found["interval"]
    first = next_due(interval, now, now)
    if found["start"]:
        first = max(due_time(found["start"], now), now)
    if not found["times"]:
        return Schedule(first, interval, FOREVER)
    times = int(found["times"])
    if times < 1:
        raise ValueError(text)
    return Schedule(first, interval, times - 1)


def next_due(interval: str, previous: int, now: int) -> int:
    """Return the next due time of a repeating timer, skipping any that were missed during downtime."""
    if is_cron(interval):
        return next_occurrence(interval, max(previous, now))
    due = due_time(interval, previous)
    if due <= previous:
        raise ValueError(f"an interval must be positive: {interval}")
    return due if due > now else due_time(interval, now)
