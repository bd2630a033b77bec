"""Compares two versions of a model."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.previews.parts import Part, Parts, read_decision_parts, read_form_parts, read_process_parts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.previews.schemas import ElementChange, PropertyChange

_MAX_LENGTH: Final = 200
_CONTEXT_LENGTH: Final = 40


def list_changes(kind: ResourceKind, model_id: str, before: bytes, after: bytes) -> Iterator[ElementChange]:
    """Yield what was removed, and then the rest in the order of the new file."""
    old, new = (_read_parts(kind, model_id, it) for it in (before, after))
    nothing = Part("", "")
    # A rule has no name, so only its cells tell which one it is.
    for part_id, part in old.items():
        if part_id not in new:
            yield _describe("removed", part_id, part, _compare(part, nothing) if part.kind == "rule" else [])
    for part_id, part in new.items():
        if part_id not in old:
            yield _describe("added", part_id, part, _compare(nothing, part) if part.kind == "rule" else [])
        elif properties := _compare(old[part_id], part):
            yield _describe("changed", part_id, part, properties)


def show_text(text: str) -> str:
    """Shorten a text of a model. A form's JSON can hold half of a character, which no response can."""
    return shorten(text, _MAX_LENGTH).encode(errors="replace").decode()


def _read_parts(kind: ResourceKind, model_id: str, content: bytes) -> Parts:
    if kind is ResourceKind.PROCESS:
        return read_process_parts(content, model_id)
    return read_form_parts(content) if kind is ResourceKind.FORM else read_decision_parts(content)


def _describe(change: str, part_id: str, part: Part, properties: list[PropertyChange]) -> ElementChange:
    kind, element_id, name = map(show_text, (part.kind, part_id, part.name))
    return {"change": change, "kind": kind, "element_id": element_id, "name": name, "properties": properties}


def _compare(old: Part, new: Part) -> list[PropertyChange]:
    found = [
        _show(new.labels.get(name) or old.labels.get(name, name), before, after)
        for name in new.properties | old.properties
        if (before := old.properties.get(name, "")) != (after := new.properties.get(name, ""))
    ]
    for name, members in new.orders.items():
        names = old.orders.get(name, {})
        # What was added or removed is a change of its own.
        first, second = [it for it in names if it in members], [it for it in members if it in names]
        if first != second:
            found.append(_show(f"order of {name}", *(", ".join(names[it] for it in ids) for ids in (first, second))))
    return found


def _show(name: str, before: str, after: str) -> PropertyChange:
    """Long values are shown from shortly before their first difference."""
    differences = (index for index, (old, new) in enumerate(zip(before, after, strict=False)) if old != new)
    start = next(differences, min(len(before), len(after))) - _CONTEXT_LENGTH
    if start > 0 and max(len(before), len(after)) > _MAX_LENGTH:
        before, after = f"…{before[start:]}", f"…{after[start:]}"
    return {"name": show_text(name), "before": show_text(before) or None, "after": show_text(after) or None}
