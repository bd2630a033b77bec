"""Adds to items what only their model's file has, such as the type of an event or a task's description."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.activity_types import EVENT_TYPES, name_type
from flowplane_engine.protocol.camunda7.definitions import describe_file, describe_form_reference
from flowplane_engine.view.history.definitions import index_elements
from flowplane_engine.view.queries.camunda7.ids import look_up_id

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.queries.request import ViewRequest


def read_file(request: ViewRequest, definition_id: str) -> bytes:
    """Return the file of a process definition that exists."""
    key = look_up_id(request.database, definition_id)
    row = request.database.execute("SELECT xml FROM definitions WHERE key = ?", (key,)).fetchone()
    return bytes(row[0])


def describe_definitions(request: ViewRequest, definitions: list[Json]) -> None:
    """Complete process definitions."""
    for definition in definitions:
        definition.update(describe_file(read_file(request, definition["id"]), definition["key"]))


def name_activity_types(request: ViewRequest, activities: list[Json]) -> None:
    """Give the events among the activities their types."""
    events = [activity for activity in activities if activity["activityType"] in EVENT_TYPES]
    for event, xml in _pair_with_elements(request, events, "activityId"):
        event["activityType"] = name_type(xml)


def describe_tasks(request: ViewRequest, tasks: list[Json]) -> None:
    """Give user tasks their descriptions, and the bindings of their forms."""
    for task, xml in _pair_with_elements(request, tasks, "taskDefinitionKey"):
        task["description"] = task["description"] or document.read_documentation(xml) or None
        if form := task.get("camundaFormRef"):
            task["camundaFormRef"] = describe_form_reference(xml, form["key"], form["version"])


def _pair_with_elements(
    request: ViewRequest, items: list[Json], member: str
) -> Iterator[tuple[Json, document.XmlElement]]:
    """Each file is parsed once, and only one is in memory at a time."""
    by_definition = defaultdict(list)
    for item in items:
        by_definition[item["processDefinitionId"]].append(item)
    for definition_id, own in by_definition.items():
        elements = index_elements(read_file(request, definition_id))
        for item in own:
            if item[member] in elements:
                yield item, elements[item[member]]
