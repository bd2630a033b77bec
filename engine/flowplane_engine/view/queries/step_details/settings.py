"""Lists what a model says about an element. It follows the XML, so a new setting needs no code here."""

from __future__ import annotations

import re
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import CAMUNDA7_NAMESPACES

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.view.queries.step_details.schemas import ElementSetting

_MAX_SETTINGS: Final = 100
_MAX_LENGTH: Final = 2000
# A subprocess's other children are steps of their own.
_OWN_PARTS: Final = re.compile(
    r"documentation|extensionElements|script|completionCondition|\w+EventDefinition|\w+LoopCharacteristics"
)
_REFERENCES: Final = ("messageRef", "signalRef", "errorRef", "escalationRef")
# The attributes with the name and the value.
_PAIRS: Final = {
    "input": ("target", "source"),
    "output": ("target", "source"),
    "header": ("key", "value"),
    "property": ("name", "value"),
}
_TITLES: Final = {
    "taskDefinition": "job",
    "assignmentDefinition": "",
    "priorityDefinition": "",
    "formDefinition": "",
    "taskSchedule": "",
    "subscription": "",
    "calledElement": "",
    "calledDecision": "",
    "loopCharacteristics": "loop",
    "multiInstanceLoopCharacteristics": "loop",
}


def list_settings(xml: bytes, element_id: str, *, may_write: bool) -> list[ElementSetting]:
    """Return an element's settings, and the conditions of the flows that leave it.

    Properties hold a webhook's path and keys, with which a mere reader could start instances.
    """
    by_id = {document.attribute(it, "id"): it for it in document.parse_xml(xml).iter(f"{document.BPMN}*")}
    pairs = islice(_list_own(by_id, element_id), _MAX_SETTINGS) if element_id in by_id else ()
    shown = (it for it in pairs if may_write or not it[0].startswith("Property "))
    return [{"name": _cut(name), "value": _cut(value)} for name, value in shown if value]


def _list_own(by_id: dict[str, XmlElement], element_id: str) -> Iterator[tuple[str, str]]:
    element = by_id[element_id]
    yield from _describe_camunda7_attributes(element)
    parts = [it for it in element if _OWN_PARTS.fullmatch(document.kind(it))]
    references = [document.reference(it, name) for it in (element, *parts) for name in _REFERENCES]
    for part in (*parts, *(by_id[it] for it in references if it and it in by_id)):
        for xml in part.iter(f"{document.BPMN}*", f"{document.ZEEBE}*", *(f"{it}*" for it in CAMUNDA7_NAMESPACES)):
            yield from _describe(xml)
    for flow in document.children(element.getparent(), "sequenceFlow"):
        if document.reference(flow, "sourceRef") == element_id:
            target = document.reference(flow, "targetRef")
            title = f"Flow to {document.attribute(by_id.get(target, flow), 'name') or target}"
            if document.reference(element, "default") == flow.get("id"):
                yield title, "default"
            elif (condition := document.child(flow, "conditionExpression")) is not None:
                yield title, document.text(condition)


def _describe(xml: XmlElement) -> Iterator[tuple[str, str]]:
    kind = xml.tag.rpartition("}")[2]
    yield from _describe_camunda7_attributes(xml)
    if kind in ("inputParameter", "outputParameter"):
        yield f"{_to_words(kind)} {document.attribute(xml, 'name')}", " ".join(document.text(xml).split())
        return
    if kind in _PAIRS:
        name, value = (document.attribute(xml, it) for it in _PAIRS[kind])
        yield f"{kind.capitalize()} {name}", value
        return
    for name, value in xml.items():
        if name not in ("id", *_REFERENCES) and not name.startswith("{"):
            yield _to_words(name if name.startswith(kind) else f"{_TITLES.get(kind, kind)} {name}"), value
    if text := (xml.text or "").strip():
        yield _to_words(kind), text


def _describe_camunda7_attributes(xml: XmlElement) -> Iterator[tuple[str, str]]:
    for name, value in xml.items():
        if name.startswith(CAMUNDA7_NAMESPACES):
            yield _to_words(name.rpartition("}")[2]), value


def _to_words(name: str) -> str:
    return re.sub("(?=[A-Z])", " ", name).strip().capitalize()


def _cut(text: str) -> str:
    if len(text) > _MAX_LENGTH:
        return f"{text[:_MAX_LENGTH]}…"
    return text
