"""Lists the models in a file without checking it, so that unfinished drafts can be linked too."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.problems import shorten

if TYPE_CHECKING:
    from flowplane_engine.previews.schemas import CallableModel

_MAX_MODELS: Final = 100
_MAX_ID_LENGTH: Final = 255


def list_models(content: bytes, *, is_form: bool = False) -> list[CallableModel]:
    """Return the first processes or decisions of a file, or its form. An unreadable file has none."""
    try:
        found = _read_form(content) if is_form else _read_xml(content)
    except ValueError, RecursionError:
        return []
    return [it for it in found if 0 < len(it["id"]) <= _MAX_ID_LENGTH and it["id"].isprintable()][:_MAX_MODELS]


def _read_form(content: bytes) -> list[CallableModel]:
    match json.loads(content):
        case {"id": str(form_id)}:
            return [{"kind": "form", "id": form_id.strip(), "name": ""}]
    return []


def _read_xml(content: bytes) -> list[CallableModel]:
    root = document.parse_xml(content)
    kind = "decision" if document.has_decisions(root) else "process"
    return [
        {"kind": kind, "id": document.attribute(it, "id"), "name": shorten(document.attribute(it, "name"))}
        for it in root.iterchildren(f"{{*}}{kind}")
        if document.flag(it, "isExecutable", default=True)
    ]
