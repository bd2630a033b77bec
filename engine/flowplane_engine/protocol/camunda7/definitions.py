"""The members of a process definition that only its file has."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import read_setting

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json


def describe_file(content: bytes, process_id: str) -> Json:
    """Parse a deployed file, and describe one of its processes."""
    root = document.parse_xml(content)
    process = next(it for it in document.children(root, "process") if document.attribute(it, "id") == process_id)
    days = re.fullmatch("P?([0-9]{1,9})D?", read_setting(process, "historyTimeToLive"))
    return {
        "category": document.attribute(root, "targetNamespace") or None,
        "description": read_documentation(process),
        "historyTimeToLive": int(days[1]) if days else None,
        "startableInTasklist": read_setting(process, "isStartableInTasklist") != "false",
        "diagram": None,
        "suspended": False,
        "tenantId": None,
    }


def read_documentation(xml: document.XmlElement) -> str | None:
    """Return an element's documentation."""
    return "\n\n".join((child.text or "").strip() for child in document.children(xml, "documentation")) or None
