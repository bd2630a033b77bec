"""Warns of the timers and dates that depend on a time zone, as long as the cluster has none."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX
from flowplane_engine.languages.bpmn.camunda7.difference_table import Events
from flowplane_engine.languages.bpmn.graph import EventType, TimerKind
from flowplane_engine.languages.bpmn.times import depends_on_zone

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.draft import Draft
    from flowplane_engine.languages.feel import Expression

_TASK_DATES: Final = {"dueDate": "due date", "followUpDate": "follow-up date"}


def warn_of_missing_zone(draft: Draft) -> None:
    """Check the complete graph of a process. `drop_provided` takes these warnings back."""
    for element, xml in draft.origins.items():
        for noun in _list_dependent(element):
            draft.source.warnings.add(xml, *Events.TIME_ZONE.describe(noun=noun))


def _list_dependent(element: Element) -> Iterator[str]:
    event = element.event
    # An event subprocess has the event of its start, which gets the warning.
    if event is not None and event.type is EventType.TIMER and element.start is None:
        # A computed cycle is usually a cron expression from a setting.
        is_computed_cycle = event.timer_kind is TimerKind.CYCLE and not event.timer.is_constant
        if is_computed_cycle or _is_dependent(event.timer):
            yield "timer"
    for name, noun in _TASK_DATES.items():
        date = element.job.computed_headers.get(HEADER_PREFIX + name) if element.job else None
        if date is not None and _is_dependent(date):
            yield noun


def _is_dependent(time: Expression) -> bool:
    return depends_on_zone(time.text) if time.is_constant else "dateTime()" in time.text
