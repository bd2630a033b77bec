"""Migrates the completed activities that are kept for compensation, so that the target's handlers undo them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.migration.mapping import refuse
from flowplane_engine.core.migration.notices import Notice, NoticeKind
from flowplane_engine.core.records.events import CompensationStarted, ElementLeft, ElementMigrated, Exit, HandlerUsed

if TYPE_CHECKING:
    from flowplane_engine.core.migration.mapping import ElementMapping
    from flowplane_engine.core.records.events import Event
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element


def plan_completed(mapping: ElementMapping, scope: ElementInstance) -> list[Event]:
    """Return the events that migrate or drop what a scope keeps. Raises `CommandRejected`.

    Only an active instance can migrate. So each activity is reactivated and kept again, which preserves their order.
    """
    events: list[Event] = []
    for activity in scope.kept.values():
        target = mapping.find(activity.element) or _find_by_handler(mapping, activity.element)
        inner = plan_completed(mapping, activity)
        has_handler = target is not None and target.compensation_handler is not None
        if activity.element.compensation_handler is not None and not (has_handler or activity.entered_children):
            _notice_lost_handler(mapping, activity)
        events += [CompensationStarted(activity.key, scope.key, scope.key, is_migration=True), *inner]
        if target is not None and (has_handler or any(isinstance(event, ElementMigrated) for event in inner)):
            events.append(ElementMigrated(activity.key, mapping.target.key, target.index))
            events.append(ElementLeft(activity.key, Exit.KEPT))
            if activity.entered_children:
                events.append(HandlerUsed(activity.key, scope.key))
        else:
            events.append(ElementLeft(activity.key, Exit.COMPLETED))
    return events


def _find_by_handler(mapping: ElementMapping, activity: Element) -> Element | None:
    """Return the target's only activity with the same compensation handler.

    This applies only to a migration without mappings, and to an activity whose id the target version lacks.
    """
    if mapping.ids or activity.compensation_handler is None or mapping.find_anywhere(activity) is not None:
        return None
    handler = mapping.find(activity.compensation_handler)
    if handler is None:
        return None
    found = {other for other in mapping.target.compensated.values() if other.compensation_handler is handler}
    if len(found) == 1:
        return found.pop()
    return None


def _notice_lost_handler(mapping: ElementMapping, activity: ElementInstance) -> None:
    element_id = activity.element.id
    elsewhere = mapping.find_anywhere(activity.element)
    if elsewhere is not None and elsewhere.compensation_handler is not None:
        raise refuse(
            f"The completed activity {element_id!r} can still be compensated, but {elsewhere.label} is in another "
            "scope of the target version. If its subprocess has a new id, map the subprocess too."
        )
    message = (
        f"The completed activity {element_id!r} will no longer be compensated, because the target version has no "
        "handler for it. If it has a new id there, map it."
    )
    mapping.notices.add(Notice(NoticeKind.COMPENSATION, element_id, message))
