"""Hands a timer start event's schedule on to the version that replaces its own.

After a change of the time zone, only that schedule knows which occurrences have run. A cycle that is read anew would
repeat the day's run in the west, and leave it out in the east.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.core.records.events import TimerStarted
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.languages.bpmn.graph import TimerKind
from flowplane_engine.languages.bpmn.times import depends_on_zone

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.waits.catching import PlannedWait
    from flowplane_engine.languages.bpmn.graph import Element, Process


def continue_cycles(state: State, process: Process, waits: list[PlannedWait]) -> list[PlannedWait]:
    """Return a version's planned waits, with the schedules of those cycles that the latest version has too."""
    latest = state.latest.get(process.id)
    if latest is None:
        return waits
    running = {
        (wait.element.id, _read_zoned_cycle(wait.element)): wait
        for wait in state.instances[latest.key].waits
        if isinstance(wait, Timer) and wait.due > state.now
    }
    starts = {start.index: start for start in process.start_events}

    def take_over(wait: PlannedWait) -> PlannedWait:
        event = wait(0, 0)
        if not isinstance(event, TimerStarted):
            return wait
        start = starts[event.element]
        text = _read_zoned_cycle(start)
        former = running.get((start.id, text))
        if not text or former is None:
            return wait
        kept = replace(event, due=former.due, interval=former.interval, repetitions=former.repetitions)
        return partial(_begin_timer, kept)

    return [take_over(wait) for wait in waits]


def _read_zoned_cycle(start: Element) -> str:
    """Return the text of a start event's cycle if the cluster's zone decides its times, or else ""."""
    event = start.event
    assert event is not None
    if start.camunda7 is None or event.timer_kind is not TimerKind.CYCLE or not event.timer.is_constant:
        return ""
    text = event.timer.text.strip()
    return text if depends_on_zone(text) else ""


def _begin_timer(event: TimerStarted, key: int, owner_key: int) -> TimerStarted:
    return replace(event, key=key, owner_key=owner_key)
