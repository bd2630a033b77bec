"""Reads what moves variables: parameters, the `in` and `out` of calls, and listeners."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.suggestions import suggest_expression
from flowplane_engine.languages.bpmn.camunda7_settings import Parameter, Transfer
from flowplane_engine.languages.bpmn.dialects import list_extensions, list_parts, local_name
from flowplane_engine.languages.bpmn.problems import shorten

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.camunda7_settings import Value
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.reading.source import Source
    from flowplane_engine.languages.juel import JuelExpression

_MAX_DEPTH: Final = 20
_USE_A_TASK: Final = "do its work in an external task before or after this element"


def read_parameters(source: Source, xml: XmlElement, direction: str) -> list[Parameter]:
    """Return an element's input or output parameters."""
    parameters = []
    for parameter in list_extensions(xml, "inputOutput", f"{direction}Parameter"):
        name = document.attribute(parameter, "name")
        if not name:
            source.problems.add(xml, f"has an {direction} parameter without a name: name it, or remove it")
        purpose = f"an {direction} parameter {shorten(name)!r}"
        parameters.append(Parameter(name, _read_value(source, xml, purpose, parameter, 0)))
    return parameters


def _read_value(source: Source, owner: XmlElement, purpose: str, xml: XmlElement, depth: int) -> Value:
    def read_inner(inner: XmlElement) -> Value:
        return _read_value(source, owner, purpose, inner, depth + 1)

    kind = local_name(xml)
    if kind == "list" and depth < _MAX_DEPTH:
        return [read_inner(item) for item in xml]
    if kind == "map" and depth < _MAX_DEPTH:
        entries = list_parts(xml, "entry")
        return tuple((source.read_juel(owner, purpose, entry.get("key", "")), read_inner(entry)) for entry in entries)
    if depth >= _MAX_DEPTH or len(xml) > 1:
        source.problems.add(owner, f"has {purpose} with several values, or too deeply nested ones: simplify it")
    elif kind == "script":
        _refuse_script(source, owner, purpose, xml)
    elif len(xml):
        return read_inner(xml[0])
    elif text := document.text(xml):
        return source.read_juel(owner, purpose, text, can_write=True)
    return None


def _refuse_script(source: Source, owner: XmlElement, purpose: str, script: XmlElement) -> None:
    task_object = "task" if local_name(script.getparent()) == "taskListener" else ""
    suggestion = suggest_expression(script, can_write=True, task_object=task_object)
    source.problems.add(owner, f"has a script in {purpose}: write an expression, or {_USE_A_TASK}{suggestion}")


def read_transfers(source: Source, owner: XmlElement, holder: XmlElement, direction: str) -> list[Transfer]:
    """Return the `in` or `out` mappings of a call activity or a signal, without that of the business key."""
    transfers = []
    for xml in list_extensions(holder, direction):
        if document.attribute(xml, "businessKey"):
            continue
        target = document.attribute(xml, "target")
        name = document.attribute(xml, "source")
        text = document.attribute(xml, "sourceExpression")
        is_local = document.flag(xml, "local")
        if document.attribute(xml, "variables") == "all":
            transfers.append(Transfer(None, "", is_local))
        elif not target or not (name or text):
            source.problems.add(
                owner, f"has an {direction} mapping without a source or a target: complete or remove it"
            )
        else:
            purpose = f"an {direction} mapping to {shorten(target)!r}"
            transfers.append(Transfer(name or source.read_juel(owner, purpose, text), target, is_local))
    return transfers


def read_listeners(source: Source, xml: XmlElement, kind: str, *events: str) -> dict[str, list[JuelExpression]]:
    """Return an element's execution listeners or task listeners by their events, which must be among those given."""
    listeners: dict[str, list[JuelExpression]] = {}
    for listener in list_extensions(xml, f"{kind}Listener"):
        event = document.attribute(listener, "event")
        if document.kind(xml) == "sequenceFlow":
            event = "take"
        purpose = f"a listener for {shorten(event)!r}"
        java = document.attribute(listener, "class") or document.attribute(listener, "delegateExpression")
        text = document.attribute(listener, "expression")
        if java:
            source.problems.add(xml, f"has {purpose} that runs the Java code {shorten(java, 100)!r}: {_USE_A_TASK}")
        elif event in events and (scripts := list_parts(listener, "script")):
            _refuse_script(source, xml, purpose, scripts[0])
        elif event not in events:
            source.problems.add(xml, f"has {purpose}, which is not supported here: remove it, or {_USE_A_TASK}")
        elif not text:
            source.problems.add(xml, f"has {purpose} without an expression: add one, or remove the listener")
        else:
            expression = source.read_juel(
                xml, purpose, text, can_write=True, task_object="task" if kind == "task" else ""
            )
            listeners.setdefault(event, []).append(expression)
    return listeners
