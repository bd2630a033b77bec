"""The members of a process definition that only its file has."""

from __future__ import annotations

import re
from json import detect_encoding
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import read_setting

if TYPE_CHECKING:
    from collections.abc import Container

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


def describe_start_form(content: bytes, start_id: str) -> Json:
    """Parse a deployed file, and name the form of one of its start events."""
    form: Json = {"key": None, "camundaFormRef": None, "contextPath": None}
    for start in document.descendants(document.parse_xml(content), "startEvent"):
        if document.attribute(start, "id") == start_id:
            form["key"] = read_setting(start, "formKey") or None
            if form_id := read_setting(start, "formRef"):
                binding = read_setting(start, "formRefBinding") or "latest"
                form["camundaFormRef"] = {"key": form_id, "binding": binding, "version": None}
    return form


def find_diagram(definition: Json, file_names: Container[str]) -> str | None:
    """Return the image that is named after a definition's file, such as order.png or order.KEY.png for order.bpmn."""
    stem = re.sub(r"bpmn(20\.xml)?$", "", definition["resource"] or "")
    for ending in ("png", "jpg", "gif", "svg"):
        for name in (f"{stem}{definition['key']}.{ending}", stem + ending):
            if name in file_names:
                return name
    return None


def decode_xml(xml: bytes) -> str:
    """Return a deployed file as text."""
    encoding: str = detect_encoding(xml)
    if declared := re.match(rb"""<\?xml[^>]*encoding=["']([\w-]+)""", xml):
        encoding = declared[1].decode()
    return xml.decode(encoding)
