"""Warns of the timers, dates and expressions that depend on a time zone, as long as the cluster has none."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX
from flowplane_engine.languages.bpmn.camunda7.difference_table import Events
from flowplane_engine.languages.bpmn.camunda7.expression_differences import reads_local_time
from flowplane_engine.languages.bpmn.graph import EventType, TimerKind
from flowplane_engine.languages.bpmn.times import depends_on_zone

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.draft import Draft
    from flowplane_engine.languages.feel import Expression

_TASK_DATES: Final = {"dueDate": "due date", "followUpDate": "follow-up date"}


def warn_of_missing_zone(draft: Draft) -> None:
    """Check the complete graph of a process. `drop_provided` takes these warnings back."""
    nouns: dict[XmlElement, list[str]] = {xml: [] for xml in document.descendants(draft.xml, "sequenceFlow")}
    for element, xml in draft.origins.items():
        nouns.setdefault(xml, []).extend(_list_dependent(element.body or element))
    for xml, found in nouns.items():
        if not found and reads_local_time(draft.source.juel_by_id.get(document.attribute(xml, "id"), ())):
            found.append("clock")
        for noun in found:
            draft.source.warnings.add(xml, *Events.TIME_ZONE.describe(noun=noun))


def _list_dependent(element: Element) -> Iterator[str]:
    event = element.event
    # An event subprocess has the event of its start, which gets the warning.
    if event is not None and event.type is EventType.TIMER and element.start is None:
        is_computed_duration = event.timer_kind is TimerKind.DURATION and not event.timer.is_constant
        if not is_computed_duration and _is_dependent(event.timer):
            yield "timer"
    for name, noun in _TASK_DATES.items():
        date = element.job.computed_headers.get(HEADER_PREFIX + name) if element.job else None
        if date is not None and _is_dependent(date):
            yield noun
    if element.camunda7 is not None and any(field.type == "date" for field in element.camunda7.fields):
        yield "form's dates"


def _is_dependent(time: Expression) -> bool:
    """A variable often holds a cron expression from a setting, or the text of a LocalDateTime."""
    return not time.is_constant or depends_on_zone(time.text)
