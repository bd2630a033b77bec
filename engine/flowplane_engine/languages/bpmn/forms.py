"""Finds a form that is a part of its model's file."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.generated_forms import GENERATED_FORM_ID, generate_form

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

EMBEDDED_PREFIX: Final = "camunda-forms:bpmn:"


def find_embedded_start_form(process: XmlElement, is_camunda7: bool) -> tuple[str, str] | None:
    """Return the id and the schema of the form that a start event of this process names."""
    starts = document.children(process, "startEvent")
    if is_camunda7:
        return next(((GENERATED_FORM_ID, schema) for schema in map(generate_form, starts) if schema), None)
    keys = {
        document.attribute(it, "formKey") for start in starts for it in document.extensions(start, "formDefinition")
    }
    for form in document.extensions(process, "userTaskForm"):
        if EMBEDDED_PREFIX + (form_id := document.attribute(form, "id")) in keys:
            return form_id, document.text(form)
    return None


def read_start_form(xml: bytes, process_id: str, is_camunda7: bool) -> tuple[str, str] | None:
    """Like `find_embedded_start_form`, for a file that is deployed."""
    processes = document.descendants(document.parse_xml(xml), "process")
    return find_embedded_start_form(
        next(it for it in processes if document.attribute(it, "id") == process_id), is_camunda7
    )


def read_task_form(xml: bytes, element_id: str, form_key: str) -> str:
    """Return the schema with this key, or "". A migrated task may lack it, and gets that of its new element."""
    root = document.parse_xml(xml)
    schemas = {
        EMBEDDED_PREFIX + document.attribute(form, "id"): document.text(form)
        for process in document.descendants(root, "process")
        for form in document.extensions(process, "userTaskForm")
    }
    tasks = (it for it in document.descendants(root, "userTask") if document.attribute(it, "id") == element_id)
    if form_key == EMBEDDED_PREFIX + GENERATED_FORM_ID:
        return next(map(generate_form, tasks), "")
    own = (document.attribute(it, "formKey") for task in tasks for it in document.extensions(task, "formDefinition"))
    return schemas.get(form_key) or schemas.get(next(own, ""), "")
