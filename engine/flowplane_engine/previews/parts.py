"""Reads a model as its author sees it: parts with properties, without the layout.

It reads the file rather than the compiled model, so that no setting is missed, even one that the engine ignores.
"""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.problems import name_kind, shorten
from flowplane_engine.languages.diagram.shapes import SCOPES

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping

    from flowplane_engine.languages.bpmn.document import XmlElement

_REFERENCES: Final = ("messageRef", "signalRef", "errorRef", "escalationRef")
_UNNAMED: Final = ("extensionElements", "ioMapping", "taskHeaders", "properties", "text", "decisionTable")
_IGNORED_CHILDREN: Final = ("incoming", "outgoing", "flowNodeRef", "DMNDI")
_IGNORED_ATTRIBUTES: Final = (
    *("id", "exporter", "exporterVersion", "executionPlatformVersion", "modelerTemplateIcon"),
    *("width", "annotationsWidth"),
)
_SCHEMA: Final = "{http://www.w3.org/2001/XMLSchema-instance}"
_MAX_FORM_DEPTH: Final = 30


@dataclass(slots=True)
class Part:
    """An element, rule, column or field.

    Attributes:
        labels: the names of those properties that are known by an id.
        orders: lists whose order has a meaning, with the name of each member by its id.
    """

    kind: str
    name: str
    properties: dict[str, str] = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)
    orders: dict[str, dict[str, str]] = field(default_factory=dict)


