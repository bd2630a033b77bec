"""Reads the condition of a conditional event, and which changes of variables it reacts to."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Condition
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.feel.names import find_variables

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.reading.source import Source

_CHANGES = frozenset({"create", "update"})


def read_condition(source: Source, xml: XmlElement, definition: XmlElement) -> Condition:
    """Return the condition of the event `xml`."""
    content = document.child(definition, "condition")
    text = "" if content is None else document.text(content)
    if not text:
        source.problems.add(xml, "has a conditional event without a condition")
    expression = source.read_expression(xml, "a condition", text or "null")
    changes = _read_filter(definition, "variableEvents") or _CHANGES
    for change in sorted(changes - _CHANGES):
        source.problems.add(xml, f"has the variable event {shorten(change)!r}; only 'create' and 'update' exist")
    names = _read_filter(definition, "variableNames") or find_variables(expression)
    return Condition(expression, names, sees_creation="create" in changes, sees_update="update" in changes)


def _read_filter(definition: XmlElement, name: str) -> frozenset[str]:
    settings = document.extension(definition, "conditionalFilter")
    text = "" if settings is None else document.attribute(settings, name)
    return frozenset(filter(None, map(str.strip, text.split(","))))