class Parts(dict[str, Part]):
    """A model's parts by their ids."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()

    def add(self, part_id: str, part: Part) -> str:
        """Add a part, and return its id. One that is missing or repeated gets a number."""
        self[unique := _number(self._counts, part_id or part.kind)] = part
        return unique


def read_process_parts(xml: bytes, process_id: str) -> Parts:
    """Return a process and its elements. A message, signal or error counts as a property of the events that use it."""
    root, parts = document.parse_xml(xml), Parts()
    shared = {
        _id_of(it): dict(_list_properties(it, _kind_of(it), (), {}))
        for it in document.children(root, *(name.removesuffix("Ref") for name in _REFERENCES))
    }
    process = next(it for it in document.children(root, "process") if _id_of(it) == process_id)
    scopes = (process, *document.descendants(process, *SCOPES))
    elements = dict.fromkeys([process, *(it for scope in scopes for it in scope if _is_element(it))])
    for element in elements:
        part = _read_part(element, elements, shared)
        if element is not process:
            part.properties["inside"] = _id_of(element.getparent())
        inputs, outputs = (document.extensions(element, "ioMapping", it) for it in ("input", "output"))
        for name, mappings in (("inputs", inputs), ("outputs", outputs)):
            part.orders[name] = {it.get("target", ""): it.get("target", "") for it in mappings}
        parts.add(_id_of(element), part)
    for flow in document.descendants(process, "sequenceFlow"):
        source, target = (parts.get(document.reference(flow, it)) for it in ("sourceRef", "targetRef"))
        if source and target and (own := parts.get(_id_of(flow))):
            own.name = document.attribute(flow, "name") or f"{shorten(source.name)} → {shorten(target.name)}"
            # The first flow whose condition holds is taken.
            if source.kind == "exclusive gateway":
                source.orders.setdefault("outgoing flows", {})[_id_of(flow)] = own.name
    return parts


def read_decision_parts(xml: bytes) -> Parts:
    """Return a DMN file, its decisions and inputs, and the columns and rules of their tables."""
    root, parts = document.parse_xml(xml), Parts()
    owners = dict.fromkeys(it for it in root if _id_of(it) and _local(it.tag) not in _IGNORED_CHILDREN)
    parts.add("", _read_part(root, owners, {}))
    for owner in owners:
        tables = list(owner.iter("{*}decisionTable"))
        inner = {it for table in tables for it in table.iterchildren("{*}input", "{*}output", "{*}rule")}
        parts.add(_id_of(owner), part := _read_part(owner, inner, {}))
        for table in tables:
            _add_table(parts, table, _id_of(owner), part)
    return parts


def _add_table(parts: Parts, table: XmlElement, owner_id: str, owner: Part) -> None:
    columns, place = {}, f"in {shorten(owner.name)}"
    for it in table.iterchildren("{*}input", "{*}output"):
        label = shorten(it.get("label") or it.get("name") or document.text(it) or _kind_of(it))
        column = Part(f"{_kind_of(it)} column", f"{label} {place}", dict(_list_properties(it, "", (), {})))
        columns[parts.add(_id_of(it) or f"{owner_id} {label}", column)] = label
    for number, it in enumerate(table.iterchildren("{*}rule"), 1):
        cells = list(it.iterchildren("{*}inputEntry", "{*}outputEntry"))
        values = {column: text for column, text in zip(columns, map(document.text, cells), strict=False) if text}
        rule = Part("rule", f"{number} {place}", values | dict(_list_properties(it, "", set(cells), {})), columns)
        owner.orders.setdefault("rules", {})[parts.add(_id_of(it) or f"{owner_id} rule", rule)] = str(number)


def read_form_parts(content: bytes) -> Parts:
    """Return a form and its fields."""
    parts = Parts()
    _add_field(parts, json.loads(content, parse_float=str) | {"type": "form"}, "", 0)
    return parts


def _add_field(parts: Parts, schema: dict[str, Any], parent_id: str, depth: int) -> str:
    children = schema.get("components")
    has_fields = depth < _MAX_FORM_DEPTH and isinstance(children, list) and all(type(it) is dict for it in children)
    fields = schema.pop("components") if has_fields else []
    part = Part("field" if depth else "form", str(schema.get("label") or schema.get("key") or schema.get("id") or ""))
    part.properties["inside"] = parent_id
    for name, value in schema.items():
        if name not in ("layout", "schemaVersion", "id", "exporter", "executionPlatformVersion"):
            for inner, it in value.items() if isinstance(value, dict) else [("", value)]:
                text = it if isinstance(it, str) else json.dumps(it, ensure_ascii=False, sort_keys=True)
                part.properties[_join(name_kind(name), name_kind(inner))] = text
    part_id = parts.add(str(schema.get("id") or schema.get("key") or "").strip(), part)
    part.orders["fields"] = {it: parts[it].name for it in [_add_field(parts, it, part_id, depth + 1) for it in fields]}
    return part_id


def _is_element(xml: XmlElement) -> bool:
    kind = document.kind(xml)
    return bool(kind and _id_of(xml)) and not kind.endswith(("Characteristics", "Condition", "documentation"))


def _read_part(xml: XmlElement, others: Container[XmlElement], shared: Mapping[str, dict[str, str]]) -> Part:
    name = " ".join(document.attribute(xml, "name").split()) or _id_of(xml)
    return Part(_kind_of(xml), name, {"type": _kind_of(xml), **dict(_list_properties(xml, "", others, shared))})


def _list_properties(
    xml: XmlElement, path: str, others: Container[XmlElement], shared: Mapping[str, dict[str, str]], naming: str = ""
) -> Iterator[tuple[str, str]]:
    """Yield all attributes and texts outside of the `others`. `naming` is an attribute that the path has already."""
    for name, value in xml.attrib.items():
        if name in _REFERENCES and (found := shared.get(document.reference(xml, name))):
            yield from found.items()
        elif name != naming and _local(name) not in _IGNORED_ATTRIBUTES and not name.startswith(_SCHEMA):
            yield _join(path, name_kind(_local(name).removesuffix("Ref"))), value.strip()
    if text := (xml.text or "").strip():
        yield path or "text", text
    counts: Counter[str] = Counter()
    for child in xml:
        if child in others or _local(child.tag) in _IGNORED_CHILDREN:
            continue
        # Mappings and headers are known by their names, so that a new one does not shift the others.
        key = next((it for it in ("target", "key", "name") if it in child.attrib), "")
        own = "" if _local(child.tag) in _UNNAMED else _kind_of(child) + (f" “{child.get(key)}”" if key else "")
        below = _join(path, own and _number(counts, own))
        found = dict(_list_properties(child, below, others, shared, key))
        # An empty element can be a setting, as that of a terminating end event is.
        yield from found.items() if found or not own else [(below, "yes")]


def _number(counts: Counter[str], name: str) -> str:
    counts[name] += 1
    return name if counts[name] == 1 else f"{name} {counts[name]}"


def _join(path: str, name: str) -> str:
    return ": ".join(filter(None, (shorten(path, 300), name)))


def _local(tag: str) -> str:
    return tag.rpartition("}")[2]


def _kind_of(xml: XmlElement) -> str:
    return name_kind(_local(xml.tag))


def _id_of(xml: XmlElement) -> str:
    return document.attribute(xml, "id")
